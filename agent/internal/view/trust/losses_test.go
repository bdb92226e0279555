package trust_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

const (
	holdLimit    = 5 * time.Minute
	stoppedLimit = 24 * time.Hour
)

func newMeasuredWorld(n int) *world {
	w := newWorld(n)
	w.restart(trust.Config{Quiet: quiet, Measured: true, HoldLimit: holdLimit, StoppedLimit: stoppedLimit})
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

func (w *world) refuseAll() { w.refuse(2, len(w.members)-1) }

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
		{"a poll settles no loss during an isolation", func(w *world) {
			w.sudden(lastResort)
			w.set(2, 4, view.StatusAlive)
			w.poll(4)
		}, result{isolated: true, held: 1}},
		{"half, with open ports", func(w *world) {
			w.set(3, 5, view.StatusFailed)
			w.t.SetVerdicts(map[string]trust.Verdict{name(5): accepts})
		}, result{held: 3}},
		{"a host refuses, but its port accepts", func(w *world) {
			w.refuseAll()
			w.set(5, 5, view.StatusFailed)
			w.t.SetVerdicts(map[string]trust.Verdict{name(5): accepts})
		}, result{held: 1}},
		{"a silent host with the last instance", func(w *world) {
			w.set(5, 5, view.StatusFailed)
			w.t.SetVerdicts(map[string]trust.Verdict{name(5): lastResort})
		}, result{held: 1}},
		{
			"hosts refuse during an isolation",
			func(w *world) { w.sudden(lastResort); w.refuseAll() },
			result{isolated: true, held: 4},
		},
		{"a lost member is dropped from the list", func(w *world) {
			w.sudden(lastResort)
			w.unlist(5)
			w.pass(time.Second, true)
		}, result{isolated: true, lapsed: true, held: 3}},
		{"dropped members count for ten minutes", func(w *world) {
			w.sudden(lastResort)
			for range 4 {
				w.unlist(2)
			}
			w.pass(trust.Memory+2*quiet, true)
		}, result{}},
		{"a new isolation after a lapsed one", func(w *world) {
			w.sudden(accepts)
			w.pass(holdLimit, true)
			w.set(2, 5, view.StatusAlive)
			w.pass(2*quiet, true)
			w.sudden(accepts)
		}, result{isolated: true, held: 4}},
		{"agents end after an isolation with open ports", func(w *world) {
			w.sudden(accepts)
			w.set(2, 5, view.StatusAlive)
			w.pass(2*quiet, true)
			w.refuseAll()
			w.set(2, 5, view.StatusFailed)
		}, result{held: 4}},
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

func TestMarkOfALostMemberFollowsItsVerdict(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(6)
	w.set(2, 5, view.StatusFailed)
	w.pass(time.Second, true)
	limit := w.hold(5).Until

	for _, v := range []trust.Verdict{
		{Held: true, Reached: "db", Down: "web"},
		{},
		{Held: true, Down: "db"},
	} {
		w.t.SetVerdicts(map[string]trust.Verdict{name(5): v, name(1): v}) // member 1 is not lost
		want := view.Mark{Held: v.Held, Reached: v.Reached, Down: v.Down}
		if v.Held {
			want.Until = limit
		}
		if got := w.hold(5); got != want || w.hold(1).Held {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestNewLossForgetsTheEarlierVerdict(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(6)
	w.sudden(trust.Verdict{})
	w.set(5, 5, view.StatusAlive)
	w.set(5, 5, view.StatusFailed)
	if got := w.hold(5); !got.Held {
		t.Errorf("got %+v", got)
	}
}

func TestHoldLastsFromTheIsolationOrALaterLoss(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(7)
	w.set(6, 6, view.StatusFailed)
	w.pass(10*time.Second, true)
	w.set(3, 5, view.StatusFailed)
	end := w.now.Add(holdLimit)
	w.assess()
	w.pass(10*time.Second, true)
	w.set(2, 2, view.StatusFailed)
	if first, later := w.hold(6), w.hold(2); first.Until != end || later.Until != w.now.Add(holdLimit) {
		t.Errorf("got holds until %v and %v; the isolation began at %v", first.Until, later.Until, end.Add(-holdLimit))
	}

	if a := w.pass(end.Sub(w.now)-time.Second, true); a.Marks.Held() != 5 || a.Confidence.Lapsed {
		t.Errorf("before the limit: %d are held, and lapsed is %t", a.Marks.Held(), a.Confidence.Lapsed)
	}
	if a := w.pass(time.Second, true); a.Marks.Held() != 1 || !a.Confidence.Lapsed {
		t.Errorf("at the limit: %d are held, and lapsed is %t", a.Marks.Held(), a.Confidence.Lapsed)
	}
}

func TestAgentThatDoesNotMeasureHoldsNoMember(t *testing.T) {
	t.Parallel()
	w := newWorld(6)
	w.restart(trust.Config{Quiet: quiet, HoldLimit: holdLimit})
	w.pass(time.Second, true)
	w.set(2, 5, view.StatusFailed)
	for _, d := range []time.Duration{time.Second, holdLimit} {
		a := w.pass(d, true)
		if c := a.Confidence; !c.Isolated || c.Lapsed || c.Measured || a.Marks.Held() > 0 {
			t.Errorf("%v later: got %+v, and %d held", d, c, a.Marks.Held())
		}
	}
}

func TestOneOfTwoMembersIsNoOpenLoss(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(2)
	w.set(1, 1, view.StatusFailed)
	if lost := w.t.Lost(); len(lost) > 0 || w.hold(1).Held {
		t.Errorf("got the losses %v, and %+v", lost, w.hold(1))
	}
}

func TestOpenLossesSayWhatToMeasure(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(6)
	first := w.now
	for _, step := range []struct {
		name string
		run  func()
		want trust.OpenLosses
	}{
		{"polls without a loss", func() { w.poll(0); w.poll(0) }, trust.OpenLosses{}},
		{"a failure", func() { w.set(5, 5, view.StatusFailed) }, trust.OpenLosses{Lost: 1}},
		{"one poll fails", func() { w.poll(1) }, trust.OpenLosses{Lost: 1}},
		{
			"no member answers",
			func() { w.poll(0) },
			trust.OpenLosses{Lost: 1, MajorityLost: true, Unheard: true},
		},
		{
			"another member fails and returns",
			func() { w.set(4, 4, view.StatusFailed); w.set(4, 4, view.StatusAlive) },
			trust.OpenLosses{Lost: 1, MajorityLost: true, Unheard: true},
		},
		{"the member returns", func() { w.set(5, 5, view.StatusAlive) }, trust.OpenLosses{}},
		{"it fails again", func() { w.set(5, 5, view.StatusFailed) }, trust.OpenLosses{Lost: 1}},
		{
			"a member is heard during a poll",
			func() { w.pass(time.Second, true); w.t.Polled(first, trust.Poll{Alive: 4, Asked: 4, Lost: 1}) },
			trust.OpenLosses{Lost: 1},
		},
		{
			"a poll from before the failure succeeds",
			func() { w.t.Polled(first.Add(-1), trust.Poll{Alive: 4, Asked: 4, Answered: 4}); w.poll(1) },
			trust.OpenLosses{Lost: 1},
		},
		{
			"silence, and another failure",
			func() { w.pass(2*quiet, false); w.set(4, 4, view.StatusFailed) },
			trust.OpenLosses{Lost: 2, MajorityLost: true, Unheard: true, Since: first},
		},
		{
			"both return",
			func() { w.set(4, 5, view.StatusAlive); w.assess() },
			trust.OpenLosses{Since: first.Add(time.Second + quiet)},
		},
		{"the isolation ends", func() { w.pass(quiet, true) }, trust.OpenLosses{}},
	} {
		step.run()
		if got := w.t.OpenLosses(); got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}

// The last instance has no gap between the hold of an isolation and the hold that follows it.
func TestMemberThatDoesNotReturnKeepsItsOpenPorts(t *testing.T) {
	t.Parallel()
	for verdict, held := range map[trust.Verdict]bool{
		{Held: true, Reached: "db", Down: "web"}: true,
		{Held: true}:                             false,
	} {
		w := newMeasuredWorld(6)
		w.sudden(verdict)
		w.set(2, 4, view.StatusAlive)
		w.poll(4)
		w.pass(2*quiet, true)

		got := w.hold(5)
		if len(w.t.Lost()) > 0 || got.Held != held || got.Reached != verdict.Reached || got.Down != verdict.Down {
			t.Errorf("after %+v: got %+v, and the losses %v", verdict, got, w.t.Lost())
		}
	}
}

// Members 2 to 5 are lost, and none of their ports accepts. The last of them failed 3 s ago.
func TestAgentAnswersForTheRemainingMembersOnlyWithoutDoubt(t *testing.T) {
	t.Parallel()
	for title, tt := range map[string]struct {
		run  func(*world)
		want bool
	}{
		"no doubt":           {func(w *world) { w.pass(holdLimit-2*time.Second, true) }, true},
		"too early":          {func(w *world) { w.pass(holdLimit-4*time.Second, true) }, false},
		"silence":            {func(w *world) { w.pass(holdLimit, false) }, false},
		"no answer to polls": {func(w *world) { w.poll(0); w.pass(holdLimit, true) }, false},
		"a new loss is not probed": {func(w *world) {
			w.set(1, 1, view.StatusFailed)
			w.pass(holdLimit, true)
		}, false},
		"its probes are incomplete": {func(w *world) {
			w.set(1, 1, view.StatusFailed)
			w.t.SetVerdicts(nil)
			w.pass(holdLimit, true)
		}, false},
		"a member that is not listed needs no probe": {func(w *world) {
			w.set(1, 1, view.StatusFailed)
			w.unlist(1)
			w.t.SetVerdicts(nil)
			w.pass(holdLimit, true)
		}, true},
		"a port accepts no more": {func(w *world) {
			w.t.SetVerdicts(map[string]trust.Verdict{name(2): {Held: true, Reached: "db"}})
			w.t.SetVerdicts(map[string]trust.Verdict{name(2): {}})
			w.pass(holdLimit, true)
		}, true},
		"most have returned": {func(w *world) {
			w.pass(holdLimit, true)
			w.set(2, 4, view.StatusAlive)
		}, false},
	} {
		w := newMeasuredWorld(6)
		w.sudden(trust.Verdict{})
		tt.run(w)
		if c := w.assess().Confidence; !c.Isolated || c.Remaining != tt.want {
			t.Errorf("%s: got %+v", title, c)
		}
	}
}

func TestAgentWithoutHoldsDoubtsForAMinute(t *testing.T) {
	t.Parallel()
	w := newWorld(6)
	w.restart(trust.Config{Quiet: quiet, Measured: true})
	w.pass(time.Second, true)
	w.sudden(trust.Verdict{})
	early := w.pass(50*time.Second, true).Confidence
	late := w.pass(10*time.Second, true).Confidence
	if early.Remaining || !late.Remaining {
		t.Errorf("got %+v, and then %+v", early, late)
	}
}

// restoredWorld is a cluster of six, whose agent restarts while the members 2 to 5 are failed. Each of
// them is known as k says, and was lost a time ago.
func restoredWorld(ago time.Duration, k trust.Known) *world {
	w := newMeasuredWorld(2)
	var known []trust.Known
	var failed []*view.Member
	for i := 2; i < 6; i++ {
		k.Name = name(i)
		k.Addr = addr(i)
		k.Lost = w.now.Add(-ago)
		k.Until = w.now.Add(24 * time.Hour)
		known = append(known, k)
		failed = append(failed, member(i, view.StatusFailed))
	}
	w.t.Restore(w.now, known)
	w.list(failed...)
	return w
}

// Otherwise each restart would trust the old results of checks anew.
func TestRestartDoesNotRenewAHold(t *testing.T) {
	t.Parallel()
	for _, ago := range []time.Duration{0, time.Minute} {
		w := restoredWorld(ago, trust.Known{Isolating: true})
		lost := w.now.Add(-ago)
		if mark := w.pass(time.Second, true).Marks.Of(name(5)); mark.Held || mark.Since != lost {
			t.Errorf("lost %v ago, before a probe: got %+v", ago, mark)
		}

		w.t.SetVerdicts(map[string]trust.Verdict{name(5): {Held: true, Reached: "db"}})
		if got := w.hold(5); !got.Held || got.Until != lost.Add(holdLimit) {
			t.Errorf("lost %v ago, with an open port: got %+v", ago, got)
		}

		// It is not held as a last instance either, because this run has not seen it fail.
		w.set(2, 4, view.StatusAlive)
		if a := w.pass(2*quiet, true); a.Confidence.Isolated || a.Marks.Held() > 0 {
			t.Errorf("lost %v ago, after the isolation: got %+v", ago, w.hold(5))
		}
	}
}

func TestLossThatNoRunHasSeenCountsForTenMinutes(t *testing.T) {
	t.Parallel()
	for title, w := range map[string]*world{
		"alive until the restart": restoredWorld(0, trust.Known{Isolating: true}),
		"lost in no isolation":    restoredWorld(time.Second, trust.Known{}),
	} {
		before := w.pass(10*time.Minute-2*time.Second, true).Confidence
		after := w.pass(2*quiet, true).Confidence
		if !before.Isolated || after.Isolated {
			t.Errorf("%s: got %+v, and then %+v", title, before, after)
		}
	}
}

func TestLastLiveMemberIsSettledOnlyAsOneOfTwo(t *testing.T) {
	t.Parallel()
	for title, before := range map[string]func(*world){
		"another loss is open":  func(w *world) { w.set(2, 2, view.StatusFailed) },
		"the agent is isolated": func(w *world) { w.pass(quiet, false); w.set(2, 2, view.StatusLeft) },
	} {
		w := newMeasuredWorld(3)
		before(w)
		w.set(1, 1, view.StatusFailed)
		if !w.hold(1).Held {
			t.Errorf("%s: the member is not held", title)
		}
	}
}

func TestRestoredMembersAreOpenLossesUnlessSettled(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(1)
	until := w.now.Add(time.Hour)
	w.t.Restore(w.now, []trust.Known{
		{Name: name(1), Lost: w.now, Until: until},
		{Name: name(2), Lost: w.now, Until: until, Settled: true},
		{Name: name(3), Lost: w.now, Until: until},
	})
	if got := w.t.Lost(); !slices.Equal(got, []string{name(1), name(3)}) {
		t.Errorf("got %v", got)
	}

	// They were never held, so no hold has lapsed.
	if c := w.pass(time.Second, false).Confidence; !c.Isolated || c.Lapsed {
		t.Errorf("got %+v", c)
	}
}

func TestOneOpenPortShowsAPartitionAlthoughAllHostsRefuse(t *testing.T) {
	t.Parallel()
	for open := 2; open < 20; open++ {
		w := newMeasuredWorld(20)
		w.refuseAll()
		w.set(2, 19, view.StatusFailed)

		verdicts := map[string]trust.Verdict{}
		for _, lost := range w.t.Lost() {
			verdicts[lost] = trust.Verdict{}
		}
		verdicts[name(open)] = trust.Verdict{Held: true, Reached: "db"}
		w.t.SetVerdicts(verdicts)
		if c := w.assess().Confidence; !c.Isolated {
			t.Errorf("with an open port on member %d: got %+v", open, c)
		}
	}
}
