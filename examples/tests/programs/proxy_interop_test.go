package programs_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// proxy listens at the advertised address of an agent. It forwards TCP and UDP to the agent, but
// drops packets from selected senders. Packets from the agent do not pass through it.
type proxy struct {
	addr string

	mu     sync.Mutex
	to     netip.AddrPort // the agent; not valid until it is opened
	banned netip.AddrPort
	drops  atomic.Int64
}

// newProxy returns a proxy that forwards nothing yet. It closes at the end of the test.
func newProxy(t *testing.T) *proxy {
	t.Helper()
	addr := must(loopback.FreeAddr(harness.Loopback(9)))(t)
	l := must(net.Listen("tcp", addr))(t)
	in := must(net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(addr))))(t)
	p := &proxy{addr: addr}
	var wg sync.WaitGroup
	conns := map[net.Conn]bool{}
	t.Cleanup(func() {
		l.Close()
		in.Close()
		p.mu.Lock()
		for c := range conns {
			c.Close()
		}
		p.mu.Unlock()
		wg.Wait()
	})
	wg.Go(func() {
		buf := make([]byte, 65536)
		for {
			n, from, err := in.ReadFromUDPAddrPort(buf)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			p.mu.Lock()
			to, cut := p.to, p.banned.IsValid() && from == p.banned
			p.mu.Unlock()
			if cut {
				p.drops.Add(1)
			} else if err == nil && to.IsValid() {
				_, _ = in.WriteToUDPAddrPort(buf[:n], to) // packets may be lost
			}
		}
	})
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			p.mu.Lock()
			to := p.to
			p.mu.Unlock()
			d, err := net.Dial("tcp", to.String())
			if err != nil {
				c.Close()
				continue
			}
			p.mu.Lock()
			conns[c], conns[d] = true, true
			p.mu.Unlock()
			for _, way := range [][2]net.Conn{{c, d}, {d, c}} {
				wg.Go(func() {
					_, _ = io.Copy(way[1], way[0]) // either side may hang up
					way[1].Close()
				})
			}
		}
	})
	return p
}

// open starts to forward everything to the agent.
func (p *proxy) open(agent string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.to = netip.MustParseAddrPort(agent)
}

// cut drops all further packets of the sender.
func (p *proxy) cut(sender string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.banned = netip.MustParseAddrPort(sender)
}

// dropped returns how many packets were dropped.
func (p *proxy) dropped() int64 { return p.drops.Load() }
