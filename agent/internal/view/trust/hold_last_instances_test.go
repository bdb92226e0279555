package trust_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

// unsteady is the Evidence.Steady of an agent that has just started. It holds only last instances.
func unsteady(string, time.Time) bool { return false }

func TestLast(t *testing.T) {
	t.Parallel()
	// The members 1 and 2 have db. Each letter of members is one of them: it has failed (f), serves and
	// answers (s), serves but is silent (q), or is critical (c).
	type step struct {
		members string
		port    trust.Port
		held    string
	}
	const accepts, silent, untested = trust.Accepts, trust.Silent, trust.Untested
	for title, tt := range map[string]struct {
		failover bool
		meta     map[string]string
		steps    []step
	}{
		"the last instance has no gap":   {steps: []step{{"fc", untested, "1"}, {"fc", accepts, "1"}}},
		"a dead host":                    {steps: []step{{"fc", untested, "1"}, {"fc", silent, ""}, {"fc", accepts, ""}}},
		"a stopped service":              {steps: []step{{"fc", accepts, "1"}, {"fc", trust.Refuses, ""}, {"fc", accepts, ""}}},
		"another site takes over":        {failover: true, steps: []step{{"fc", accepts, ""}}},
		"a dynamic port":                 {meta: map[string]string{service.MetaDynamicPort: "true"}, steps: []step{{"fc", accepts, ""}}},
		"a new primary ends the hold":    {steps: []step{{"fc", accepts, "1"}, {"fq", accepts, ""}, {"fc", accepts, ""}}},
		"a replaced instance stays away": {steps: []step{{"fs", accepts, ""}, {"ff", accepts, "2"}}},
		"hosts behind one firewall":      {steps: []step{{"fq", accepts, ""}, {"ff", untested, "2"}, {"ff", accepts, "1 2"}}},
		"hosts in one rack":              {steps: []step{{"fq", silent, ""}, {"ff", untested, "2"}, {"ff", silent, ""}}},
	} {
		var last trust.LastInstanceHolds
		recent, now := map[string]time.Time{}, time.Unix(1, 0)
		for n, s := range tt.steps {
			now = now.Add(time.Second)
			snap := &view.Snapshot{Local: name(0), Members: []*view.Member{{Name: name(0), Status: view.StatusAlive}}}
			for i, state := range s.members {
				m := &view.Member{Name: name(i + 1), Addr: addr(i + 1).Addr(), Status: view.StatusAlive, Registered: []service.Instance{
					{ID: "db", Name: "db", Port: 5432, Weight: 1, Status: service.Passing, Meta: tt.meta},
				}}
				if state == 'c' {
					m.Registered[0].Status = service.Critical
				}
				if state == 'f' {
					if m.Status = view.StatusFailed; recent[m.Name].IsZero() {
						recent[m.Name] = now
					}
				}
				snap.Members = append(snap.Members, m)
			}
			verdicts, ask := last.Decide(now, recent, trust.Evidence{
				View: snap, Port: func(netip.AddrPort) trust.Port { return s.port }, Failover: func(string) bool { return tt.failover },
				Steady: unsteady,
			})
			if len(ask) > 0 && strings.Contains(s.members, "s") {
				last.Answered(now, ask[0])
			}
			var held []string
			for i := 1; i <= 2; i++ {
				if verdicts[name(i)].Held {
					held = append(held, fmt.Sprint(i))
				}
			}
			if got := strings.Join(held, " "); got != s.held {
				t.Errorf("%s, step %d: held are %q, want %q", title, n, got, s.held)
			}
		}
	}
}

func TestHoldOfLastInstanceEnds(t *testing.T) {
	t.Parallel()
	for title, end := range map[string]func(*world){
		"the limit":   func(w *world) { w.pass(holdLimit, true) },
		"force-leave": func(w *world) { w.set(5, 5, view.StatusLeft) },
	} {
		w := newMeasuredWorld(6)
		w.members = slices.Clone(w.members)
		failed := *w.members[5]
		failed.Status, failed.Tags = view.StatusFailed, map[string]string{"svc:db": "5432"}
		w.members[5] = &failed
		w.t.Members(w.now, w.members)
		w.poll(4)
		w.t.SetLastInstanceVerdicts(w.t.Recent(w.now), map[string]trust.Verdict{name(5): {Held: true, Reached: "db"}})
		if a := w.assess(); a.Marks.Held() != 1 || a.Confidence.Isolated {
			t.Fatalf("got %d held and %+v", a.Marks.Held(), a.Confidence)
		}
		end(w)
		if recent := w.t.Recent(w.now); len(recent) > 0 || w.assess().Marks.Held() > 0 {
			t.Errorf("after %s, the member is held, or among %v", title, slices.Collect(maps.Keys(recent)))
		}
	}
}

