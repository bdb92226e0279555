package reconcile_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// randomHistory returns what the load balancers get for the services other than "other", while hosts
// fail and return. With churn, routes of that service come and go meanwhile.
func randomHistory(t *testing.T, seed uint64, churn bool) (lines []string) {
	t.Helper()
	withSite(t, func(s *site) {
		events, routes := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
		begin := time.Now()
		s.start()
		for range 300 {
			s.sleep(1009 * time.Millisecond) // events must not coincide with the timers of earlier ones
			if events.IntN(12) == 0 {
				event := events.IntN(8)
				s.set(events.IntN(len(s.hosts)), func(h *host) { changeHost(h, event) })
			}
			if churn && routes.IntN(5) == 0 {
				s.setRoutes(routes.IntN(len(s.hosts)), routes.Perm(4)[:routes.IntN(3)]...)
			}
		}

		s.stop()
		for _, b := range []*simulatedBalancer{s.edge, s.www} {
			for _, name := range []string{"db", "web", "www", "shop@shop.example.com"} {
				for _, c := range b.history[name] {
					lines = append(lines, fmt.Sprint(name, " after ", c.at.Sub(begin), ": ", c.state))
				}
			}
		}
	})
	return lines
}

func changeHost(h *host, event int) {
	switch {
	case h.suspected && event < 6:
		h.suspected, h.failed = false, true
	case h.suspected, h.failed && event < 3:
		*h = host{routes: h.routes}
	case h.failed:
		// It stays away.
	case event < 3:
		h.silent, h.suspected = true, true
	case event < 5:
		h.silent, h.failed = event == 3, true
	case event < 7:
		h.drains = !h.drains
	default:
		h.critical = !h.critical
	}
}

// Adding or removing an unrelated route changes no decision about another service, and none of its times.
func TestUnrelatedRoutesChangeNothing(t *testing.T) {
	t.Parallel()
	var all []string
	for seed := range uint64(4) {
		want, got := randomHistory(t, seed, false), randomHistory(t, seed, true)
		for n := range max(len(got), len(want)) {
			if n >= len(got) || n >= len(want) || got[n] != want[n] {
				t.Fatalf("seed %d: with routes, the history continues with\n%s\nbut without them with\n%s",
					seed, got[n:min(n+3, len(got))], want[n:min(n+3, len(want))])
			}
		}
		all = append(all, want...)
	}

	for _, text := range []string{"bypassed[a", "closed[192", "must stay", ":draining"} {
		if !strings.Contains(strings.Join(all, "\n"), text) {
			t.Errorf("no history has %q", text)
		}
	}
}

func TestSessionsToADeadHostAreClosedOnTime(t *testing.T) {
	t.Parallel()
	var undisturbed time.Duration
	for _, tt := range []struct {
		name    string
		disturb func(s *site, n int)
	}{
		{"undisturbed", func(*site, int) {}},
		{"new routes", func(s *site, n int) { s.setRoutes(1, n) }},
		{"reloads", func(s *site, _ int) {
			s.stop()
			s.start()
		}},
	} {
		withSite(t, func(s *site) {
			s.start()
			begin := time.Now()
			s.losePower(0)
			for n := range 7 {
				s.sleep(30 * time.Second)
				tt.disturb(s, n)
			}

			closed := s.edge.first("db", "closed[192.0.2.1:5432]").Sub(begin)
			undisturbed = cmp.Or(undisturbed, closed)
			if closed != undisturbed || closed < time.Minute || closed > 90*time.Second {
				t.Errorf("%s: closed after %v, and undisturbed after %v", tt.name, closed, undisturbed)
			}
		})
	}
}

// A route that is gone leaves nothing behind, and begins anew if it returns.
func TestDroppedClaimIsForgotten(t *testing.T) {
	t.Parallel()
	const claim = "other@example.com/1"
	withSite(t, func(s *site) {
		saved := func() bool {
			found, err := s.options.Store.Load(record.Service(claim), new(decide.Kept))
			return found && err == nil
		}
		s.start()
		s.setRoutes(0, 1)
		if !saved() || s.edge.servers(claim) != "a" {
			t.Fatalf("saved is %t, and the servers are %q", saved(), s.edge.servers(claim))
		}

		// The target misses the moment without the route.
		s.edge.fail(errors.New("it hangs"))
		s.setRoutes(0)
		if _, err := s.loop.Why(claim, "a"); saved() || err == nil {
			t.Errorf("saved is %t, and why returns %v", saved(), err)
		}

		s.setRoutes(1, 1)
		if why, _ := s.loop.Why(claim, "b"); s.edge.servers(claim) != "b" || why.State != pool.Probation {
			t.Errorf("the servers are %q, and b is %s before the target has it", s.edge.servers(claim), why.State)
		}
	})
}
