package underload_test

import (
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/internal/load"
)

// TestSwitchover moves the primary of three instances under load. Replicas keep answering, so only
// the agents' checks tell them apart. It measures time, and so does not run in parallel.
func TestSwitchover(t *testing.T) {
	const limit = 200 * time.Millisecond
	need(t, "haproxy")
	ctx, s := within(t), stage(t)
	lb := startAgent(ctx, t, s, harness.AgentConfig{Name: "lb"})
	var hosts []roleHost
	for i := range 3 {
		hosts = append(hosts, startRoleHost(ctx, t, s, fmt.Sprint("db-", i), lb))
	}
	hosts[0].report(service.Passing)
	balancer := must(s.StartBalancer(ctx, lb))(t)
	balancer.Sync.Stop()
	config := string(must(os.ReadFile(s.Path("lbsync.hcl")))(t))
	must(s.Write("lbsync.hcl", strings.Replace(config, "reload {", "runtime { socket = \"haproxy.sock\" }\nreload {", 1)))(t)
	must(s.Start("lbsync-runtime", "gossip-lbsync", "run", "-config", "lbsync.hcl"))(t)
	if err := s.InSync(ctx, "lbsync.hcl"); err != nil {
		t.Fatal(err)
	}
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, lb.DNS)
	}}
	readers := map[string]*reachLog{
		"HAProxy": startReaders(t, func() []string {
			text, _ := harness.Get(ctx, balancer.Addr) // fails while there is no primary
			return strings.Fields(strings.TrimPrefix(text, "hello from "))
		}),
		"DNS": startReaders(t, func() (ports []string) {
			_, records, _ := resolver.LookupSRV(ctx, "", "", "web.service.gossip.")
			for _, r := range records {
				ports = append(ports, strconv.Itoa(int(r.Port)))
			}
			return ports
		}),
	}
	await := func(port string, after time.Time) {
		t.Helper()
		for name, r := range readers {
			eventually(ctx, t, func() error {
				if !r.last(port).After(after) {
					return fmt.Errorf("%s does not lead to %q", name, port)
				}
				return nil
			})
		}
	}
	await(hosts[0].port, time.Now())
	critical := slices.Repeat([]time.Time{time.Now().Add(-time.Hour)}, len(hosts)) // since when
	for old := range hosts {
		hosts[old].report(service.Critical)
		critical[old] = time.Now()
		next := anyAnswer // the last primary has no successor
		if old+1 < len(hosts) {
			hosts[old+1].report(service.Passing)
			next = hosts[old+1].port
		}
		await(next, critical[old].Add(3*limit))
		for name, r := range readers {
			for i, h := range hosts {
				if late := r.last(h.port).Sub(critical[i]); h.port != next && late > limit {
					t.Errorf("%s: a request to db-%d began %v after its critical result", name, i, late)
				} else if i == old {
					t.Logf("%s: last request to db-%d after %v", name, i, late)
				}
			}
		}
	}
}

// roleHost is an agent with a web server that answers with its port.
type roleHost struct {
	port   string
	report func(service.Status)
}

func startRoleHost(ctx context.Context, t *testing.T, s *harness.Stage, name string, seed *harness.Agent) roleHost {
	t.Helper()
	app := httptest.NewUnstartedServer(nil)
	port := strconv.Itoa(harness.Port(app.Listener.Addr().String()))
	app.Config.Handler = harness.Web(port)
	app.Start()
	t.Cleanup(app.Close)
	agent := startAgent(ctx, t, s, harness.AgentConfig{Name: name, Args: []string{"-join=" + seed.Gossip}})
	c := must(client.Dial(ctx, client.Config{Addr: agent.RPC}))(t)
	t.Cleanup(func() { _ = c.Close() })
	definition := `{"name": "web", "port": ` + port + `, "check": {"ttl": "1h"}}`
	must(c.ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(definition)}))(t)
	return roleHost{port, func(status service.Status) {
		if err := c.CheckUpdate(ctx, api.CheckUpdateRequest{ID: "service:web", Status: status}); err != nil {
			t.Fatal(err)
		}
	}}
}

// anyAnswer stands for all requests in a reachLog, including failed ones.
const anyAnswer = "any"

// reachLog has the start of the last request that reached each server.
type reachLog struct {
	mu    sync.Mutex
	began map[string]time.Time
}

func (r *reachLog) last(server string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.began[server]
}

// startReaders repeats a request with four clients until the test ends.
func startReaders(t *testing.T, request func() (reached []string)) *reachLog {
	r := &reachLog{began: map[string]time.Time{}}
	clients := load.New(t.Context())
	t.Cleanup(func() { clients.Stop() })
	for range 4 {
		clients.Every(0, 5*time.Millisecond, func() {
			began := time.Now()
			reached := append(request(), anyAnswer)
			r.mu.Lock()
			for _, server := range reached {
				if began.After(r.began[server]) {
					r.began[server] = began
				}
			}
			r.mu.Unlock()
		})
	}
	return r
}
