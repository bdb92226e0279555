package dnsbridge

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/dnsserver/zone"
)

// world is a bridge with members and an assessment that the test sets, in virtual time.
type world struct {
	t       *testing.T
	store   *view.Store
	bridge  *Bridge
	members []*view.Member
	verdict view.Assessment
	hold    trust.Hold
	again   time.Time
}

func (w *world) Assess(members []*view.Member) (a view.Assessment) {
	a, w.again = w.hold.Apply(time.Now(), members, w.verdict)
	return a
}

// newWorld returns a world with the members a to e. All of them offer the service web, and e also
// solo.
func newWorld(t *testing.T) *world {
	w := &world{t: t, store: view.NewStore("a"), hold: trust.Hold{Limit: 5 * time.Minute}}
	w.store.SetAssessor(w)
	w.bridge = newBridge(t, w.store, func(c *Config) { c.StaleLimit = 5 * time.Minute })
	for i, name := range []string{"a", "b", "c", "d", "e"} {
		m := member(name, fmt.Sprintf("10.0.0.%d", i+1), view.StatusAlive, "svc:web=80")
		if name == "e" {
			m.Tags["svc:solo"] = "81"
		}
		w.members = append(w.members, m)
	}
	w.apply()
	return w
}

func (w *world) apply() { w.bridge.apply(w.store.Publish(w.members), nil) }

// set changes the status of members. names has one letter for each.
func (w *world) set(names string, s view.Status) {
	w.members = append([]*view.Member(nil), w.members...)
	for _, c := range names {
		i := int(c - 'a')
		m := *w.members[i]
		m.Status = s
		w.members[i] = &m
	}
	w.apply()
}

func (w *world) isolated(yes bool) {
	w.verdict.Confidence = view.Confidence{Confidence: api.Confidence{Isolated: yes, VisibleShare: 1}}
	w.apply()
}

func (w *world) suppress(names string) {
	marks := map[string]view.Mark{}
	for _, c := range names {
		marks[string(c)] = view.Mark{Suppressed: true}
	}
	w.verdict.Marks = view.NewMarks(marks)
	w.apply()
}

// check compares the answers for the services web and solo, and for the name of each node. A letter
// is the address of a node, "?" marks a stale answer, "-" means no records, "x" NXDOMAIN, and "!"
// SERVFAIL.
func (w *world) check(what, web, solo, nodes string) {
	w.t.Helper()
	ask := func(name string) string {
		wire, err := zone.ParseName(name)
		if err != nil {
			w.t.Fatal(err)
		}
		r := w.bridge.zone.Load().Lookup(wire, zone.TypeA)
		if r.Outcome != zone.Success {
			return r.Outcome.String()
		}
		var b strings.Builder
		for _, a := range r.Answer.Addrs {
			b.WriteByte('a' + a.As4()[3] - 1)
		}
		if r.Answer.Stale {
			b.WriteByte('?')
		}
		return b.String()
	}
	var there string
	for _, n := range []string{"a", "b", "c", "d", "e"} {
		got := ask(n + ".node.gossip")
		if sign, ok := map[string]string{"nodata": "-", "unsure": "!", "nxdomain": "x"}[got]; ok {
			got = sign
		}
		there += got
	}
	if g1, g2 := ask("web.service.gossip"), ask("solo.service.gossip"); g1 != web || g2 != solo || there != nodes {
		w.t.Errorf("%s: got web %s, solo %s, nodes %s; want %s, %s, %s", what, g1, g2, there, web, solo, nodes)
	}
}

func TestStaleAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.set("e", view.StatusFailed)
		w.check("a failed member disappears at once", "abcd", "nodata", "abcd-")
		time.Sleep(2 * time.Minute)
		w.set("d", view.StatusFailed)
		time.Sleep(30 * time.Second)
		w.isolated(true)
		w.check("a member that failed just before the isolation is held, but not one that failed long before", "abcd?", "unsure", "abcd?!")
		w.set("b", view.StatusFailed)
		w.set("c", view.StatusLeft)
		w.check("failed members are held, but not members that left", "abd?", "unsure", "ab?!d?!")
		time.Sleep(time.Until(w.again) - 1)
		w.apply()
		w.check("until the limit", "abd?", "unsure", "ab?!d?!")
		time.Sleep(time.Nanosecond)
		w.apply()
		if !w.again.IsZero() {
			t.Errorf("no member is held, but the next call is due in %v", time.Until(w.again))
		}
		w.check("after the limit", "a", "unsure", "a!!!!")
		time.Sleep(time.Hour)
		w.apply()
		w.check("an hour later", "a", "unsure", "a!!!!")
		w.set("bcde", view.StatusAlive)
		w.check("they are back", "abcde", "e", "abcde")
	})
}

