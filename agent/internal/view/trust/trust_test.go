package trust_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

const quiet = 5 * time.Second

// world is a Tracker with members and virtual time. Member 0 is the local agent.
type world struct {
	t       *trust.Tracker
	now     time.Time
	members []*view.Member
}

func name(i int) string { return fmt.Sprintf("m%03d", i) }

func addr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 7946)
}

func member(i int, s view.Status, instances ...service.Instance) *view.Member {
	return &view.Member{Name: name(i), Addr: addr(i).Addr(), Port: 7946, Status: s, Registered: instances}
}

// passing returns an instance that serves. Its ID is the name of its service.
func passing(name string, port uint16) service.Instance {
	return service.Instance{ID: name, Name: name, Port: port, Weight: 1, Status: service.Passing}
}

// newWorld returns a world with n live members.
func newWorld(n int) *world {
	w := &world{
		t:   trust.New(trust.Config{Quiet: quiet, Damping: trust.DefaultDamping()}, name(0)),
		now: time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC),
	}
	for i := range n {
		w.members = append(w.members, member(i, view.StatusAlive))
	}
	w.t.Members(w.now, w.members)
	return w
}

// set changes the status of the members from to to, inclusive.
func (w *world) set(from, to int, s view.Status) {
	next := append([]*view.Member(nil), w.members...)
	for i := from; i <= to; i++ {
		m := *next[i]
		m.Status = s
		next[i] = &m
	}
	w.members = next
	w.t.Members(w.now, next)
}

// offer gives a member instances.
func (w *world) offer(i int, instances ...service.Instance) {
	w.members = slices.Clone(w.members)
	w.members[i] = member(i, w.members[i].Status, instances...)
	w.t.Members(w.now, w.members)
}

// list adds members at the end of the list.
func (w *world) list(members ...*view.Member) {
	w.members = slices.Concat(w.members, members)
	w.t.Members(w.now, w.members)
}

// unlist removes a member from the list. The later members move up.
func (w *world) unlist(i int) {
	w.members = slices.Delete(slices.Clone(w.members), i, i+1)
	w.t.Members(w.now, w.members)
}

// restart replaces the Tracker.
func (w *world) restart(cfg trust.Config) {
	w.t = trust.New(cfg, name(0))
	w.t.Members(w.now, w.members)
}

// hold returns the fields of a member's mark that decide about its traffic.
func (w *world) hold(i int) view.Mark {
	m := w.assess().Marks.Of(name(i))
	return view.Mark{Held: m.Held, Until: m.Until, Down: m.Down, Reached: m.Reached}
}

// pass advances the time with ticks. If talk is true, other members are heard.
func (w *world) pass(d time.Duration, talk bool) view.Assessment {
	const step = 500 * time.Millisecond
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(step)
		w.t.Tick(w.now)
		if talk {
			w.t.Contact(w.now, "")
		}
		w.t.Assess(w.now, true)
	}
	return w.assess()
}

func (w *world) assess() view.Assessment { return w.t.Assess(w.now, true) }

