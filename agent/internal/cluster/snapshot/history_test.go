package snapshot

import (
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

func stamped(name string, t lamport.Time, millis uint64) *event.User {
	return &event.User{Name: name, LTime: t, Stamp: lamport.Stamp{Millis: millis}}
}

// historyAtRestart returns the history as the next run uses it.
func historyAtRestart(t *testing.T, d *disk, rejoin bool) event.History {
	t.Helper()
	prev := restarted(t, d, rejoin)
	prev.History.Complete(prev.EventClock)
	return prev.History
}

func TestHistoryOfEventsIsSaved(t *testing.T) {
	t.Parallel()
	for _, compact := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var joined event.History
			joined.Cover(event.Coverage{UpTo: 2, Unlisted: 2})
			joined.Add(event.HashName("old"), stamped("old", 2, 100).Position())

			b := open(t, newDisk(), false)
			b.RecordSkipped(2, joined)
			b.step(1, stamped("a", 5, 900), stamped("a", 6, 200), &event.User{Name: "of Serf", LTime: 3}, stamped("b", 4, 300))
			if compact {
				if err := b.journal.compact(); err != nil {
					t.Fatal(err)
				}
			}
			b.closes()

			want := event.History{
				Coverage: event.Coverage{UpTo: 6, Unlisted: 3, Stamp: lamport.Stamp{Millis: 900, After: 3}},
				Newest:   map[event.NameHash]event.Position{},
			}
			for _, e := range []*event.User{stamped("old", 2, 100), stamped("a", 5, 900), stamped("b", 4, 300)} {
				want.Newest[event.HashName(e.Name)] = e.Position()
			}
			if got := historyAtRestart(t, b.disk, false); !reflect.DeepEqual(got, want) {
				t.Errorf("compact %t:\ngot  %+v\nwant %+v", compact, got, want)
			}
		})
	}
}

// Serf and version 0.11.0 keep the lines of the history until they compact the file, but add none.
func TestEventsOfAnotherProgramAreNotTakenForMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		first := stamped("a", 1, 100)
		d.put(path, positionLine(event.HashName("a"), first.Position())+"event-clock: 1\nevent-clock: 2\n")
		b := open(t, d, false)
		b.step(1, stamped("c", 3, 300))
		b.closes()

		if h := historyAtRestart(t, d, false); h.Lacks(event.HashName("b"), stamped("b", 2, 200).Position()) {
			t.Errorf("got %+v", h)
		}
	})
}

func TestDroppedEventsAreNotTakenForMissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		d.stall = make(chan struct{})
		b := open(t, d, false)
		b.step(1, stamped("a", 1, 100))
		for range queueSize {
			b.Record(stamped("a", 3, 300))
		}
		dropped := stamped("b", 2, 200)
		b.Record(dropped)
		close(d.stall)
		b.closes()

		if h := historyAtRestart(t, d, false); b.Dropped() != 1 || h.Lacks(event.HashName("b"), dropped.Position()) {
			t.Errorf("with %d dropped events, got %+v", b.Dropped(), h)
		}
	})
}

func TestLeaveKeepsOnlyTheTimeOfTheStamps(t *testing.T) {
	t.Parallel()
	for _, rejoin := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := open(t, newDisk(), rejoin)
			b.step(1, stamped("a", 1, 100))
			if err := b.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			last := stamped("a", 2, 200)
			b.step(1, last)
			b.closes()

			want := event.History{Coverage: event.Coverage{Stamp: last.Stamp}}
			if rejoin {
				want.Add(event.HashName("a"), last.Position())
			}
			if got := historyAtRestart(t, b.disk, rejoin); !reflect.DeepEqual(got, want) {
				t.Errorf("rejoin %t: got %+v, want %+v", rejoin, got, want)
			}
		})
	}
}
