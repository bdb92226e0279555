package instance_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

var (
	start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	rules = instance.Rules{FailedGrace: 10 * time.Second, DrainTimeout: 30 * time.Second}
)

// TestNext is the table of the state machine.
func TestNext(t *testing.T) {
	t.Parallel()
	inSync, behind := instance.Fact{InSync: true}, instance.Fact{}
	up, down := instance.Fact{InSync: true, Present: true, HealthKnown: true, Up: true}, instance.Fact{InSync: true, Present: true, HealthKnown: true, Sessions: 1}
	for _, tt := range []struct {
		state pool.State
		ask   instance.Ask
		keep  bool
		fact  instance.Fact
		after time.Duration // in the state
		want  pool.State
	}{
		{instance.Out, instance.Wants, true, behind, 0, pool.Probation},
		{instance.Out, instance.Wants, false, behind, 0, pool.Pending},
		{instance.Out, instance.Drains, false, behind, 0, instance.Out},
		{pool.Pending, instance.Left, false, behind, 0, instance.Out},
		{pool.Probation, instance.Wants, true, behind, 0, pool.Probation},
		{pool.Probation, instance.Wants, true, down, 0, pool.Probation},
		{pool.Probation, instance.Wants, true, up, 0, pool.Active},
		{pool.Probation, instance.Wants, true, inSync, 0, pool.Active},
		{pool.Probation, instance.Failed, true, down, 0, pool.Suspect},
		{pool.Active, instance.Failed, true, up, 0, pool.Suspect},
		{pool.Active, instance.Vanished, true, up, 0, pool.Suspect},
		{pool.Active, instance.Left, true, up, 0, pool.Active}, // held
		{pool.Active, instance.Left, false, up, 0, pool.Draining},
		{pool.Active, instance.Drains, false, up, 0, pool.Draining},
		{pool.Active, instance.Withdrew, false, up, 0, pool.Draining},
		{pool.Suspect, instance.Wants, true, up, 0, pool.Active},
		{pool.Suspect, instance.Failed, false, down, 0, pool.Removing},
		{pool.Draining, instance.Left, false, down, 29 * time.Second, pool.Draining},
		{pool.Draining, instance.Left, false, down, 30 * time.Second, pool.Removing},
		{pool.Draining, instance.Left, false, instance.Fact{InSync: true, Present: true}, 0, pool.Removing},
		{pool.Draining, instance.Left, false, instance.Fact{InSync: true, Present: true, Sessions: -1}, 0, pool.Draining},
		{pool.Draining, instance.Left, false, behind, 0, pool.Draining},
		{pool.Draining, instance.Failed, false, down, 9 * time.Second, pool.Draining},
		{pool.Draining, instance.Failed, false, down, 10 * time.Second, pool.Removing},
		{pool.Draining, instance.Wants, true, down, 0, pool.Probation},
		{pool.Removing, instance.Left, false, down, 0, pool.Removing},
		{pool.Removing, instance.Left, false, behind, 0, pool.Removing},
		{pool.Removing, instance.Left, false, inSync, 0, instance.Out},
		{pool.Removing, instance.Wants, true, down, 0, pool.Probation},
	} {
		i := instance.Instance{State: tt.state, Since: start, Ask: tt.ask, AskSince: start}
		if got := i.Next(start.Add(tt.after), tt.keep, tt.fact, rules); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

// TestWalks: after random events, the states follow the diagram in the package comment. If the
// member does not return, the instance can be deleted.
func TestWalks(t *testing.T) {
	t.Parallel()
	allowed := map[pool.State]string{
		instance.Out:   "pending probation",
		pool.Pending:   "probation -",
		pool.Probation: "active suspect draining removing",
		pool.Active:    "suspect draining removing",
		pool.Suspect:   "active draining removing",
		pool.Draining:  "removing probation",
		pool.Removing:  "probation pending -",
	}
	asks := []instance.Ask{instance.Wants, instance.Wants, instance.Wants, instance.Drains, instance.Withdrew, instance.Left, instance.Failed, instance.Vanished}
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		i := instance.Instance{}
		at := start
		for range 300 {
			at = at.Add(time.Duration(rnd.IntN(20000)) * time.Millisecond)
			i.SetAsk(at, asks[rnd.IntN(len(asks))])
			keep := i.Wanted(at, rules) || i.Traffic() && rnd.IntN(4) == 0 // held
			next := i.Next(at, keep, instance.Fact{InSync: rnd.IntN(2) == 0, Present: rnd.IntN(2) == 0, Up: rnd.IntN(2) == 0, Sessions: rnd.IntN(3) - 1}, rules)
			name := string(next)
			if next == instance.Out {
				name = "-"
			}
			if next != i.State && !strings.Contains(" "+allowed[i.State]+" ", " "+name+" ") {
				t.Fatalf("seed %d: from %q to %q", seed, i.State, next)
			}
			if keep != (next == pool.Probation || next == pool.Active || next == pool.Suspect) {
				t.Fatalf("seed %d: kept %t, and goes from %q to %q", seed, keep, i.State, next)
			}
			i.Enter(at, next)
		}
		for range 10 {
			at = at.Add(10 * time.Minute)
			i.SetAsk(at, instance.Left)
			i.Enter(at, i.Next(at, false, instance.Fact{InSync: true}, rules))
		}
		if !i.Forgettable() || !i.Deadline(at, rules).IsZero() {
			t.Fatalf("seed %d: %+v remains", seed, i)
		}
	}
}
