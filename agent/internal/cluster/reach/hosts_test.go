package reach

import (
	"context"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestRefusingHostIsNotSilent(t *testing.T) {
	t.Parallel()
	refusalTakes := 50 * time.Millisecond
	if runtime.GOOS == "windows" {
		refusalTakes += 2 * time.Second
	}
	connect := func(_ netip.AddrPort, limit time.Duration) error {
		time.Sleep(min(limit, refusalTakes))
		if limit < refusalTakes {
			return os.ErrDeadlineExceeded
		}
		return errno.ConnRefused
	}

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		hosts := Hosts{Connect: connect, Changed: func() {}}
		addr := netip.MustParseAddrPort("192.0.2.1:7946")
		hosts.Result(addr)
		hosts.Probe(ctx)
		hosts.Wait()

		if got := hosts.Result(addr); got != trust.Refuses {
			t.Errorf("the result is %v, want %v", got, trust.Refuses)
		}
	})
}
