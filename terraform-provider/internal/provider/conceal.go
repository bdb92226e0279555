package provider

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/gate"
)

// A handler can print any part of its payload or value in any encoding, and so can the page or script
// of a check. Terraform does not tell a provider which values are sensitive. So no diagnostic of an
// event or entry has such output, or the response to the query of a gate.

const concealed = "the output is hidden, because it may quote a secret"

// concealRollout replaces each text in which the agent can quote a handler or a check.
func concealRollout(r *api.Rollout) {
	var failed []string
	for i := range r.Members {
		if m := &r.Members[i]; m.Error != "" {
			m.Error = concealed
			failed = append(failed, m.Name)
		}
	}

	if r.Reason == "" || !mayQuoteOutput(*r) {
		return
	}
	r.Reason = concealed
	if len(failed) > 0 {
		r.Reason = firstNames(failed) + " failed: " + concealed
	}
}

// mayQuoteOutput reports whether the reason of a rollout can have the error of a member. The errors
// of the members do not show that, because their reports can arrive after the reason.
func mayQuoteOutput(r api.Rollout) bool {
	switch r.State {
	case api.RolloutSuperseded:
		return false
	case api.RolloutPaused:
		return r.Code == "members-failed" || r.Code == "rollback-failed"
	}
	return true
}

// describeCheck returns the text of a failed check without its output.
func describeCheck(failed gate.CheckError) string {
	if failed.Status != "" { // otherwise package gate has written the output
		failed.Output = concealed
	}
	return failed.Error()
}
