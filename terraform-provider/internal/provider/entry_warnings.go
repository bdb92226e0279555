package provider

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file has the warnings after a write of an entry has succeeded.

// lacksEntry has the reason for each status of a member that is not known to have the entry.
var lacksEntry = map[string]string{
	api.KVOther:   "has another version",
	api.KVMissing: "does not have the entry",
	api.KVSilent:  "did not respond",
}

// adviceKVStatus says where to find what a diagnostic omits.
func adviceKVStatus(key string) string {
	return "For details and the output of handlers, run `" +
		suggest.Command("gossip kv status", key) + "`."
}

// addEntryWarnings names the members that lack this version of an entry, or whose handlers have
// failed. Slow handlers cause no warning.
func addEntryWarnings(diags *diag.Diagnostics, key string, version uint64, status api.KVStatusResponse) {
	details := adviceKVStatus(key)
	if !hasVersion(status, version) {
		diags.AddWarning(fmt.Sprintf("The entry %q was changed again", key),
			"Another write has replaced the value, so members may never apply it. Plan again and check the difference.")
		return
	}

	// The next two summaries omit the key, so that Terraform folds the warnings of many entries into one.
	if status.Isolated != "" {
		diags.AddWarning("The entry may not reach all members", sentence(printable(status.Isolated)))
	}

	lacking := map[string]string{}
	for _, name := range status.Failed {
		lacking[name] = "is down"
	}
	for _, m := range status.Members {
		if reason := lacksEntry[m.Status]; reason != "" {
			lacking[m.Name] = reason
		}
	}
	if len(lacking) > 0 {
		diags.AddWarning("The entry has not reached all members", "The entry was written, and members "+
			"that return get it:\n"+printable(strings.Join(faultLines(lacking), "\n"))+"\n\n"+details)
	}

	// The handlers of those members have run for another version.
	status.Members = slices.DeleteFunc(status.Members, func(m api.KVMember) bool { return lacking[m.Name] != "" })
	if lines := handlerLines(status.Members, isFailed); lines != "" {
		diags.AddWarning(fmt.Sprintf("Handlers of the entry %q have failed", key), "The entry was written, and the agents "+
			"repeat these handlers:"+lines+"\n\nTo make this an error, set `wait`. "+details)
	}
}
