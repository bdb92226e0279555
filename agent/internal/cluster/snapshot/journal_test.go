package snapshot

import (
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// restarted returns what the next run reads from the disk.
func restarted(t *testing.T, d *disk, rejoin bool) Previous {
	t.Helper()
	b := open(t, d, rejoin)
	b.closes()
	return b.prev
}

// A compaction writes the state from memory, so that must have all that the lines have said.
func TestCompactionKeepsTheWholeState(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := newDisk()
			d.put(path, "event-clock: 2\nleave\n")
			b := open(t, d, false)
			b.RecordSkipped(6, event.History{})
			b.RecordIsolation(time.Unix(1700000000, 0))
			b.step(4, tagged(join, "a", map[string]string{"role": "web"}), &event.Query{LTime: 7})
			b.step(4, members(failed, "b"), members(leave, "reaped"), members(event.TypeMemberReap, "reaped"))
			if restart {
				b.closes()
				b = open(t, d, false)
				synctest.Wait()
			}

			if err := b.journal.compact(); err != nil {
				t.Fatal(err)
			}
			b.closes()

			want := Previous{
				Alive:    []Node{{"a", "127.0.0.1:7946"}},
				Gone:     []Gone{{Node: Node{"b", "127.0.0.1:7946"}, Time: time.Unix(time.Now().Unix(), 0)}},
				Tags:     map[string]string{"a": `{"role":"web"}`},
				Isolated: time.Unix(1700000000, 0),
				Clock:    3, EventClock: 6, QueryClock: 7, Joined: true, EventClockBeforeLeave: 2,
			}
			if got := restarted(t, d, false); !reflect.DeepEqual(got, want) {
				t.Errorf("restart %t:\ngot  %+v\nwant %+v", restart, got, want)
			}
		})
	}
}

// With an older time in the file, handlers would run again after a restart.
func TestSavedClocksNeverGoBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, newDisk(), false)
		for _, at := range []lamport.Time{7, 7, 5} {
			b.RecordSkipped(at, event.History{})
			b.RecordClock(at)
			b.Record(&event.Query{LTime: at})
		}
		b.closes()
		b.wantFile("event-clock: 7\n# gossip:joined\nclock: 7\nquery-clock: 7\n")
	})
}

// Their handlers still run, so they must not run again after a restart.
func TestEventsDuringALeaveAreSaved(t *testing.T) {
	t.Parallel()
	for rejoin, line := range map[bool]string{false: afterLeaveKey + ": 9\n", true: "event-clock: 9\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := open(t, newDisk(), rejoin)
			b.step(1, &event.User{LTime: 7})
			for range 2 {
				if err := b.Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
			}

			for _, at := range []lamport.Time{7, 9, 8} {
				b.step(5, &event.User{LTime: at})
			}
			b.closes()
			b.wantFile("event-clock: 7\nleave\n" + line)
		})
	}
}

// A new file would lack the leave.
func TestFaultAfterALeaveKeepsTheLeave(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, newDisk(), false)
		if err := b.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.disk.set(true, "write")
		b.step(1, &event.User{LTime: 7})
		b.disk.set(false, "write")
		b.step(1, &event.User{LTime: 8})

		if err := b.Close(); err == nil || !restarted(t, b.disk, false).Left {
			t.Errorf("got %v and the file %q", err, b.disk.text(path))
		}
	})
}

func TestLeaveSurvivesAPowerFailure(t *testing.T) {
	t.Parallel()
	for _, brokenHandle := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := open(t, newDisk(), false)
			defer b.closes()
			b.step(1, members(join, "a"))
			if brokenHandle {
				b.journal.file.Close()
			}

			err := b.Leave(t.Context())
			if got := b.disk.durable(path); err != nil || !strings.HasSuffix(got, leaveLine) {
				t.Errorf("broken handle %t: got %v, and the disk has %q", brokenHandle, err, got)
			}
		})
	}
}

func TestCloseRepairsTheFileAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, newDisk(), false)
		b.disk.set(true, "write")
		b.step(1, members(join, "a"))
		b.disk.set(false, "write")

		b.closes()
		if prev := restarted(t, b.disk, false); len(prev.Alive) != 1 {
			t.Errorf("got %+v, want the member", prev)
		}
	})
}

// The old file is closed before the new one takes its place.
func TestJournalRecoversFromACompactionThatFailsLate(t *testing.T) {
	t.Parallel()
	for _, operation := range []string{"rename", "append"} {
		synctest.Test(t, func(t *testing.T) {
			b := open(t, newDisk(), false)
			b.disk.set(true, operation)
			b.step(1, tagged(join, "a", map[string]string{"large": strings.Repeat("x", minCompactSize)}))
			b.disk.set(false, operation)

			b.step(1, members(join, "b"))
			b.closes()
			if prev := restarted(t, b.disk, false); b.disk.failures() != 1 || len(prev.Alive) != 2 {
				t.Errorf("%s: got %v after %d failures", operation, prev.Alive, b.disk.failures())
			}
		})
	}
}

// In the old file, the leave would clear them again at the next start.
func TestKeptMembersAreSavedOnceTheDiskHasRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := newDisk()
		d.put(path, "alive: a 10.0.0.2:7946\n"+leaveLine)
		d.set(true, "create")
		w, _, err := Open(Config{Path: path, Files: d, KeepMembers: true, Clock: func() lamport.Time { return 1 }})
		if err != nil {
			t.Fatal(err)
		}

		d.set(false, "create")
		err = w.Close()
		if prev := restarted(t, d, false); err != nil || len(prev.Alive) != 1 {
			t.Errorf("got %+v, %v", prev, err)
		}
	})
}

// An intent can advance the clock shortly after its event.
func TestClockIsSavedSoonAfterAnEventInAnIdleAgent(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := open(t, newDisk(), false)
		defer b.closes()
		time.Sleep(time.Second)
		b.step(1, &event.User{LTime: 7})

		b.clock.Store(5)
		time.Sleep(tickInterval)
		synctest.Wait()
		b.wantFile("event-clock: 7\nclock: 4\n")
	})
}