// lastHolds is a LastInstanceHolds with its evidence.
type lastHolds struct {
	trust.LastInstanceHolds
	local      string
	now        time.Time
	recent     map[string]time.Time
	marks      view.Marks
	port, host trust.Port // the results for all service ports, and for all gossip ports
	hostProbes int
	steady     bool           // no service has a newcomer
	asked      []*view.Member // by the last call of decide
}

// newLastHolds begins at the failure of member 1. Its services accept, and its agent has stopped.
func newLastHolds() *lastHolds {
	now := time.Unix(1e9, 0)
	return &lastHolds{
		LastInstanceHolds: trust.LastInstanceHolds{Limit: holdLimit},
		local:             name(0),
		now:               now,
		recent:            map[string]time.Time{name(1): now},
		port:              trust.Accepts,
		host:              trust.Refuses,
	}
}

// decide advances the time, and returns the verdicts for a list of nodes, which is sorted by name.
func (l *lastHolds) decide(d time.Duration, nodes ...*view.Member) (verdicts map[string]trust.Verdict) {
	l.now = l.now.Add(d)
	never := func(string) bool { return false }
	verdicts, l.asked = l.Decide(l.now, l.recent, trust.Evidence{
		View:            &view.Snapshot{Local: l.local, Members: nodes, Marks: l.marks},
		Port:            func(netip.AddrPort) trust.Port { return l.port },
		Host:            func(netip.AddrPort) trust.Port { l.hostProbes++; return l.host },
		Failover:        never,
		HasFailoverRule: never,
		Steady:          func(string, time.Time) bool { return l.steady },
	})
	return verdicts
}

func TestOnlyTheLastInstancesOfAMemberAreHeld(t *testing.T) {
	t.Parallel()
	draining := passing("draining", 81)
	draining.Drain = true
	local := member(0, view.StatusAlive, passing("WEB", 80))
	failed := member(
		1,
		view.StatusFailed,
		passing("Web", 80),
		passing("db", 5432),
		draining,
		passing("noport", 0),
	)
	down := view.NewIDs([]string{"Web", "draining", "noport"})

	l := newLastHolds()
	for _, step := range []struct {
		port trust.Port
		want trust.Verdict
	}{
		{trust.Untested, trust.Verdict{Held: true, Down: down}},
		{trust.Accepts, trust.Verdict{Held: true, Down: down, Reached: "db"}},
	} {
		l.port = step.port
		if got := l.decide(time.Second, local, failed)[name(1)]; got != step.want {
			t.Errorf("got %+v, want %+v", got, step.want)
		}
	}
}

// A member without a verdict has no candidate left, so it is never held again for this failure.
func TestLastInstanceIsGivenUpWithoutAQuestion(t *testing.T) {
	t.Parallel()
	db := passing("db", 5432)
	db.Address = "10.9.9.9"
	failed := member(1, view.StatusFailed, db)

	external := member(2, view.StatusAlive, passing("db", 5432))
	external.External = &view.External{}
	sameHost := member(2, view.StatusAlive)
	sameHost.Addr = failed.Addr
	other := db
	other.Name = "other"

	for title, nodes := range map[string][]*view.Member{
		"this agent has an instance":       {member(0, view.StatusAlive, passing("db", 5432)), failed},
		"an external node has an instance": {failed, external},
		"a live member has its address":    {failed, sameHost},
		"a live instance has its address":  {failed, member(2, view.StatusAlive, other)},
		"the member has returned":          {member(1, view.StatusAlive, db)},
		"the member has left":              {member(1, view.StatusLeft, db)},
		"the member is not listed":         {},
	} {
		l := newLastHolds()
		if got := l.decide(0, nodes...); len(got) > 0 || len(l.asked) > 0 {
			t.Errorf("%s: got %+v, and %d questions", title, got, len(l.asked))
		}
	}
}

