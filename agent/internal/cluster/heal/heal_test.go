package heal

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func planner(seed uint64) *Planner {
	return New(Config{Interval: 2 * time.Minute, Rand: rand.New(rand.NewPCG(seed, seed))})
}

func all(Target) bool { return true }

// attempts runs n planners for the given time and counts their attempts.
func attempts(n int, length time.Duration, set func(*Planner), missing func(Target) bool) map[Target]int {
	count := map[Target]int{}
	for i := range n {
		p := planner(uint64(i))
		set(p)
		for now := start.Add(p.Wait(n)); now.Before(start.Add(length)); now = now.Add(p.Wait(n)) {
			for _, t := range p.Turn(now, n, missing) {
				count[t]++
			}
		}
	}
	return count
}

// TestRate: the number of attempts does not depend on the size of the cluster.
func TestRate(t *testing.T) {
	t.Parallel()
	day := start.Add(-24 * time.Hour)
	tests := []struct {
		name   string
		n      int
		length time.Duration
		set    func(*Planner)
		target Target
		want   float64
	}{
		{"lost a day ago", 50, 4 * time.Hour, func(p *Planner) { p.AddLost("x", "a", day, time.Time{}) }, Target{"x", "a"}, 9.9},
		{"lost long ago", 10, 240 * time.Hour, func(p *Planner) { p.AddLost("x", "a", start.Add(-19*24*time.Hour), time.Time{}) }, Target{"x", "a"}, 40},
		{"refused", 10, 30 * time.Minute, func(p *Planner) {
			p.AddLost("x", "a", start, time.Time{})
			p.Done(Target{"x", "a"}, Refused)
		}, Target{"x", "a"}, 0.5},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			got := float64(attempts(tt.n, tt.length, tt.set, all)[tt.target])
			if diff := math.Abs(got - tt.want); diff > 4*math.Sqrt(tt.want) {
				t.Errorf("%v attempts, want about %v", got, tt.want)
			}
		})
	}
}

// TestOneAttemptATurn: many lost members do not increase the attempts of an agent.
func TestOneAttemptATurn(t *testing.T) {
	t.Parallel()
	p := planner(1)
	for i := range 1000 {
		p.AddLost(fmt.Sprint(i), "a", start, time.Time{})
	}
	for range 100 {
		if got := p.Turn(start, 2, all); len(got) != 1 {
			t.Fatalf("contacts %d", len(got))
		}
	}
}

func TestAlone(t *testing.T) {
	t.Parallel()
	p := planner(1)
	for i := range 40 {
		p.AddLost(fmt.Sprint("node-", i), "a", start, time.Time{})
	}
	seen := map[Target]bool{}
	now, turns := start, 0
	for ; len(seen) < 40 && turns < 10; turns++ {
		now = now.Add(p.Wait(1))
		for _, target := range p.Turn(now, 1, all) {
			if seen[target] {
				t.Errorf("%v is contacted twice before others were once", target)
			}
			seen[target] = true
		}
	}
	if turns != 5 || now.Sub(start) > 50*time.Second {
		t.Errorf("contacted %d of 40 in %d turns and %v", len(seen), turns, now.Sub(start))
	}
	for range 10 {
		p.Turn(now, 1, all)
	}
	if w := p.Wait(1); w < maxAlone/2 || w > maxAlone*3/2 {
		t.Errorf("pause of %v after many turns", w)
	}
	p.Turn(now, 2, all)
	if w := p.Wait(1); w > firstAlone*3/2 {
		t.Errorf("pause of %v, alone again", w)
	}
}

func TestWhoIsLookedFor(t *testing.T) {
	t.Parallel()
	p := planner(1)
	p.AddLost("back", "a", start, time.Time{})
	p.AddLost("gone", "b", start, time.Time{})
	p.AddLost("old", "c", start.Add(-MaxAge-1), time.Time{})
	p.AddLost("left", "d", start.Add(-2*time.Hour), start.Add(-time.Hour))
	p.AddLost("pruned", "e", start, time.Time{})
	p.RemoveLost("pruned")
	got := p.Turn(start, 1, func(t Target) bool { return t.Name != "back" })
	want := Target{"gone", "b"}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBounds(t *testing.T) {
	t.Parallel()
	p := planner(1)
	for i := range maxLost + 10 {
		p.AddLost(fmt.Sprint(i), "a", start.Add(time.Duration(i)), time.Time{})
	}
	if len(p.lost) != maxLost || p.lost["9"] != nil || p.lost["10"] == nil {
		t.Errorf("%d lost; the oldest must give way", len(p.lost))
	}
}

func TestRefusalsAreNews(t *testing.T) {
	t.Parallel()
	p := planner(1)
	p.AddLost("x", "a", start, time.Time{})
	target := Target{"x", "a"}
	for i, step := range []struct {
		o    Outcome
		want bool
	}{{Refused, true}, {Refused, false}, {Failed, false}, {Refused, true}, {Reached, false}} {
		if got := p.Done(target, step.o); got != step.want {
			t.Errorf("step %d: got %v", i, got)
		}
	}
	p.Done(target, Refused)
	n := 0
	for range 1000 {
		n += len(p.Turn(start, 1, all))
	}
	if n == 0 || n > 40 {
		t.Errorf("without other live members, %d attempts in 1000 turns to a peer that rejected the connection", n)
	}
}
