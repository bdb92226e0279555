// Package inmemory runs agents on a simnet.Network, for tests in virtual time. It does not import the
// agent, so the tests of the agent and of package cluster can use it.
package inmemory

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

// Name returns the name of the agent with a number.
func Name(i int) string { return fmt.Sprintf("n%03d", i) }

// Addr returns the address of the agent with a number.
func Addr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 7946)
}

// Boot starts an agent at an address of the network. The agent opens no socket: unless the host has
// Sockets, it gets new ones in memory.
func Boot(
	ctx context.Context,
	agent interface{ Start(context.Context) error },
	network *simnet.Network,
	addr netip.AddrPort,
	on host.Host,
) error {
	endpoint, err := network.Listen(addr)
	if err != nil {
		return err
	}
	on.Transport = endpoint
	if on.Sockets == nil {
		on.Sockets = new(simnet.Loopback)
	}
	return agent.Start(host.With(ctx, on))
}

// Member is a running agent, or only its membership.
type Member interface {
	View() *view.Store
	Stop(context.Context) error
}

// Cluster has the running members of a test. Call End before the test returns.
type Cluster[M Member] struct {
	T      *testing.T
	Net    *simnet.Network
	Agents map[string]M

	launch func(netip.AddrPort, config.Config) M
}

// New returns a cluster without members. It calls launch to start one.
func New[M Member](t *testing.T, network *simnet.Network, launch func(netip.AddrPort, config.Config) M) *Cluster[M] {
	return &Cluster[M]{T: t, Net: network, Agents: map[string]M{}, launch: launch}
}

// Start starts a member. If change is not nil, it can change the settings first.
func (c *Cluster[M]) Start(name string, addr netip.AddrPort, change func(*config.Config)) M {
	c.T.Helper()
	cfg := config.Default()
	cfg.NodeName = name
	cfg.LogLevel = "ERR"
	if change != nil {
		change(&cfg)
	}
	c.Agents[name] = c.launch(addr, cfg)
	return c.Agents[name]
}

// StartNth starts the member with a number. It joins member 0.
func (c *Cluster[M]) StartNth(i int, change func(*config.Config)) {
	c.Start(Name(i), Addr(i), func(cfg *config.Config) {
		if i > 0 {
			cfg.RetryJoin = []string{Addr(0).String()}
			cfg.RetryInterval = time.Second
		}
		if change != nil {
			change(cfg)
		}
	})
}

// Form starts n members at once. They must know each other after three seconds. It returns when they
// have known each other for a while.
func (c *Cluster[M]) Form(n int, change func(*config.Config)) {
	for i := range n {
		c.StartNth(i, change)
		time.Sleep(time.Millisecond)
	}
	took := c.Sees(n, Everyone, 3*time.Second)
	c.T.Logf("%d agents know each other after %v", n, took)
	time.Sleep(30 * time.Second)
}

// Stop ends a member without a leave.
func (c *Cluster[M]) Stop(name string) {
	c.T.Helper()
	if err := c.Agents[name].Stop(c.T.Context()); err != nil {
		c.T.Error(err)
	}
	delete(c.Agents, name)
}

// End stops all members. Running probes of memberlist end by themselves.
func (c *Cluster[M]) End() {
	for name := range c.Agents {
		c.Stop(name)
	}
	time.Sleep(2 * time.Minute)
}

// Everyone selects all members for Sees.
func Everyone(string) bool { return true }

// Sees waits until each selected member lists a number of live members. It returns how long that took.
func (c *Cluster[M]) Sees(alive int, selected func(name string) bool, limit time.Duration) time.Duration {
	c.T.Helper()
	return harness.Within(c.T, limit, 100*time.Millisecond, func() error {
		for name, a := range c.Agents {
			if n := a.View().Load().Count(view.StatusAlive); selected(name) && n != alive {
				return fmt.Errorf("%s sees %d alive, want %d", name, n, alive)
			}
		}
		return nil
	})
}

// Status returns the status of a member in the view of another one, or "unknown".
func (c *Cluster[M]) Status(at, name string) string {
	m, ok := c.Agents[at].View().Load().Member(name)
	if !ok {
		return "unknown"
	}
	return m.Status.String()
}
