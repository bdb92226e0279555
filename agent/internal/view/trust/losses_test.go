package trust_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

const holdLimit = 5 * time.Minute

func newMeasuredWorld(n int) *world {
	w := newWorld(n)
	w.t = trust.New(trust.Config{Quiet: quiet, Measured: true, HoldLimit: holdLimit}, name(0))
	w.t.Members(w.now, w.members)
	w.pass(time.Minute, true)
	return w
}

// poll reports a poll of all live members, of which some answer.
func (w *world) poll(answered int) {
	alive := (&view.Snapshot{Members: w.members}).Count(view.StatusAlive) - 1
	w.t.Polled(w.now, trust.Poll{Alive: alive, Asked: alive, Answered: answered, Lost: w.t.OpenLosses().Lost})
}

// sudden lets the members from 2 fail, while only member 1 answers. All get the same verdict.
func (w *world) sudden(v trust.Verdict) {
	verdicts := map[string]trust.Verdict{}
	for i := 2; i < len(w.members); i++ {
		w.set(i, i, view.StatusFailed)
		w.poll(1)
		w.poll(1)
		verdicts[name(i)] = v
		w.t.SetVerdicts(verdicts)
		w.pass(3*time.Second, true)
	}
}

func (w *world) refuseAll() {
	for i := 2; i < len(w.members); i++ {
		w.t.Refused(w.now, addr(i))
	}
}

func TestLosses(t *testing.T) {
	t.Parallel()
	accepts, lastResort := trust.Verdict{Held: true, Reached: "web"}, trust.Verdict{Held: true}
	oneByOne := func(w *world, downTo int) {
		for i := len(w.members) - 1; i >= downTo; i-- {
			w.set(i, i, view.StatusFailed)
			w.poll(i - 1)
			w.pass(4*time.Second, i > 1)
		}
	}
	type result struct {
		isolated, remaining, lapsed bool
		held                        int
	}
	tests := []struct {
		name string
		run  func(w *world)
		want result
	}{
		{"held until the poll", func(w *world) { w.set(5, 5, view.StatusFailed) }, result{held: 1}},
		{"one poll fails", func(w *world) { w.set(5, 5, view.StatusFailed); w.poll(0); w.poll(4) }, result{}},
		{"a leaving member is never held", func(w *world) { w.set(5, 5, view.StatusLeaving); w.set(5, 5, view.StatusFailed) }, result{}},
		{"scale-in", func(w *world) { oneByOne(w, 2) }, result{}},
		{"scale-in to one", func(w *world) { oneByOne(w, 1); w.pass(time.Hour, false) }, result{}},
		{"half", func(w *world) { w.set(3, 5, view.StatusFailed); w.poll(2) }, result{}},
		{"a rack", func(w *world) { w.sudden(trust.Verdict{}) }, result{isolated: true}},
		{"a rack with the last instances", func(w *world) { w.sudden(lastResort) }, result{isolated: true, held: 4}},
		{"a rack, an hour later", func(w *world) { w.sudden(lastResort); w.pass(time.Hour, true) }, result{isolated: true, remaining: true}},
		{"a closed port", func(w *world) { w.sudden(accepts); w.pass(4*time.Minute, true) }, result{isolated: true, held: 4}},
		{"a closed port, an hour later", func(w *world) { w.sudden(accepts); w.pass(time.Hour, true) }, result{isolated: true, lapsed: true}},
		{"a closed port, before most have failed", func(w *world) {
			w.set(5, 5, view.StatusFailed)
			w.poll(1)
			w.poll(1)
			w.t.SetVerdicts(map[string]trust.Verdict{name(5): accepts})
		}, result{isolated: true, held: 1}},
		{"a port that rejects", func(w *world) { w.refuseAll(); w.sudden(accepts) }, result{isolated: true, held: 4}},
		{"agents and services have ended", func(w *world) { w.refuseAll(); w.sudden(lastResort) }, result{}},
		{"an earlier failure is not held", func(w *world) { oneByOne(w, 5); w.sudden(lastResort) }, result{isolated: true, held: 3}},
		{"force-leave", func(w *world) { w.sudden(accepts); w.set(2, 5, view.StatusLeft); w.pass(2*quiet, true) }, result{}},
		{"members return one by one", func(w *world) {
			w.sudden(accepts)
			w.set(2, 4, view.StatusAlive)
			w.poll(4)
			w.pass(quiet/2, true)
		}, result{isolated: true, held: 1}},
		{"one does not return", func(w *world) {
			w.sudden(accepts)
			w.set(2, 4, view.StatusAlive)
			w.poll(4)
			w.pass(2*quiet, true)
			w.t.SetLastInstanceVerdicts(w.t.Recent(w.now), nil) // it has no last instance
		}, result{}},
		{"polls are wrong", func(w *world) {
			w.set(5, 5, view.StatusFailed)
			w.poll(0)
			w.poll(0)
			w.t.SetVerdicts(map[string]trust.Verdict{name(5): accepts})
			w.pass(trust.Burst+2*quiet, true)
			w.t.SetLastInstanceVerdicts(w.t.Recent(w.now), nil) // it has no last instance
		}, result{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newMeasuredWorld(6)
			tt.run(w)
			a := w.assess()
			if got := (result{a.Confidence.Isolated, a.Confidence.Remaining, a.Confidence.Lapsed, a.Marks.Held()}); got != tt.want {
				t.Errorf("got %+v, want %+v: %s", got, tt.want, a.Confidence.Evidence)
			}
		})
	}
}

