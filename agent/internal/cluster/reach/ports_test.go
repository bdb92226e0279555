package reach

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestPortsKeepTheirRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		p := Ports{Changed: func() {}, Dial: func(ctx context.Context, _, addr string) (net.Conn, error) {
			dials.Add(1)
			switch netip.MustParseAddrPort(addr).Port() {
			case 1:
				conn, _ := net.Pipe()
				return conn, nil
			case 2:
				return nil, errno.ConnRefused
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		defer p.Wait()
		results := map[trust.Port]int{}
		run := func(seconds int) int64 {
			for range seconds {
				clear(results)
				for port := range uint16(1000) {
					results[p.Result(netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), 1+port))]++
				}
				p.Probe(t.Context())
				time.Sleep(time.Second)
			}
			return dials.Swap(0)
		}
		if n := run(24); n > 24*perSecond || results[trust.Accepts] != 1 || results[trust.Refuses] != 1 || results[trust.Silent] != 998 {
			t.Errorf("%d connections in 24 s, with the results %v", n, results)
		}
		run(60)
		if n := run(50); n != 10 {
			t.Errorf("%d connections in 50 s, want 10 to the port that accepts", n)
		}
	})
}
