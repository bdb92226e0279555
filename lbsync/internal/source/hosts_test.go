package source_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/source"
)

func TestHosts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lookups, changes atomic.Int32
		hosts := source.NewHosts([]string{"web"}, func(_ context.Context, _, host string) ([]netip.Addr, error) {
			if host != "a.invalid" {
				t.Errorf("needless lookup of %q", host)
			}
			if n := lookups.Add(1); n > 1 {
				return nil, &net.DNSError{IsNotFound: n > 2}
			}
			return []netip.Addr{netip.MustParseAddr("fd00::1"), netip.MustParseAddr("::ffff:10.0.0.1")}, nil
		})
		go hosts.Run(t.Context(), func() { changes.Add(1) })
		members := []api.Member{{Registered: []service.Instance{
			{Name: "Web", Address: "a.invalid"}, {Name: "web", Address: "b.invalid", Resolved: []string{"10.0.0.2"}},
			{Name: "web", Address: "10.0.0.3"}, {Name: "web"}, {Name: "db", Address: "c.invalid"},
		}}}
		// Not resolved yet; resolved; the resolver fails; the name is deleted.
		for i, want := range []string{"", "10.0.0.1 fd00::1", "10.0.0.1 fd00::1", ""} {
			if got := strings.Join(hosts.Complete(members)[0].Registered[0].Resolved, " "); got != want {
				t.Errorf("step %d: got %q, want %q", i, got, want)
			}
			time.Sleep(9 * time.Second)
		}
		if changes.Load() != 2 || members[0].Registered[0].Resolved != nil {
			t.Errorf("%d changes, want 2; the view is %+v", changes.Load(), members)
		}
	})
}
