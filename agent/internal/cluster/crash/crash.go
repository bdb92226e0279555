// Package crash detects members whose agent has ended while the host still runs. Such a host
// refuses connections to the gossip port. Unlike silence, this is evidence, so there is no need to
// wait for the end of memberlist's suspicion. Silent members are left to memberlist, unless most
// are silent (sweep.go).
//
// Each refused connection to a live member starts a check. The member is marked as failed if
//
//   - it accepts no connection during the grace period, in which its agent may restart;
//   - it answers no ping, because a firewall may reject only TCP;
//   - it refuses the connections of other members too, because a firewall may reject only this agent.
//
// A probe finds the refusal only after 0.7 s at the median. With the grace period, detection would
// take 2 s. So each agent also keeps an idle connection to one member (watch.go). The kernel closes
// it as soon as that agent ends.
package crash

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/errno"
)

const (
	// Asked is the number of members that are asked to connect. Each of them learns that the network
	// is not at fault, which package trust needs to know.
	Asked = 8
	// Confirmations is how many of them must be refused. In smaller clusters, all other members must.
	Confirmations = 2
	// dialPause is the time between two connection attempts in the grace period.
	dialPause = 100 * time.Millisecond
	// maxChecks limits the concurrent checks. memberlist detects further failures.
	maxChecks = 64
)

// Network is the gossip layer; see package gossip.
type Network interface {
	Connect(addr netip.AddrPort, timeout time.Duration) error
	Watch(ctx context.Context, addr netip.AddrPort) (closed bool)
	Ping(name string, addr netip.AddrPort) bool
	ProbeTimeout() time.Duration
	Slowdown() int
	Incarnation(name string) (uint32, bool)
	MarkFailed(name string, incarnation uint32, reason string)
}

// Refusals carries the addresses that refused a connection to a Detector.
type Refusals chan netip.AddrPort

// NewRefusals returns an empty queue.
func NewRefusals() Refusals { return make(Refusals, maxChecks) }

// Dialed records the result of a connection attempt. It never blocks.
func (r Refusals) Dialed(to netip.AddrPort, err error) {
	if outcomeOf(err) == refused {
		select {
		case r <- to:
		default:
		}
	}
}

// outcome is the result of a connection attempt. It is also the answer to a request.
type outcome byte

const (
	unknown outcome = iota
	refused
	accepted
)

func outcomeOf(err error) outcome {
	switch {
	case err == nil:
		return accepted
	case errors.Is(err, errno.ConnRefused):
		return refused
	}
	return unknown
}

// Detector checks members that refuse connections. Set all fields before the first call.
//
// Its tests are in cluster/crash_test.go.
type Detector struct {
	View     *view.Store
	Network  Network
	Refusals Refusals
	Peers    *peer.Peer
	// Kind is the kind of requests for which Answer is the handler.
	Kind uint8
	// Dialed receives the results of the connection attempts of checks, including those for other
	// members. They must not reach Refusals, where each would start another check.
	Dialed func(to netip.AddrPort, err error)
	// Closed is called when the host of the watched member closes the idle connection.
	Closed func()
	// Grace is how long a member may refuse connections. With 0, Run does nothing.
	Grace time.Duration
}

// Run detects crashes until ctx ends, and then waits for its goroutines. It starts a check for each
// refused connection, but only one at a time for an address.
func (d *Detector) Run(ctx context.Context) {
	if d.Grace == 0 {
		return
	}

	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { d.watchNext(ctx) })

	checking := map[netip.AddrPort]bool{}
	done := make(chan netip.AddrPort, maxChecks)
	for {
		select {
		case addr := <-d.Refusals:
			if checking[addr] || len(checking) == maxChecks {
				continue
			}
			checking[addr] = true
			running.Go(func() {
				d.check(ctx, addr)
				done <- addr
			})
		case addr := <-done:
			delete(checking, addr)
		case <-ctx.Done():
			return
		}
	}
}

// check marks the live member at an address as failed if it accepts no connection during the grace
// period, answers no ping, and refuses other members too.
func (d *Detector) check(ctx context.Context, addr netip.AddrPort) {
	snap := d.View.Load()
	i := slices.IndexFunc(snap.Members, func(m *view.Member) bool {
		return m.Status == view.StatusAlive && m.AddrPort() == addr && m.Name != snap.Local
	})
	if i < 0 {
		return
	}
	m := snap.Members[i]

	// If the member refutes a suspicion in the meantime, it has a newer incarnation, and stays alive.
	incarnation, ok := d.Network.Incarnation(m.Name)
	if !ok {
		return
	}

	// The confirmation takes up to one probe timeout, so it begins that long before the grace ends.
	end := time.Now().Add(d.Grace)
	if !d.downUntil(ctx, m, end.Add(-d.Network.ProbeTimeout())) {
		return
	}
	confirmed, ok := d.confirm(ctx, m)
	if !ok {
		return
	}
	if !d.downUntil(ctx, m, end) {
		return
	}
	if d.connect(m) != refused { // silence is no evidence of a crash
		return
	}

	reason := fmt.Sprintf("the agent is not running: its host refused connections for %v", d.Grace)
	if len(confirmed) > 0 {
		reason += "; confirmed by " + strings.Join(confirmed, ", ")
	}
	d.Network.MarkFailed(m.Name, incarnation, reason)
}

// downUntil reports whether a member accepts no connection until the given time. It returns false
// as soon as the member has changed, for example because another agent has marked it as failed.
func (d *Detector) downUntil(ctx context.Context, m *view.Member, end time.Time) bool {
	for {
		if now, ok := d.View.Load().Member(m.Name); !ok || now.Status != view.StatusAlive {
			return false
		}
		if !time.Now().Before(end) {
			return true
		}
		if d.connect(m) == accepted {
			return false
		}
		if life.Sleep(ctx, min(dialPause, time.Until(end))) != nil {
			return false
		}
	}
}

// confirm pings a member and asks other members to connect to it, within the probe timeout. ok
// means that enough of them were refused, and that neither they nor the ping reached it. names has
// up to Confirmations members that were refused.
func (d *Detector) confirm(ctx context.Context, m *view.Member) (names []string, ok bool) {
	snap := d.View.Load()
	asked := snap.RandomPeers(Asked, func(p *view.Member) bool { return p.RunsGossip() && p.Name != m.Name })

	outcomes := make([]outcome, len(asked))
	var answered bool
	var pinging sync.WaitGroup
	pinging.Go(func() { answered = d.Network.Ping(m.Name, m.AddrPort()) })
	peer.AskAll(ctx, asked, peer.Survey{}, func(ctx context.Context, i int, p *view.Member) bool {
		options := peer.Options{Tries: 1, Wait: d.Network.ProbeTimeout()}
		r, err := d.Peers.Ask(ctx, p.Name, d.Kind, []byte(m.Name), options)
		if err == nil && len(r.Body) > 0 {
			outcomes[i] = outcome(r.Body[0])
		}
		return true
	})
	pinging.Wait()

	needed := min(Confirmations, snap.Count(view.StatusAlive)-2) // without this agent and m
	for i, o := range outcomes {
		if o == refused && len(names) < needed {
			names = append(names, asked[i].Name)
		}
	}
	reached := answered || slices.Contains(outcomes, accepted)
	return names, !reached && len(names) >= needed
}
