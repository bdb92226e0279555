package provider

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

// A handler can print any part of its payload or value in any encoding, and Terraform does not tell a
// provider which values are sensitive. So no diagnostic has the output of an event or entry handler.
//
// The result of a rollout is a text that mixes the cause with such output. This file hides it for
// write-only values.

const concealed = "the output is hidden, because it may quote a secret"

func conceal(text *string) {
	if *text != "" {
		*text = concealed
	}
}

// concealRollout replaces each text in which the agent can quote a handler or a check.
func concealRollout(r *api.Rollout) {
	conceal(&r.Reason)
	for i := range r.Members {
		conceal(&r.Members[i].Error)
	}
	if len(r.Warnings) > 0 {
		r.Warnings = []string{fmt.Sprintf("warnings are not shown for a write-only value; run `%s`",
			suggest.Command("gossip rollout status", r.Key))}
	}
}