func TestRestartKeepsTheResultOfLosses(t *testing.T) {
	t.Parallel()
	for _, isolating := range []bool{false, true} {
		w := newMeasuredWorld(2)
		var known []trust.Known
		for i := 2; i < 6; i++ {
			known = append(known, trust.Known{
				Name: name(i), Addr: addr(i), Lost: w.now.Add(-time.Minute), Until: w.now.Add(24 * time.Hour), Isolating: isolating, Settled: !isolating,
			})
			w.members = append(w.members[:i:i], &view.Member{Name: name(i), Addr: addr(i).Addr(), Port: 7946, Status: view.StatusFailed})
		}
		w.t.Restore(w.now, known)
		w.t.Members(w.now, w.members)
		for i := range w.members[2:] {
			w.t.Refused(w.now, known[i].Addr)
		}
		for _, d := range []time.Duration{time.Second, time.Hour} {
			if a := w.pass(d, true); a.Confidence.Isolated != isolating || a.Marks.Held() > 0 {
				t.Errorf("isolated before the restart: %t; %v later: %t, with %d held", isolating, d, a.Confidence.Isolated, a.Marks.Held())
			}
		}
	}
}

func TestPollsOfLargeClusters(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		answering float64
		want      trust.Outcome
		asked     int // on average, at most
	}{{1, trust.Majority, 8}, {0.9, trust.Majority, 32}, {0.6, trust.Majority, 400}, {0.4, trust.Minority, 400}, {0.1, trust.Minority, 32}} {
		const polls = 1000
		random, wrong, asked := rand.New(rand.NewPCG(1, 2)), 0, 0
		for range polls {
			p := trust.Poll{Alive: 5000, Lost: 1}
			for p.Outcome() == trust.Undecided {
				for next := p.Next(); p.Asked < next; p.Asked++ {
					if random.Float64() < tt.answering {
						p.Answered++
					}
				}
			}
			if asked += p.Asked; p.Outcome() != tt.want {
				wrong++
			}
		}
		if wrong > polls/200 || asked > tt.asked*polls {
			t.Errorf("%v of the members answer: %d of %d polls are wrong, and ask %d members each", tt.answering, wrong, polls, asked/polls)
		}
	}
}
