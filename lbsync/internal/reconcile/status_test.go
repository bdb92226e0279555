package reconcile_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

func TestTargetIsNotInSyncUntilItHasAChange(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		event func(*site)
		want  reconcile.TargetState // during the pass
	}{
		"a server fails its check": {func(s *site) { s.set(1, func(h *host) { h.critical = true }) }, reconcile.Updating},
		"a bypass":                 {func(s *site) { s.set(1, func(h *host) { h.silent, h.suspected = true, true }) }, reconcile.Updating},
		"a route":                  {func(s *site) { s.setRoutes(1, 1) }, reconcile.Updating},
		"a resync":                 {func(s *site) { s.loop.Resync() }, reconcile.InSync},
	} {
		withSite(t, func(s *site) {
			s.start()
			s.edge.delay.Store(int64(time.Second))
			tt.event(s)
			s.sleep(500 * time.Millisecond)
			if got := s.loop.Status().Targets; got[0].State != tt.want || got[1].State != reconcile.InSync {
				t.Errorf("%s: during the pass, got %+v", name, got)
			}

			s.sleep(5 * time.Second)
			if got := s.loop.Status().Targets[0]; got.State != reconcile.InSync {
				t.Errorf("%s: afterwards, got %+v", name, got)
			}
		})
	}
}
