package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestEntryResults(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		// Each status has one word for each member: the states of its handlers, "-" for no handler, or
		// "old" for a handler that has failed with another version.
		statuses         []string
		waits, allFailed bool
	}{
		"no handlers":             {[]string{"- -"}, false, false},
		"one of 50 fails":         {[]string{"failed" + strings.Repeat(" done", 49)}, false, false},
		"all fail":                {[]string{"failed - failed"}, true, true},
		"one of two handlers":     {[]string{"done,failed done,failed"}, true, true},
		"one is slow":             {[]string{"failed running"}, true, false},
		"one lacks the entry":     {[]string{"failed old"}, true, false},
		"repetitions are running": {[]string{"failed running", "running failed", "running running"}, true, true},
		"a repetition succeeds":   {[]string{"failed failed", "failed done"}, false, false},
	} {
		var results entryResults
		for _, words := range tc.statuses {
			var status api.KVStatusResponse
			for i, word := range strings.Fields(words) {
				m := api.KVMember{Name: fmt.Sprint("n", i), Status: api.KVSame}
				if word == "old" {
					m.Status = api.KVOther
					word = "failed"
				}
				for state := range strings.SplitSeq(word, ",") {
					if state != "-" {
						m.Handlers = append(m.Handlers, api.KVHandler{State: state})
					}
				}
				status.Members = append(status.Members, m)
			}
			results.add(status)
		}
		if results.awaitsSuccess() != tc.waits || results.allFailed() != tc.allFailed {
			t.Errorf("%s: got %+v", name, results)
		}
	}
}
