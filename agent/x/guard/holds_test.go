package guard_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/x/guard"
)

func TestHolds(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	h := guard.Holds{Limit: time.Minute}
	for i, s := range []struct {
		at                    time.Duration
		current, wanted, left string
		trusted               bool
		apply, removed        string
		until                 time.Duration // after start; 0 means never
	}{
		{at: 0, current: "a b c", wanted: "a b c", apply: "a b c"},
		{at: 10 * time.Second, current: "a b c", wanted: "b c", apply: "a b c", until: 70 * time.Second},
		{at: 20 * time.Second, current: "a b c", wanted: "c", apply: "a b c", until: 70 * time.Second},
		{at: 30 * time.Second, current: "a b c", wanted: "a", left: "c", apply: "a b", removed: "c", until: 80 * time.Second},
		{at: 40 * time.Second, current: "a b", wanted: "", apply: "a b", until: 80 * time.Second}, // a had recovered in between
		{at: 80 * time.Second, current: "a b", wanted: "", apply: "a", removed: "b", until: 100 * time.Second},
		{at: 90 * time.Second, current: "a b", wanted: "", apply: "a", removed: "b", until: 100 * time.Second}, // repeated
		{at: 100 * time.Second, current: "a", wanted: "", removed: "a"},
		{at: 110 * time.Second, current: "", wanted: "a b", apply: "a b"},
		{at: 120 * time.Second, current: "a b", wanted: "b", apply: "a b", until: 180 * time.Second}, // a new hold
		{at: 130 * time.Second, current: "a b", wanted: "b", trusted: true, apply: "b", removed: "a"},
	} {
		r := guard.Request{Known: true, Current: names(s.current), Wanted: names(s.wanted), Left: set(s.left), Budget: -1,
			Policy: guard.Policy{AllowEmpty: true, NoFloor: true}}
		if !s.trusted {
			r.Distrust = "test"
		}
		d := h.Decide(start.Add(s.at), r)
		var until time.Duration
		if !d.Until.IsZero() {
			until = d.Until.Sub(start)
		}
		if !slices.Equal(d.Apply, names(s.apply)) || !slices.Equal(d.Removed, names(s.removed)) || until != s.until {
			t.Errorf("step %d: got %v, removed %v, until %v; want %q, %q, %v", i, d.Apply, d.Removed, until, s.apply, s.removed, s.until)
		}
	}

	var forever guard.Holds
	for range 3 {
		start = start.Add(1000 * time.Hour)
		d := forever.Decide(start, guard.Request{Known: true, Current: names("a"), Distrust: "test", Budget: -1})
		if len(d.Held) != 1 || !d.Until.IsZero() {
			t.Errorf("without a limit: %+v", d)
		}
	}
}

// The floor holds "a" from the start. The table has the request at the end of the limit.
func TestEndOfAHold(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		wanted, left   string
		apply, removed string
		failed         int
	}{
		"the member has failed":   {removed: "a", failed: 1},
		"the member has left":     {left: "a", removed: "a"},
		"the member has returned": {wanted: "a", apply: "a"},
	} {
		h := guard.Holds{Limit: time.Minute}
		r := guard.Request{Known: true, Current: names("a a"), Budget: -1}
		h.Decide(start, r)
		if d := h.Decide(start.Add(time.Minute-1), r); len(d.Held) != 1 {
			t.Fatalf("%s: before the limit, got %+v", name, d)
		}

		r.Wanted = names(tt.wanted)
		r.Left = set(tt.left)
		d := h.Decide(start.Add(time.Minute), r)
		sameSets := slices.Equal(d.Apply, names(tt.apply)) && slices.Equal(d.Removed, names(tt.removed))
		if !sameSets || len(d.Added) > 0 || d.Failed != tt.failed {
			t.Errorf("%s: got %+v", name, d)
		}
	}
}
