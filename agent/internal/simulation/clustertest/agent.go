package clustertest

import (
	"errors"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// Agent is an agent in virtual time. Its RPC and HTTP ports are in memory.
type Agent struct {
	*node.Agent

	tb      testing.TB
	sockets *simnet.Loopback
}

// StartAgent starts an agent at an address of the network. It opens no socket.
func StartAgent(tb testing.TB, network *simnet.Network, addr netip.AddrPort, cfg agent.Config, on host.Host) *Agent {
	tb.Helper()
	endpoint, err := network.Listen(addr)
	if err != nil {
		tb.Fatal(err)
	}

	cfg.Bind = addr.String()
	on.Transport = endpoint
	return StartOnHost(tb, cfg, on)
}

// StartOnHost starts an agent on a host that has a Transport. The host's Sockets must be nil or a
// simnet.Loopback.
func StartOnHost(tb testing.TB, cfg agent.Config, on host.Host) *Agent {
	tb.Helper()
	if on.Sockets == nil {
		on.Sockets = new(simnet.Loopback)
	}

	a, err := node.New(cfg, node.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	if err := a.Start(host.With(tb.Context(), on)); err != nil {
		tb.Fatal(err)
	}
	return &Agent{Agent: a, tb: tb, sockets: on.Sockets.(*simnet.Loopback)}
}

// Client returns a new RPC connection to the agent. It is closed at the end of the test.
func (a *Agent) Client() *client.Client {
	a.tb.Helper()
	c, err := client.Dial(a.tb.Context(), client.Config{Addr: a.RPCAddr(), Dialer: a.sockets.Dial})
	a.must(err)
	a.tb.Cleanup(func() { _ = c.Close() })
	return c
}

// Ready returns nil if /readyz succeeds, and otherwise the reason that it gives. Any other outcome
// ends the test, so that a broken request cannot pass for an agent that is not ready.
func (a *Agent) Ready() error {
	a.tb.Helper()
	web := http.Client{Transport: &http.Transport{DialContext: a.sockets.Dial, DisableKeepAlives: true}}
	resp, err := web.Get("http://" + a.HTTPAddr().String() + "/readyz")
	a.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	a.must(err)

	if resp.StatusCode == http.StatusOK {
		return nil
	}
	if resp.StatusCode != http.StatusServiceUnavailable {
		a.tb.Fatalf("/readyz: %s: %s", resp.Status, body)
	}
	return errors.New(strings.TrimSuffix(string(body), "\n"))
}

// Stored returns the values of all entries by their keys, including those that agents write. It also
// works while the agent is not ready, or in a conflict.
func (a *Agent) Stored() map[string]string {
	a.tb.Helper()
	values := map[string]string{}

	// Internal keys and tokens are listed only with their own prefixes.
	for _, prefix := range []string{"", "_", kv.TokenPrefix} {
		req := api.KVListRequest{Key: prefix, Prefix: true, Export: true, Stale: true}
		for more := true; more; {
			page, err := a.Session().KVList(a.tb.Context(), req)
			a.must(err)
			for _, e := range page.Entries {
				values[e.Key] = string(e.Value)
				req.After = e.Key
			}
			more = page.More
		}
	}
	return values
}

// StoreStat returns a field of the section "kv" of `gossip info`. The field must exist.
func (a *Agent) StoreStat(name string) string {
	a.tb.Helper()
	value, ok := a.Stats()["kv"][name]
	if !ok {
		a.tb.Fatalf("the statistics of the store lack %q", name)
	}
	return value
}

// StoreCount is StoreStat for a number.
func (a *Agent) StoreCount(name string) int {
	a.tb.Helper()
	n, err := strconv.Atoi(a.StoreStat(name))
	a.must(err)
	return n
}

func (a *Agent) must(err error) {
	a.tb.Helper()
	if err != nil {
		a.tb.Fatal(err)
	}
}