func TestMemberWithOtherInstancesIsAskedOnceASecond(t *testing.T) {
	t.Parallel()
	both := []service.Instance{passing("db", 5432), passing("web", 80)}
	nodes := []*view.Member{member(1, view.StatusFailed, both...), member(2, view.StatusAlive, both...)}
	l := newLastHolds()
	for i, step := range []struct {
		after time.Duration
		asked []*view.Member
	}{{0, nodes[1:]}, {time.Second - 1, nil}, {1, nodes[1:]}} {
		verdict, waits := l.decide(step.after, nodes...)[name(1)]
		if !waits || verdict.Held || !slices.Equal(l.asked, step.asked) {
			t.Errorf("step %d: got %+v, %t, and %d questions", i, verdict, waits, len(l.asked))
		}
	}
}

func TestOnlyALaterAnswerOfTheSameServiceReplacesAnInstance(t *testing.T) {
	t.Parallel()
	failed := member(1, view.StatusFailed, passing("db", 5432))
	for _, tt := range []struct {
		asked   time.Duration // after the failure
		service string
		held    bool
	}{{0, "db", false}, {-time.Second, "db", true}, {0, "web", true}} {
		l := newLastHolds()
		l.decide(0, failed)
		l.Answered(l.now.Add(tt.asked), member(2, view.StatusAlive, passing(tt.service, 80)))
		if got := l.decide(time.Second, failed)[name(1)]; got.Held != tt.held {
			t.Errorf("%+v: got %+v", tt, got)
		}
	}
}

// The instance has waited for a silent member first. Once it is held, a new primary ends that for good.
func TestNewPrimaryEndsAHoldThatBeganLate(t *testing.T) {
	t.Parallel()
	db := passing("db", 5432)
	failed := member(1, view.StatusFailed, db)
	primary := member(2, view.StatusAlive, db)
	l := newLastHolds()
	l.decide(0, failed, primary)
	if got := l.decide(time.Second, failed)[name(1)]; !got.Held {
		t.Fatalf("as the last instance: got %+v", got)
	}
	if got := l.decide(time.Second, failed, primary); len(got) > 0 {
		t.Errorf("beside a new primary: got %+v", got)
	}
}

func TestNewFailureIsHeldAgain(t *testing.T) {
	t.Parallel()
	failed := member(1, view.StatusFailed, passing("db", 5432))
	l := newLastHolds()
	l.port = trust.Refuses
	l.decide(time.Second, failed)

	l.port = trust.Accepts
	l.recent[name(1)] = l.now
	if got := l.decide(time.Second, failed)[name(1)]; !got.Held {
		t.Errorf("got %+v", got)
	}
}

// While most members were lost, this agent may have missed a new primary.
func TestHoldAfterAnIsolationIsStricter(t *testing.T) {
	t.Parallel()
	failed := member(1, view.StatusFailed, passing("db", 5432), passing("web", 80))
	replica := passing("DB", 5432)
	replica.Status = service.Critical
	other := member(2, view.StatusAlive, replica)

	l := newLastHolds()
	l.marks = view.NewMarks(map[string]view.Mark{name(1): {Held: true, Reached: "db\nweb"}})
	want := trust.Verdict{Held: true, Down: "db", Reached: "web"}
	if got := l.decide(0, failed, other)[name(1)]; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := l.decide(holdLimit, failed, other); len(got) > 0 {
		t.Errorf("at the limit: got %+v", got)
	}
}

// failWithDB lets member 5 fail with an instance, in a cluster whose other members answer.
func (w *world) failWithDB() {
	w.offer(5, passing("db", 5432))
	w.set(5, 5, view.StatusFailed)
	w.poll(4)
}

// lastVerdict reports a verdict of LastInstanceHolds for member 5.
func (w *world) lastVerdict(v trust.Verdict) {
	w.t.SetLastInstanceVerdicts(w.t.Recent(w.now), map[string]trust.Verdict{name(5): v})
}

