package event_test

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

func position(t lamport.Time, seconds uint64) event.Position {
	return event.Position{LTime: t, Stamp: lamport.Stamp{Millis: seconds * 1000}}
}

func TestHistory(t *testing.T) {
	t.Parallel()
	var h event.History
	h.AddUnstamped(2)
	h.Add(event.HashName("deploy"), position(5, 60))
	h.Add(event.HashName("deploy"), position(6, 10)) // from the other side of a partition

	for _, tt := range []struct {
		what, name   string
		p            event.Position
		lacks, newer bool
	}{
		{"the newest", "deploy", position(5, 60), false, false},
		{"the older one", "deploy", position(6, 10), false, true},
		{"an older one with a higher time", "deploy", position(7, 11), false, true},
		{"a newer one with a lower time", "deploy", position(4, 70), true, false},
		{"a newer one with the same time", "deploy", position(5, 70), true, false},
		{"an equal one of another sender", "deploy", position(5, 61), false, false},
		{"another name", "purge", position(4, 1), true, false},
		{"one that may have come without its stamp", "purge", position(2, 70), false, false},
		{"one without a stamp", "purge", position(4, 0), false, false},
	} {
		name := event.HashName(tt.name)
		if lacks, newer := h.Lacks(name, tt.p), h.HasNewer(name, tt.p); lacks != tt.lacks || newer != tt.newer {
			t.Errorf("%s: Lacks = %t, HasNewer = %t", tt.what, lacks, newer)
		}
	}

	h.Complete(6)
	if !h.Lacks(event.HashName("purge"), position(4, 1)) {
		t.Error("its own event clock hides a missed event")
	}
	h.Complete(7)
	if h.Lacks(event.HashName("purge"), position(4, 1)) || h.Stamp.After != 7 {
		t.Errorf("after events of another program, got %+v", h.Coverage)
	}
}

// An event that a history wrongly lacks would run twice.
func TestFullHistoryLacksNoneOfItsEvents(t *testing.T) {
	t.Parallel()
	const events = 2000
	name := func(i lamport.Time) event.NameHash { return event.HashName(fmt.Sprint(i)) }
	var h event.History
	for i := lamport.Time(1); i <= events; i++ {
		h.Add(name(i), position(i, 100))
		h.Add(name(i), position(i+events, 1))
	}

	if len(h.Newest) > 512 || !h.HasNewer(name(events-200), position(1, 1)) {
		t.Errorf("it has %d names, want the recent ones of at most 512", len(h.Newest))
	}
	for i := lamport.Time(1); i <= events; i++ {
		if h.Lacks(name(i), position(i, 100)) || h.Lacks(name(i), position(i+events, 1)) {
			t.Fatalf("it lacks an event with the name %d", i)
		}
	}
}
