package programs_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// TestHAProxySnippet runs HAProxy with the unchanged output of 'gossip dns snippet haproxy', and four
// instances on each of two hosts.
func TestHAProxySnippet(t *testing.T) {
	t.Parallel()
	haproxy := need(t, "haproxy")
	ctx, s := within(t), stage(t)
	edge := startAgent(ctx, t, s, harness.AgentConfig{Name: "edge"})
	var names []string
	agents := map[string]*harness.Agent{}
	servers := map[string]*harness.Service{}
	for _, host := range []string{"a", "b"} {
		a := startAgent(ctx, t, s, harness.AgentConfig{Name: host, Args: []string{"-join=" + edge.Gossip}})
		for i := range 4 {
			web := must(harness.NewService(fmt.Sprint(host, i), nil))(t)
			if err := web.Open(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(web.Kill)
			servers[web.Name] = web
			runGossip(ctx, t, s, a, "service", "register", "-name=web", "-id="+web.Name, "-port="+strconv.Itoa(harness.Port(web.Addr)))
			names, agents[web.Name] = append(names, "hello from "+web.Name), a
		}
	}
	addr := must(loopback.FreeAddr(harness.Loopback(1)))(t)
	must(s.Write("haproxy.cfg", "defaults\n  mode http\n  timeout connect 10s\n  timeout client 10s\n  timeout server 10s\n"+
		"frontend www\n  bind "+addr+"\n  default_backend web\n"+runGossip(ctx, t, s, edge, "dns", "snippet", "haproxy")))(t)
	must(s.Start("haproxy", haproxy, "-db", "-f", "haproxy.cfg"))(t)

	// The limit is below the 30 s for which HAProxy keeps servers by default.
	step := func(name string, wait func(context.Context) error) {
		t.Helper()
		ctx, cancel := context.WithTimeout(ctx, 25*time.Second)
		defer cancel()
		start := time.Now()
		if err := wait(ctx); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		t.Logf("%s: %.1f s", name, time.Since(start).Seconds())
	}
	answers := func(want []string) func(context.Context) error {
		return func(ctx context.Context) error { return harness.Answers(ctx, addr, want...) }
	}
	maintenance := func(state string, ids ...string) {
		for _, id := range ids {
			runGossip(ctx, t, s, agents[id], "service", "maintenance", id, state)
		}
	}
	step("all instances", answers(names))

	// HAProxy still has a server that stops right after its drain.
	maintenance("on", "a0")
	servers["a0"].Kill()
	for range 2 * len(names) {
		must(harness.Get(ctx, addr))(t)
	}
	step("one in maintenance", answers(names[1:]))
	maintenance("on", "a1", "a2", "a3", "b0", "b1", "b2", "b3")
	step("all in maintenance", func(ctx context.Context) error {
		return harness.Eventually(ctx, func() error {
			if text, _ := harness.Get(ctx, addr); !strings.Contains(text, "No server is available") {
				return fmt.Errorf("HAProxy answers %q", text)
			}
			return nil
		})
	})
	maintenance("off", "b3")
	step("one is back", answers(names[7:]))

	// An agent that is down takes no server away, for longer than the other hold times.
	edge.Kill()
	for end := time.Now().Add(7 * time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		must(harness.Get(ctx, addr))(t)
	}
}

// openWeb runs a server.
func openWeb(t *testing.T, id string) *harness.Service {
	t.Helper()
	web := must(harness.NewService(id, nil))(t)
	if err := web.Open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(web.Kill)
	return web
}

// startWeb runs a server, and registers it as an instance of a service.
func startWeb(ctx context.Context, t *testing.T, s *harness.Stage, a *harness.Agent, service, id string) *harness.Service {
	t.Helper()
	web := openWeb(t, id)
	runGossip(ctx, t, s, a, "service", "register", "-name="+service, "-id="+id, "-port="+strconv.Itoa(harness.Port(web.Addr)))
	return web
}

// startWithSnippet runs HAProxy with the snippet for the service web, and returns its address.
func startWithSnippet(ctx context.Context, t *testing.T, s *harness.Stage, a *harness.Agent) string {
	t.Helper()
	addr := must(loopback.FreeAddr(harness.Loopback(1)))(t)
	must(s.Write("haproxy.cfg", runGossip(ctx, t, s, a, "dns", "snippet", "haproxy", "-listen="+addr)))(t)
	must(s.Start("haproxy", need(t, "haproxy"), "-db", "-f", "haproxy.cfg"))(t)
	return addr
}

// awaitOnly waits until many requests in a row reach the server with this ID.
func awaitOnly(ctx context.Context, t *testing.T, addr, id string) {
	t.Helper()
	eventually(ctx, t, func() error {
		for range 20 {
			if text, err := harness.Get(ctx, addr); !strings.Contains(text, "hello from "+id) {
				return fmt.Errorf("got %q, %w; want only %s", text, err, id)
			}
		}
		return nil
	})
}

func TestHAProxySnippetSparesBackups(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	ctx, s := within(t), stage(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a"})
	first := startWeb(ctx, t, s, a, "web", "first")
	backup := fmt.Sprintf("-tag=svc:web=%d,p=1", harness.Port(openWeb(t, "backup").Addr))
	startAgent(ctx, t, s, harness.AgentConfig{Name: "b", Args: []string{"-join=" + a.Gossip, backup}})
	sees(ctx, t, a, "b", "alive")
	addr := startWithSnippet(ctx, t, s, a)

	awaitOnly(ctx, t, addr, "first")
	runGossip(ctx, t, s, a, "service", "maintenance", "first", "on")
	awaitOnly(ctx, t, addr, "backup")
	runGossip(ctx, t, s, a, "service", "maintenance", "first", "off")
	awaitOnly(ctx, t, addr, "first")

	// HAProxy needs no agent to turn to the backup, or to return.
	a.Kill()
	first.Kill()
	for range 20 {
		if text, err := harness.Get(ctx, addr); !strings.Contains(text, "hello from backup") {
			t.Fatalf("got %q, %v; want the backup", text, err)
		}
	}
	again := must(harness.NewService("again", nil))(t)
	again.Addr = first.Addr
	if err := again.Open(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(again.Kill)
	awaitOnly(ctx, t, addr, "again")
}

// runGossip runs a command for an agent, and returns its output.
func runGossip(ctx context.Context, t *testing.T, s *harness.Stage, a *harness.Agent, args ...string) string {
	t.Helper()
	r := must(s.Run(ctx, []string{"GOSSIP_RPC_ADDR=" + a.RPC}, "gossip", args...))(t)
	if r.Code != 0 {
		t.Fatalf("gossip %q: exit code %d: %s%s", args, r.Code, r.Stdout, r.Stderr)
	}
	return r.Stdout
}
