package reconcile_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/pool"
)

// At the first start, nothing is saved, and HAProxy has the servers that init has written.
func TestHostDiesDuringTheFirstSettle(t *testing.T) {
	t.Parallel()
	stranger := pool.Server{Name: "x", Addr: netip.MustParseAddr("192.0.2.20"), Port: 80}
	moved := pool.Server{Name: "c", Addr: stranger.Addr, Port: 80}
	for name, tt := range map[string]struct {
		also      []pool.Server // in the backend web
		continues bool          // before the end of settle
	}{
		"the list explains each server": {nil, true},
		"it lacks a server":             {[]pool.Server{stranger}, false},
		"a server has another address":  {[]pool.Server{moved}, false},
	} {
		withSite(t, func(s *site) {
			for _, m := range s.members()[:len(s.hosts)] {
				addr, _ := netip.AddrFromSlice(m.Addr.To4())
				for _, name := range []string{"db", "web", "shop@shop.example.com"} {
					published, _, _ := strings.Cut(name, "@")
					s.edge.add(name, pool.Server{Name: m.Name, Addr: addr, Port: sitePorts[published]})
				}
			}
			for _, srv := range tt.also {
				s.edge.add("web", srv)
			}

			begin := time.Now()
			s.connection = begin
			s.start()
			s.sleep(time.Second)
			s.losePower(1)
			s.sleep(2 * time.Minute)

			settle := s.options.Config.Source.Settle
			if first := s.edge.first("web", "").Sub(begin); (first < settle) != tt.continues {
				t.Errorf("%s: the first pass is after %v", name, first)
			}
			if bypass := s.edge.first("web", "bypassed[b]"); tt.continues && (bypass.IsZero() || bypass.Sub(begin) > 2*time.Second) {
				t.Errorf("%s: the history is %v", name, s.edge.history["web"])
			}
			if s.edge.first("db", "closed[192.0.2.2:5432]").IsZero() {
				t.Errorf("%s: the sessions stay open: %v", name, s.edge.history["db"])
			}
		})
	}
}
