package reconcile_test

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestStatusAndLogShowOnlyAnAppliedBypass(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		prepare func(*simulatedBalancer)
		want    bool
	}{
		"it is applied":           {func(*simulatedBalancer) {}, true},
		"the backend cannot":      {func(b *simulatedBalancer) { b.noBypass.Store(true) }, false},
		"the load balancer fails": {func(b *simulatedBalancer) { b.fail(errors.New("it hangs")) }, false},
	} {
		withSite(t, func(s *site) {
			s.start()
			tt.prepare(s.edge)
			s.set(1, func(h *host) { h.silent, h.suspected = true, true })
			s.sleep(time.Second)

			applied := !s.edge.first("web", "bypassed[b]").IsZero()
			inStatus := s.loop.Status().Services[1].Servers[1].Bypassed
			why, _ := s.loop.Why("web", "b")
			logged := strings.Contains(s.log.String(), "target=haproxy/edge service=web servers=b")
			if applied != tt.want || inStatus != tt.want || why.In == tt.want || logged != tt.want {
				t.Errorf("%s: applied %t, in the status %t, logged %t, and why is %+v", name, applied, inStatus, logged, why)
			}
		})
	}
}
