// Package agenttest runs complete agents in a test, on loopback addresses with free ports. It is
// for the tests of all modules of this repository.
package agenttest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// timeout limits every wait. It is much longer than any operation takes, so that only errors exceed
// it.
const timeout = time.Minute

// Config returns the settings of an agent for tests: the profile local, free ports on the loopback
// address, and neither DNS nor HTTP.
func Config(name string) agent.Config {
	cfg := agent.DefaultConfig()
	cfg.NodeName = name
	cfg.Bind = "127.0.0.1:0"
	cfg.RPCAddr = "127.0.0.1:0"
	cfg.DNSAddr = ""
	cfg.HTTPAddr = ""
	cfg.Profile = "local"
	cfg.LogLevel = "debug"
	return cfg
}

// KeyringFile creates a keyring file with one key, in base64, and returns its path.
func KeyringFile(t testing.TB, key string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keyring")
	if err := os.WriteFile(path, []byte(`["`+key+`"]`), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Start runs an agent until the test ends. If change is not nil, it can change the settings first.
// If the test fails, the log of the agent is printed.
func Start(t testing.TB, name string, change func(*agent.Config)) *agent.Agent {
	t.Helper()
	cfg := Config(name)
	if change != nil {
		change(&cfg)
	}

	log := &harness.Buffer{Limit: 1 << 20}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of agent %s:\n%s", name, log)
		}
	})

	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	defer cancel()

	// A restarted agent can find its port still in use for a moment, so Rebind retries.
	var a *agent.Agent
	err := loopback.Rebind(func() (err error) {
		if a, err = agent.New(cfg, agent.Options{LogOutput: log}); err != nil {
			return err
		}
		return a.Start(ctx)
	})
	if err != nil {
		t.Fatalf("start agent %s: %v", name, err)
	}

	t.Cleanup(func() { Stop(t, a) })
	return a
}

// Stop ends an agent without leaving the cluster. To the other members, this looks like a crash. It
// may be called more than once.
func Stop(t testing.TB, a *agent.Agent) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := a.Stop(ctx); err != nil {
		t.Errorf("stop agent: %v", err)
	}
}

// Cluster starts n agents with the names PREFIX-1 to PREFIX-n in one cluster, and waits until each
// of them sees all others alive, and has the entries of the cluster.
func Cluster(t testing.TB, prefix string, n int, change func(i int, cfg *agent.Config)) []*agent.Agent {
	t.Helper()
	agents := make([]*agent.Agent, n)
	for i := range agents {
		agents[i] = Start(t, fmt.Sprintf("%s-%d", prefix, i+1), func(cfg *agent.Config) {
			if i > 0 {
				cfg.StartJoin = []string{agents[0].GossipAddr()}
			}
			if change != nil {
				change(i, cfg)
			}
		})
	}

	for _, a := range agents {
		WaitMembers(t, a, n, api.StatusAlive)
		synced := func() bool { return Confidence(a).Synced }
		state := func() string { return fmt.Sprintf("%+v", Confidence(a)) }
		Poll(t, "a complete view", synced, state)
	}
	return agents
}

// Dial returns a connection to an agent's RPC. It is closed when the test ends.
func Dial(t testing.TB, a *agent.Agent) *client.Client {
	t.Helper()
	c, err := client.Dial(t.Context(), client.Config{Addr: a.RPCAddr()})
	if err != nil {
		t.Fatalf("connect to agent: %v", err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Client is Dial with all rights, whatever the access settings of the agent are.
func Client(t testing.TB, a *agent.Agent) *client.Client {
	t.Helper()
	c, err := a.Client(t.Context())
	if err != nil {
		t.Fatalf("connect to agent: %v", err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// Confidence returns how reliable the view of an agent is now.
func Confidence(a *agent.Agent) api.Confidence { return (*node.Agent)(a).Confidence() }

// Tags returns the tags of an agent, which its list of members can show a moment later. They must
// not be modified.
func Tags(a *agent.Agent) map[string]string { return (*node.Agent)(a).Tags() }

// WaitMembers waits until the agent lists exactly n members with the status.
func WaitMembers(t testing.TB, a *agent.Agent, n int, status string) {
	t.Helper()
	WaitFor(t, a, fmt.Sprintf("%d members %s", n, status), func(members []api.Member) bool {
		count := 0
		for _, m := range members {
			if m.Status == status {
				count++
			}
		}
		return count == n
	})
}

// WaitFor waits until cond returns true for the agent's members. what describes the condition.
func WaitFor(t testing.TB, a *agent.Agent, what string, cond func([]api.Member) bool) {
	t.Helper()
	c := Dial(t, a)
	var members []api.Member
	Poll(t, what, func() bool {
		var err error
		if members, err = c.Members(t.Context()); err != nil {
			t.Fatalf("list members: %v", err)
		}
		return cond(members)
	}, func() string { return fmt.Sprintf("members: %+v", members) })
}

// Poll calls cond until it returns true. After a minute it fails the test. The message contains
// what, which describes the condition, and the result of state.
func Poll(t testing.TB, what string, cond func() bool, state func() string) {
	t.Helper()
	if err := harness.Poll(timeout, harness.Interval, harness.That(what, cond)); err != nil {
		t.Fatalf("timeout while waiting for: %s; %s", what, state())
	}
}
