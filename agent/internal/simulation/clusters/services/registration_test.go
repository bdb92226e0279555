package services

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// services returns the services of a member as an agent sees them.
func services(a *node.Agent, node string) string {
	m, ok := a.View().Load().Member(node)
	if !ok {
		return "no such member"
	}
	instances, _ := m.Instances()
	var texts []string
	for _, i := range instances {
		texts = append(texts, fmt.Sprintf("%s %s", i.ID, i.Status))
	}
	return strings.Join(texts, ", ")
}

func waitServices(t *testing.T, a *node.Agent, node, want string) {
	t.Helper()
	agenttest.Poll(t, "services of "+node+": "+want, func() bool { return services(a, node) == want }, func() string { return services(a, node) })
}

// seenServices records the services of a member as an agent sees them, until the returned function is called.
func seenServices(t *testing.T, a *node.Agent, node string) (stop func() []string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan []string, 1)
	go func() {
		var seen []string
		for ctx.Err() == nil {
			_, changed := a.View().Watch()
			seen = append(seen, services(a, node))
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		result <- seen
	}()
	return func() []string {
		cancel()
		return <-result
	}
}

// waitChecked waits until all checks of an agent have run.
func waitChecked(t *testing.T, a *node.Agent) {
	t.Helper()
	var resp api.ServicesResponse
	agenttest.Poll(t, "the first results of all checks", func() bool {
		var err error
		if resp, err = a.Session().Services(t.Context(), api.ServicesRequest{}); err != nil || len(resp.Services) == 0 {
			return false
		}
		for _, s := range resp.Services {
			for _, c := range s.Checks {
				if c.Since.IsZero() || c.Status != "passing" {
					return false
				}
			}
		}
		return true
	}, func() string { return fmt.Sprintf("%+v", resp) })
}

// TestServices: all members see the state of a service on another member: after its process died,
// during a restart of its agent, and after a leave.
func TestServices(t *testing.T) {
	t.Parallel()
	addr := loopback.Addr(t) // stays free while the service is down
	web, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	dir, bind := t.TempDir(), ""
	a := nodetest.Start(t, "svc-a", nil)
	start := func() *node.Agent {
		b := nodetest.Start(t, "svc-b", func(cfg *agent.Config) {
			cfg.DataDir = filepath.Join(dir, "b")
			cfg.StartJoin = []string{a.GossipAddr()}
			cfg.Tags = map[string]string{"role": "db"}
			if bind != "" {
				cfg.Bind = bind
			}
		})
		bind = b.GossipAddr()
		return b
	}
	b := start()
	definition := fmt.Sprintf(`{"name": "web", "port": 80, "check": {"tcp": %q, "interval": "1s"}}`, addr)
	if _, err := b.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
		t.Fatal(err)
	}
	waitServices(t, a, "svc-b", "db passing, web passing")
	if err := web.Close(); err != nil {
		t.Fatal(err)
	}
	waitServices(t, a, "svc-b", "db passing, web critical")
	if web, err = net.Listen("tcp", addr); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = web.Close() }()
	waitServices(t, a, "svc-b", "db passing, web passing")

	if _, err := b.Session().ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}); err != nil {
		t.Fatal(err)
	}
	waitServices(t, a, "svc-b", "db passing, web maintenance")
	nodetest.Stop(t, b)
	b = start()
	waitServices(t, a, "svc-b", "db passing, web maintenance")
	if _, err := b.Session().ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web"}); err != nil {
		t.Fatal(err)
	}
	waitServices(t, a, "svc-b", "db passing, web passing")

	// While the agent restarts, its services keep their state. The first check decides.
	seen := seenServices(t, a, "svc-b")
	nodetest.Stop(t, b)
	b = start()
	waitChecked(t, b)
	for _, got := range seen() {
		if strings.Contains(got, "critical") {
			t.Errorf("during the restart, another agent saw %q", got)
		}
	}
	nodetest.Stop(t, b)
	if err := web.Close(); err != nil {
		t.Fatal(err)
	}
	b = start()
	waitServices(t, a, "svc-b", "db passing, web critical")
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	waitServices(t, a, "svc-b", "db passing")
}

func TestServiceTagSurvivesRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	withData := func(cfg *agent.Config) { cfg.DataDir = dir }
	a := nodetest.Start(t, "tagged", withData)
	if err := a.Session().UpdateTags(t.Context(), map[string]string{"svc:db": "5432"}, nil); err != nil {
		t.Fatal(err)
	}
	nodetest.Stop(t, a)
	if got := services(nodetest.Start(t, "tagged", withData), "tagged"); got != "db passing" {
		t.Errorf("after the restart: %q", got)
	}
}