func TestVisibleShare(t *testing.T) {
	t.Parallel()
	w := newWorld(8)
	share := func(what string, want float64) {
		t.Helper()
		if got := w.assess().Confidence.VisibleShare; got != want {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	share("all", 1)
	w.set(1, 2, view.StatusFailed)
	share("two failed", 0.75)
	w.set(3, 4, view.StatusLeft)
	share("two left", 4.0/6)
	w.set(1, 1, view.StatusAlive)
	share("one is back", 5.0/6)
	w.members = append(w.members[:2:2], w.members[3:]...) // the other failed member was reaped
	w.t.Members(w.now, w.members)
	share("reaped", 5.0/6)
	w.pass(trust.Memory+time.Second, true)
	share("ten minutes later", 1)
}

func TestMarks(t *testing.T) {
	t.Parallel()
	w := newWorld(6)
	at := w.now
	w.set(1, 2, view.StatusFailed)
	w.t.Refused(w.now, addr(2))
	w.set(3, 3, view.StatusLeaving)
	w.set(4, 4, view.StatusLeft)
	w.set(1, 1, view.StatusLeft)
	got := w.assess().Marks
	want := view.NewMarks(map[string]view.Mark{
		name(1): {Since: at, Reason: "it had failed, and was removed with force-leave"},
		name(2): {Since: at, Reason: "its host refuses connections, so only the agent is gone"},
		name(3): {Since: at, Reason: "it announced its leave"},
		name(4): {Since: at, Reason: "it announced its leave"},
	})
	if !got.Equal(want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	w.set(1, 4, view.StatusAlive)
	if got := w.assess().Marks; got.Len() != 0 {
		t.Errorf("all are alive: got %+v", got)
	}
}

// TestProperties checks invariants after random changes.
func TestProperties(t *testing.T) {
	t.Parallel()
	statuses := []view.Status{view.StatusAlive, view.StatusAlive, view.StatusFailed, view.StatusLeaving, view.StatusLeft}
	for seed := range uint64(300) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		size := 1 + rnd.IntN(8)
		w := newWorld(size)
		for range 200 {
			if i := 1 + rnd.IntN(size); i < size {
				switch rnd.IntN(4) {
				case 0, 1:
					w.set(i, i, statuses[rnd.IntN(len(statuses))])
				case 2:
					w.t.Refused(w.now, addr(i))
				case 3:
					w.t.Contact(w.now, name(i))
				}
			}
			v := w.pass(time.Duration(rnd.IntN(20))*time.Second, rnd.IntN(2) == 0)
			c := v.Confidence
			if c.Isolated != (c.Evidence != "") {
				t.Fatalf("seed %d: isolated %t without evidence, or the reverse: %q", seed, c.Isolated, c.Evidence)
			}
			if size < 3 && c.Isolated {
				t.Fatalf("seed %d: isolated with %d members: %s", seed, size, c.Evidence)
			}
			if c.VisibleShare <= 0 || c.VisibleShare > 1 {
				t.Fatalf("seed %d: share of %v", seed, c.VisibleShare)
			}
			if again := w.assess(); !reflect.DeepEqual(v, again) {
				t.Fatalf("seed %d: another verdict at the same time:\n%+v\n%+v", seed, v, again)
			}
			for _, m := range w.members[1:] {
				mark := v.Marks.Of(m.Name)
				if ok := mark != (view.Mark{}); ok != (m.Status != view.StatusAlive || mark.Suppressed) {
					t.Fatalf("seed %d: %s is %v and has mark %+v", seed, m.Name, m.Status, mark)
				}
				if mark.Suppressed && (m.Status != view.StatusAlive || !mark.Until.After(w.now) || mark.Until.Sub(w.now) > 10*time.Minute) {
					t.Fatalf("seed %d: %v until %v, now %v", seed, m.Status, mark.Until, w.now)
				}
			}
		}
		// When all members have been alive for a while, no earlier failure has an effect.
		if size > 1 {
			w.set(1, size-1, view.StatusAlive)
		}
		for i := range size {
			w.t.Contact(w.now, name(i))
		}
		w.pass(trust.Memory+quiet+time.Second, true)
		v := w.assess()
		if v.Confidence.Isolated || v.Confidence.VisibleShare != 1 || v.Marks.Len() > 0 {
			t.Fatalf("seed %d: not healed: %+v", seed, v)
		}
	}
}

// The result makes the agent poll its members.
func TestMembersReportsOnlyNewFailures(t *testing.T) {
	t.Parallel()
	const alive, failed = view.StatusAlive, view.StatusFailed
	for _, tt := range []struct {
		was, is view.Status
		want    bool
	}{
		{alive, failed, true},
		{view.StatusLeaving, failed, true},
		{alive, view.StatusLeft, false},
		{failed, failed, false},
		{failed, alive, false},
	} {
		w := newWorld(1)
		w.t.Members(w.now, []*view.Member{member(0, alive), member(1, tt.was), member(2, failed)})
		got := w.t.Members(w.now, []*view.Member{member(0, failed), member(1, tt.is), member(2, failed)})
		if got != tt.want {
			t.Errorf("from %v to %v: got %t", tt.was, tt.is, got)
		}
	}
}

func TestMarkHasTheTimeAtWhichAFailureWasFirstSeen(t *testing.T) {
	t.Parallel()
	w := newWorld(4)
	since := w.now
	w.list(member(4, view.StatusFailed))
	w.pass(time.Second, true)
	w.offer(4, passing("db", 5432))
	if got := w.assess().Marks.Of(name(4)); !got.Since.Equal(since) {
		t.Errorf("got %+v, want a mark since %v", got, since)
	}
}

func TestDisownedMembersAreNotLost(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(6)
	w.set(2, 5, view.StatusFailed)
	w.assess()
	for i := range 7 { // also this agent, a live member and an unknown one
		w.t.Disown(name(i))
	}
	a := w.pass(2*quiet, true)
	if a.Confidence.Isolated || a.Confidence.VisibleShare != 1 || a.Marks.Len() > 0 {
		t.Errorf("got %+v, and %d marks", a.Confidence, a.Marks.Len())
	}
}

func TestLiveMemberCannotBeDisowned(t *testing.T) {
	t.Parallel()
	w := newWorld(5)
	for range 3 {
		w.flap()
	}
	w.t.Disown(name(1))
	if !w.assess().Marks.Of(name(1)).Suppressed {
		t.Error("the member has lost its penalty")
	}
}

func TestMemberIsForgottenWhenNothingOfItCounts(t *testing.T) {
	t.Parallel()
	w := newWorld(5)
	w.flap()
	w.refuse(4, 4)
	w.set(4, 4, view.StatusFailed)
	w.unlist(4)
	w.t.Restore(
		w.now,
		[]trust.Known{{Name: name(9), Lost: w.now, Until: w.now.Add(time.Hour), Settled: true}},
	)

	for _, step := range []struct {
		after time.Duration
		want  int
	}{
		{5 * time.Minute, 3},
		{10 * time.Minute, 1}, // the penalty and the loss are over
		{time.Hour, 0},
	} {
		for range step.after / time.Minute {
			w.now = w.now.Add(time.Minute)
			w.pass(time.Second, true)
		}
		if got := w.t.Peers(); got != step.want {
			t.Errorf("%v later: got %d, want %d", step.after, got, step.want)
		}
	}
}

func TestLostMemberCountsOnceInTheVisibleShare(t *testing.T) {
	t.Parallel()
	w := newWorld(4)
	w.set(3, 3, view.StatusFailed)
	w.t.Restore(w.now, []trust.Known{{Name: name(3), Lost: w.now, Until: w.now.Add(time.Hour)}})
	if got := w.assess().Confidence.VisibleShare; got != 0.75 {
		t.Errorf("failed and restored: got %v", got)
	}

	w.pass(time.Second, true)
	w.set(2, 2, view.StatusFailed)
	w.set(3, 3, view.StatusLeaving)
	if got := w.assess().Confidence.VisibleShare; got != 0.75 {
		t.Errorf("leaving, after another has failed: got %v", got)
	}
}
