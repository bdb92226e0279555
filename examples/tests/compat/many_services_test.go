package compat

import (
	"fmt"
	"strings"
	"testing"
)

// An agent with many services appends registrations to a journal, which the last release does not read.
func TestRollbackWithManyServices(t *testing.T) {
	t.Parallel()
	h := newCluster(t, nil, previous)[0]
	const others = 20
	for n := range others {
		h.register(fmt.Sprint("other", n))
	}
	has := func(when string, want map[string]bool) {
		t.Helper()
		list := h.cli("service", "ls").ok(t)
		if got := strings.Count("\n"+list, "\nother"); got != others {
			t.Errorf("%s, %d of %d other services remain:\n%s", when, got, others, list)
		}
		for name, listed := range want {
			if strings.Contains(list, name) != listed {
				t.Errorf("%s, %s should be listed: %t\n%s", when, name, listed, list)
			}
		}
	}

	h.start(tree)
	h.register("kept")
	h.register("removed")
	h.cli("service", "rm", "removed").ok(t)
	h.kill()
	h.start(tree)
	has("after a kill", map[string]bool{"kept": true, "removed": false})

	h.register("added")
	h.cli("service", "rm", "kept").ok(t)
	h.start(previous)
	has("after a rollback", map[string]bool{"added": true, "kept": false, "removed": false})

	// The last release starts beside the journal of a killed agent, and changes the services. The next
	// upgrade must not apply that journal to them.
	h.start(tree)
	h.register("first") // the first change after a start saves all, and begins the journal
	h.register("stale")
	h.cli("service", "rm", "added").ok(t)
	h.kill()
	journal := read(t, h.dir, "data/"+h.name+"/checks.log")
	if !strings.Contains(journal, "stale") {
		t.Fatalf("the journal lacks the registration: %s", journal)
	}
	h.start(previous)
	h.register("added")
	h.kill()
	write(t, h.dir, "data/"+h.name+"/checks.log", journal)
	h.start(tree)
	has("after a second upgrade", map[string]bool{"added": true, "stale": false})
}
