package promises

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/x/errno"
)

const (
	wanDelay = 40 * time.Millisecond   // in one direction
	wanLag   = 1200 * time.Millisecond // in addition, from a site to a gateway that lags
)

// wan connects gateways to the RPC of hosts in the other site. As with TCP, data waits during an outage.
type wan struct {
	mu      sync.Mutex
	state   wanState
	changed chan struct{}
}

type wanState struct {
	sockets [maxHosts]*simnet.Loopback // nil: no agent runs
	blocked [maxHosts]bool             // the host drops all packets from and to the other site
	lagging [maxHosts]bool
}

// wanAddr is on loopback, where the agent allows a link without TLS.
func wanAddr(h int) string {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 1, byte(h)}), 7373).String()
}

func (n *wan) set(state wanState) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.state = state; n.changed != nil {
		close(n.changed)
	}
	n.changed = make(chan struct{})
}

// await waits until packets pass between two hosts.
func (n *wan) await(ctx context.Context, a, b int) (wanState, error) {
	for {
		n.mu.Lock()
		state, changed := n.state, n.changed
		n.mu.Unlock()
		if !state.blocked[a] && !state.blocked[b] {
			return state, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return state, ctx.Err()
		}
	}
}

// dialer returns the network of a gateway. Its connections end with life.
func (n *wan) dialer(life context.Context, from int) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		to := int(netip.MustParseAddrPort(addr).Addr().As4()[3])
		time.Sleep(2 * wanDelay)
		state, err := n.await(ctx, from, to)
		if err == nil && state.sockets[to] == nil {
			err = errno.ConnRefused
		}
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		far, err := state.sockets[to].Dial(ctx, network, rpcAddr)
		if err != nil {
			return nil, err
		}
		client, near := net.Pipe()
		go n.carry(life, from, to, near, far)
		go n.carry(life, to, from, far, near)
		return client, nil
	}
}

func (n *wan) carry(life context.Context, from, to int, in, out net.Conn) {
	type segment struct {
		data []byte
		sent time.Time
	}
	segments := make(chan segment, 4096)
	go func() {
		defer close(segments)
		for buf := make([]byte, 16<<10); ; {
			k, err := in.Read(buf)
			if err != nil {
				return
			}
			segments <- segment{append([]byte(nil), buf[:k]...), time.Now()}
		}
	}()
	defer in.Close()
	defer out.Close()
	for s := range segments {
		state, err := n.await(life, from, to)
		if err != nil {
			return
		}
		delay := wanDelay
		if state.lagging[to] {
			delay += wanLag
		}
		time.Sleep(time.Until(s.sent.Add(delay)))
		if _, err := out.Write(s.data); err != nil {
			return
		}
	}
	_, _ = n.await(life, from, to) // a host without power closes nothing
}