// TestNoCopyWithMissingMembers: a secondary answers NXDOMAIN for names that are missing in its
// copy. So it gets no zone in which members that may be alive are missing.
func TestNoCopyWithMissingMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		check := func(what string, want bool) {
			t.Helper()
			if got := w.bridge.zoneForSecondaries() != nil; got != want {
				t.Errorf("%s: a zone for secondaries: %t", what, got)
			}
		}
		check("not isolated", true)
		w.set("e", view.StatusFailed)
		check("a failure", true)
		time.Sleep(2 * time.Minute)
		w.isolated(true)
		check("isolated, and no member failed recently", true)
		w.set("bc", view.StatusFailed)
		check("failed members are held", true)
		time.Sleep(time.Until(w.again))
		w.apply()
		check("failed members are no longer held", false)
		w.set("bc", view.StatusAlive)
		check("they are back", true)
		w.set("bc", view.StatusFailed)
		time.Sleep(time.Until(w.again))
		w.apply()
		check("lost again", false)
		w.isolated(false)
		check("no longer isolated: the members have failed", true)
	})
}

func TestStaleAnswersEndWithTheIsolation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.isolated(true)
		w.set("bcde", view.StatusFailed)
		w.check("isolated", "abcde?", "e?", "ab?c?d?e?")
		w.set("bc", view.StatusAlive)
		w.check("two are back", "abcde?", "e?", "abcd?e?")
		w.isolated(false)
		w.check("no longer isolated", "abc", "nodata", "abc--")
		if w.bridge.Stats()["stale"] != "0" {
			t.Errorf("stats: %v", w.bridge.Stats())
		}
	})
}

func TestNoStaleAnswersWithoutALimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.hold.Limit = 0
		w.isolated(true)
		w.set("bcde", view.StatusFailed)
		w.check("isolated", "a", "unsure", "a!!!!")
	})
}

func TestSuppressedMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.suppress("be")
		w.check("suppressed members are not listed, except the only one of a service", "acd", "e", "abcde")
		w.set("acd", view.StatusFailed)
		w.check("only suppressed members are alive", "be", "e", "-b--e")
		w.set("a", view.StatusAlive)
		w.check("one of three is steady", "abe", "e", "ab--e")
		w.suppress("b")
		w.check("e is no longer suppressed", "ae", "e", "ab--e")
		w.suppress("")
		w.check("nor is b", "abe", "e", "ab--e")
	})
}

// TestRandomChanges: after any changes, answers follow the rules, and no old data is left at the
// end.
func TestRandomChanges(t *testing.T) {
	t.Parallel()
	for seed := range uint64(50) {
		synctest.Test(t, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 3))
			w := newWorld(t)
			letter := func() string { return string(rune('a' + rnd.IntN(5))) }
			for range 100 {
				switch rnd.IntN(5) {
				case 0, 1:
					w.set(letter(), []view.Status{view.StatusAlive, view.StatusFailed, view.StatusLeft, view.StatusLeaving}[rnd.IntN(4)])
				case 2:
					w.isolated(rnd.IntN(2) == 0)
				case 3:
					w.suppress(letter() + letter())
				}
				time.Sleep(time.Duration(rnd.IntN(90)) * time.Second)
				w.apply()
				wire, _ := zone.ParseName("web.service.gossip")
				r := w.bridge.zone.Load().Lookup(wire, zone.TypeA)
				shown := map[byte]bool{}
				if r.Answer != nil {
					for _, a := range r.Answer.Addrs {
						shown['a'+a.As4()[3]-1] = true
					}
				}
				alive := 0
				for _, m := range w.members {
					name := m.Name[0]
					switch {
					case m.Status == view.StatusAlive:
						alive++
						if !shown[name] && !w.verdict.Marks.Of(m.Name).Suppressed {
							t.Fatalf("seed %d: %s is alive and not shown", seed, m.Name)
						}
					case shown[name] && (m.Status != view.StatusFailed || !w.verdict.Confidence.Isolated || !r.Answer.Stale):
						t.Fatalf("seed %d: %s is %v and shown, stale %t", seed, m.Name, m.Status, r.Answer.Stale)
					}
				}
				if alive > 0 && len(shown) == 0 {
					t.Fatalf("seed %d: %d are alive and none is shown", seed, alive)
				}
			}
			w.isolated(false)
			w.suppress("")
			w.set("abcde", view.StatusAlive)
			time.Sleep(2 * trust.Burst)
			w.apply()
			w.check(fmt.Sprintf("seed %d, at last", seed), "abcde", "e", "abcde")
			w.isolated(true)
			if snap := w.store.Load(); snap.Marks.Held() != 0 || snap.Confidence.Lapsed {
				t.Errorf("seed %d: left behind: %+v", seed, snap)
			}
		})
	}
}
