package dnsbridge

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

// TestADayOfChurn: for a day, members with valid and invalid tags join, fail, leave and are reaped.
// Sometimes the agent appears isolated. At the end, the bridge has no data about members that are
// gone.
func TestADayOfChurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		rnd := rand.New(rand.NewPCG(7, 8))
		w := newWorld(t)
		first := slices.Clone(w.members)
		next := 0
		for start := time.Now(); time.Since(start) < 24*time.Hour; time.Sleep(time.Duration(1+rnd.IntN(20)) * time.Second) {
			w.members = slices.Clone(w.members)
			i := rnd.IntN(len(w.members))
			m := *w.members[i]
			switch {
			case len(w.members) < 40:
				name := fmt.Sprintf("pod%06d", next)
				if next%20 == 1 {
					name = fmt.Sprintf("POD%06d", next-1)
				}
				bad := ""
				if next%9 == 0 {
					bad = "svc:bad=" + name
				}
				next++
				w.members = append(w.members, member(name, fmt.Sprintf("10.%d.%d.%d", 1+next>>16, next>>8&255, next&255), view.StatusAlive,
					"svc:web=80", fmt.Sprintf("svc:s%d=81", next%7), "id="+name, bad))
				slices.SortFunc(w.members, func(a, b *view.Member) int { return strings.Compare(a.Name, b.Name) })
			case m.Status == view.StatusAlive:
				m.Status = []view.Status{view.StatusFailed, view.StatusLeaving, view.StatusLeft}[rnd.IntN(3)]
				w.members[i] = &m
			case m.Status == view.StatusFailed && rnd.IntN(2) == 0:
				m.Status = view.StatusAlive
				w.members[i] = &m
			default:
				w.members = slices.Delete(w.members, i, i+1) // reaped
			}
			if rnd.IntN(50) == 0 {
				w.verdict.Confidence = view.Confidence{Confidence: api.Confidence{Isolated: !w.verdict.Confidence.Isolated, VisibleShare: 1}}
				w.suppress([]string{"", "a", "ab"}[rnd.IntN(3)])
			}
			w.apply()
			if f := &w.bridge.follower; len(f.badTags) > 50 {
				t.Fatalf("remembers too much: %d mistakes", len(f.badTags))
			}
		}
		w.members, w.verdict = first, view.Assessment{}
		w.apply()
		time.Sleep(2 * trust.Burst)
		w.apply()
		w.check("at last", "abcde", "e", "abcde")
		f := &w.bridge.follower
		w.isolated(true) // shows each loss that is remembered
		if snap := w.store.Load(); snap.Confidence.Lapsed || snap.Marks.Held()+len(f.badTags)+len(f.problems) != 0 {
			t.Errorf("left behind after %d members: lost %t, %d held, %d mistakes, %d problems", next,
				snap.Confidence.Lapsed, snap.Marks.Held(), len(f.badTags), len(f.problems))
		}
		if z := w.bridge.zone.Load(); z.Members() != 5 || len(z.Problems()) != 0 {
			t.Errorf("the zone has %d members and problems %v", z.Members(), z.Problems())
		}
	})
}

// TestUnusedZone: changes wait while no client asks, but no answer is older for it.
func TestUnusedZone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := view.NewStore("a")
		b := newBridge(t, store, nil)
		_, newer := store.Watch()
		b.wg.Go(func() { b.follow(sites.Changes{Local: newer}) })
		var members []*view.Member
		add := func() (inZone int) {
			members = append(slices.Clip(members), member(fmt.Sprint("m", len(members)), "10.0.0.1", view.StatusAlive))
			store.Publish(members)
			time.Sleep(time.Millisecond)
			return b.zone.Load().Members()
		}
		time.Sleep(2 * unusedTime)
		if add(); add() != 0 {
			t.Error("a zone without queries was updated at once")
		}
		if time.Sleep(unusedDelay); add() != 2 {
			t.Error("a zone without queries was not updated after the delay")
		}
		if got := b.source().Members(); got != 3 {
			t.Errorf("a query finds %d members, want 3", got)
		}
		if synctest.Wait(); add() != 4 {
			t.Error("after a query, the zone was not updated at once")
		}
	})
}