func TestMarkFollowsTheVerdictAboutLastInstances(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(6)
	w.failWithDB()
	limit := w.now.Add(holdLimit)
	if got := w.hold(5); got != (view.Mark{Held: true, Until: limit}) {
		t.Errorf("before the first verdict: got %+v", got)
	}

	for _, step := range []struct {
		verdict trust.Verdict
		want    view.Mark
	}{
		{trust.Verdict{}, view.Mark{}},
		{trust.Verdict{Held: true, Down: "web"}, view.Mark{Held: true, Down: "web", Until: limit}},
		{trust.Verdict{Held: true, Reached: "db"}, view.Mark{Held: true, Reached: "db", Until: limit}},
		{
			trust.Verdict{Held: true, Reached: "db", Stopped: true},
			view.Mark{Held: true, Reached: "db", Until: w.now.Add(stoppedLimit)},
		},
	} {
		w.lastVerdict(step.verdict)
		if got := w.hold(5); got != step.want {
			t.Errorf("%+v: got %+v, want %+v", step.verdict, got, step.want)
		}
	}

	w.t.SetLastInstanceVerdicts(w.t.Recent(w.now), nil)
	if recent := w.t.Recent(w.now); len(recent) > 0 || w.hold(5).Held {
		t.Errorf("without candidates: got %v and %+v", recent, w.hold(5))
	}
}

func TestVerdictAboutAnEarlierFailureIsIgnored(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(6)
	w.failWithDB()
	w.lastVerdict(trust.Verdict{})
	outdated := w.t.Recent(w.now)

	w.set(5, 5, view.StatusAlive)
	w.t.SetLastInstanceVerdicts(outdated, nil)
	w.now = w.now.Add(time.Second)
	w.failWithDB()
	w.t.SetLastInstanceVerdicts(outdated, nil)
	if got := w.hold(5); !got.Held {
		t.Errorf("got %+v", got)
	}
}

func TestFailuresThatGetNoHoldOfLastInstances(t *testing.T) {
	t.Parallel()
	for title, run := range map[string]func(*world){
		"the agent does not measure": func(w *world) {
			w.restart(trust.Config{Quiet: quiet, HoldLimit: holdLimit})
			w.failWithDB()
		},
		"holds are off": func(w *world) {
			w.restart(trust.Config{Quiet: quiet, Measured: true})
			w.failWithDB()
		},
		"the member was leaving": func(w *world) {
			w.set(5, 5, view.StatusLeaving)
			w.failWithDB()
		},
		"its instance is critical": func(w *world) {
			w.offer(5, service.Instance{ID: "db", Name: "db", Weight: 1, Status: service.Critical})
			w.set(5, 5, view.StatusFailed)
			w.poll(4)
		},
		"the member has left since": func(w *world) {
			w.failWithDB()
			w.set(5, 5, view.StatusLeft)
		},
		"the member was removed": func(w *world) {
			w.failWithDB()
			w.t.Disown(name(5))
		},
	} {
		w := newMeasuredWorld(6)
		run(w)
		if mark := w.hold(5); mark.Held || len(w.t.Recent(w.now)) > 0 {
			t.Errorf("%s: got %+v", title, mark)
		}
	}
}

// While most members are lost, DecideHolds decides about the open losses, but not about earlier failures.
func TestOnlySettledFailuresStayRecentWhileMostAreLost(t *testing.T) {
	t.Parallel()
	for title, loseMost := range map[string]func(*world){
		"two polls fail": func(w *world) { w.poll(0); w.poll(0) },
		"silence":        func(w *world) { w.pass(quiet, false) },
	} {
		w := newMeasuredWorld(6)
		w.failWithDB()
		w.offer(4, passing("web", 80))
		w.set(4, 4, view.StatusFailed)
		if got := w.t.Recent(w.now); len(got) != 2 {
			t.Fatalf("before: got %v", got)
		}

		loseMost(w)
		if got := w.t.Recent(w.now); len(got) != 1 || got[name(5)].IsZero() {
			t.Errorf("%s: got %v", title, got)
		}
	}
}

// Otherwise all agents of a cluster would ask the same member.
func TestNextMemberAfterThisAgentIsAsked(t *testing.T) {
	t.Parallel()
	db := passing("db", 5432)
	nodes := []*view.Member{
		member(1, view.StatusFailed, db, passing("web", 80)),
		member(2, view.StatusAlive, db),
		member(3, view.StatusAlive),
		member(4, view.StatusAlive, db),
	}
	l := newLastHolds()
	l.local = name(3)
	if l.decide(0, nodes...); !slices.Equal(l.asked, nodes[3:]) {
		t.Errorf("got %+v", l.asked)
	}
}
