package reach

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/x/errno"
)

const (
	// perSecond limits the connections of one agent to service ports.
	perSecond = 50
	// interval is the time between two connections to one port.
	interval = 5 * time.Second
	// timeout lets the kernel repeat a lost SYN once, and report a refusal.
	timeout = max(1500*time.Millisecond, errno.RefusalWait)
	// maxFailures in a row end the probes of a port. If it accepted again, that could be a former primary
	// after a reboot, or another host. The old results of its checks say nothing about either.
	maxFailures = 2
)

// Ports connects to service ports, and sends nothing. Set the exported fields before the first call.
// Only one goroutine may call its methods.
type Ports struct {
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Changed is called when a port has another result. It must not block.
	Changed func()

	budget  *rate.Limiter
	running sync.WaitGroup

	mu    sync.Mutex
	ports map[netip.AddrPort]*port
}

type port struct {
	result   trust.Port
	tested   time.Time // when the last connection began
	failures int       // in a row
	needed   bool      // its result was read since the last call of Probe
}

// Result returns the last result for an address, and includes it in the next call of Probe.
func (p *Ports) Result(addr netip.AddrPort) trust.Port {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ports == nil {
		p.ports = map[netip.AddrPort]*port{}
	}
	if p.ports[addr] == nil {
		p.ports[addr] = &port{}
	}
	p.ports[addr].needed = true
	return p.ports[addr].result
}

// Probe begins the connections that are due, those to new ports first. It forgets the ports whose
// result has not been read since its last call.
func (p *Ports) Probe(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	var due []netip.AddrPort
	for addr, target := range p.ports {
		switch {
		case !target.needed:
			delete(p.ports, addr)
		case now.Sub(target.tested) >= interval && target.failures < maxFailures:
			due = append(due, addr)
		}
		target.needed = false
	}

	// The rate limit may not cover all, so begin with the ports that have waited longest.
	slices.SortFunc(due, func(a, b netip.AddrPort) int { return p.ports[a].tested.Compare(p.ports[b].tested) })
	if p.budget == nil {
		p.budget = rate.NewLimiter(perSecond, perSecond)
	}
	for _, addr := range due {
		if !p.budget.AllowN(now, 1) {
			return
		}
		target := p.ports[addr]
		target.tested = now
		p.running.Go(func() { p.record(target, p.connect(ctx, addr)) })
	}
}

func (p *Ports) connect(ctx context.Context, addr netip.AddrPort) trust.Port {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := p.Dial(ctx, "tcp", addr.String())
	switch {
	case err == nil:
		_ = conn.Close()
		return trust.Accepts
	case errors.Is(err, errno.ConnRefused):
		return trust.Refuses
	}
	return trust.Silent
}

func (p *Ports) record(target *port, result trust.Port) {
	p.mu.Lock()
	defer p.mu.Unlock()
	target.failures++
	if result == trust.Accepts {
		target.failures = 0
	}
	if result != target.result {
		target.result = result
		p.Changed()
	}
}

// Wait returns when all connections have ended.
func (p *Ports) Wait() { p.running.Wait() }
