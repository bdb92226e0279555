package reach

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/x/errno"
)

const (
	// hostInterval is the time between two connections to one host. A refusal costs it one packet.
	hostInterval = 2 * time.Second
	// hostFailures in a row make a host silent for good. The probes can last for a day, so a single one
	// would fail by chance. With more, a host could be replaced unnoticed.
	hostFailures = 3
)

// Hosts connects to the gossip ports of failed members, to find out whether their hosts still run. Set
// the exported fields before the first call. Only one goroutine may call its methods.
type Hosts struct {
	Connect func(addr netip.AddrPort, timeout time.Duration) error
	// Changed is called when a host has another result. It must not block.
	Changed func()

	running sync.WaitGroup
	hosts   map[netip.AddrPort]*host
}

type host struct {
	result atomic.Int64       // a trust.Port
	needed bool               // its result was read since the last call of Probe
	stop   context.CancelFunc // nil until its probes begin
}

// Result returns the last result for an address, and includes it in the next call of Probe.
func (h *Hosts) Result(addr netip.AddrPort) trust.Port {
	if h.hosts == nil {
		h.hosts = map[netip.AddrPort]*host{}
	}
	if h.hosts[addr] == nil {
		h.hosts[addr] = &host{}
	}
	h.hosts[addr].needed = true
	return trust.Port(h.hosts[addr].result.Load())
}

// Probe begins to probe new hosts. It forgets those whose result has not been read since its last call.
func (h *Hosts) Probe(ctx context.Context) {
	for addr, target := range h.hosts {
		switch {
		case !target.needed:
			target.stop()
			delete(h.hosts, addr)
		case target.stop == nil:
			probing, stop := context.WithCancel(ctx)
			target.stop = stop
			h.running.Go(func() { h.follow(probing, addr, target) })
		}
		target.needed = false
	}
}

// follow connects to the gossip port of a host again and again, and records the results. A refusal
// also shows that the host runs. It ends with ctx, or after hostFailures attempts in a row without
// any answer.
func (h *Hosts) follow(ctx context.Context, addr netip.AddrPort, target *host) {
	failures := 0
	for {
		began := time.Now()
		err := h.Connect(addr, timeout)
		switch {
		case err == nil:
			failures = 0
			h.record(target, trust.Accepts)
		case errors.Is(err, errno.ConnRefused):
			failures = 0
			h.record(target, trust.Refuses)
		default:
			failures++
		}

		if failures == hostFailures {
			h.record(target, trust.Silent)
			return
		}
		if err := life.Sleep(ctx, hostInterval-time.Since(began)); err != nil {
			return
		}
	}
}

func (h *Hosts) record(target *host, result trust.Port) {
	previous := target.result.Swap(int64(result))
	if previous != int64(result) {
		h.Changed()
	}
}

// Wait returns when all probes have ended. End the context of Probe first.
func (h *Hosts) Wait() { h.running.Wait() }
