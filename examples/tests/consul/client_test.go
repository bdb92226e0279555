// Package consul tests gossip's HTTP API with clients of Consul. It is a module of its own, because their dependencies conflict with
// those of the agent.
package consul

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"

	"github.com/gossip/gossip/examples/tests/consul/internal/process"
)

// patience is far more than anything takes.
const patience = 30 * time.Second

// agents is a cluster of three agents. client connects to one of them through a proxy that counts the requests.
type agents struct {
	t        *testing.T
	http     []string
	requests []*atomic.Int64
	stop     []func()
}

func start(t *testing.T) *agents {
	t.Helper()
	a := &agents{t: t}
	for i := range 3 {
		host := fmt.Sprintf("127.85.%d.%d", os.Getpid()%250+1, i+1)
		args := []string{
			"agent", fmt.Sprint("-node=n", i+1), "-bind=" + host, "-rpc-addr=" + host + ":7373", "-http-addr=" + host + ":8500", "-dns-addr=",
			"-data-dir=" + t.TempDir(), "-profile=local", "-log-level=err",
		}
		if i > 0 {
			args = append(args, fmt.Sprintf("-join=127.85.%d.1", os.Getpid()%250+1))
		}
		a.stop = append(a.stop, process.Start(t, exec.Command(process.Gossip(t), args...)).Kill)
		count := new(atomic.Int64)
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: host + ":8500"})
		proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{ReadHeaderTimeout: patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			count.Add(1)
			proxy.ServeHTTP(w, r)
		})}
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { _ = server.Close() })
		a.http, a.requests = append(a.http, l.Addr().String()), append(a.requests, count)
		until(t, "the agent answers", func() bool { _, err := a.client(i).Agent().Self(); return err == nil })
	}
	until(t, "all agents know each other", func() bool {
		for i := range 3 {
			if nodes, _, err := a.client(i).Catalog().Nodes(nil); err != nil || len(nodes) != 3 {
				return false
			}
		}
		return true
	})
	return a
}

func (a *agents) client(i int) *api.Client {
	c, err := api.NewClient(&api.Config{Address: a.http[i]})
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

func until(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timeout: %s", what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestGoClient(t *testing.T) {
	a := start(t)
	one, two := a.client(0), a.client(1)
	name, err := one.Agent().NodeName()
	if must(t, err); name != "n1" {
		t.Errorf("node name: got %s, want n1", name)
	}
	must(t, one.Agent().ServiceRegister(&api.AgentServiceRegistration{
		ID: "web-1", Name: "web", Port: 8080, Tags: []string{"eu"}, Meta: map[string]string{"version": "2"},
		Check: &api.AgentServiceCheck{TTL: "30s"},
	}))
	healthy := func(want int) func() bool {
		return func() bool {
			list, meta, err := two.Health().Service("web", "eu", true, nil)
			return err == nil && len(list) == want && meta.LastIndex > 0 && meta.KnownLeader
		}
	}
	if list, _, err := two.Health().Service("web", "", true, nil); err != nil || len(list) != 0 {
		t.Errorf("before the first report: got %d instances, %v, want none", len(list), err)
	}
	must(t, one.Agent().UpdateTTL("service:web-1", "fine", api.HealthPassing))
	until(t, "another agent has the instance", healthy(1))
	list, _, err := two.Health().Service("web", "", true, nil)
	must(t, err)
	if s := list[0]; s.Node.Node != "n1" || s.Service.Port != 8080 || s.Service.Meta["version"] != "2" || s.Checks.AggregatedStatus() != api.HealthPassing {
		t.Errorf("got %+v %+v %v", s.Node, s.Service, s.Checks)
	}
	must(t, one.Agent().EnableServiceMaintenance("web-1", "test"))
	until(t, "maintenance removes the instance", healthy(0))
	list, _, err = two.Health().Service("web", "", false, nil)
	if must(t, err); len(list) != 1 || list[0].Checks.AggregatedStatus() != api.HealthMaint {
		t.Errorf("in maintenance: got %+v", list)
	}
	must(t, one.Agent().DisableServiceMaintenance("web-1"))
	until(t, "the instance returns", healthy(1))
	a.stop[0]()
	until(t, "the instance of a dead agent is removed", healthy(0))
}

// A watch asks again only after a change.
func TestWatch(t *testing.T) {
	a := start(t)
	plan, err := watch.Parse(map[string]any{"type": "key", "key": "app/timeout"})
	must(t, err)
	values := make(chan string, 100)
	plan.Handler = func(_ uint64, v any) {
		if pair, ok := v.(*api.KVPair); ok && pair != nil {
			values <- string(pair.Value)
		}
	}
	go func() { _ = plan.Run(a.http[1]) }()
	t.Cleanup(plan.Stop)
	const changes = 10
	a.requests[1].Store(0)
	for i := range changes {
		want := fmt.Sprint(i)
		_, err := a.client(0).KV().Put(&api.KVPair{Key: "app/timeout", Value: []byte(want)}, nil)
		must(t, err)
		select {
		case got := <-values:
			if got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		case <-time.After(patience):
			t.Fatalf("change %d was not seen", i)
		}
	}
	time.Sleep(time.Second) // a client that loops sends hundreds of requests
	if got := a.requests[1].Load(); got > changes+2 {
		t.Errorf("%d requests for %d changes", got, changes)
	}
}

// What needs a leader is refused with a text for the user, and not invented.
func TestLocks(t *testing.T) {
	a := start(t)
	_, _, err := a.client(0).Session().Create(nil, nil)
	if err == nil || api.IsRetryableError(err) || err.Error() != "Unexpected response code: 501 (sessions and locks need a leader, which this cluster does not have)" {
		t.Errorf("session: got %v", err)
	}
	ok, _, err := a.client(0).KV().CAS(&api.KVPair{Key: "a", Value: []byte("x")}, nil)
	if ok || err == nil {
		t.Errorf("check-and-set: got %v, %v, want an error", ok, err)
	}
}

// Clients behind an address that leads to a different agent each time do not loop, although the indexes of the agents differ.
func TestRoundRobin(t *testing.T) {
	a := start(t)
	a.register(0, "web-1")
	until(t, "all agents have the service", func() bool {
		for i := range 3 {
			if list, _, err := a.client(i).Health().Service("web", "", true, nil); err != nil || len(list) != 1 {
				return false
			}
		}
		return true
	})
	var requests atomic.Int64
	proxies := make([]*httputil.ReverseProxy, len(a.http))
	for i, addr := range a.http {
		proxies[i] = httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr})
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxies[requests.Add(1)%3].ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	plan, err := watch.Parse(map[string]any{"type": "service", "service": "web"})
	must(t, err)
	var events atomic.Int64
	plan.Handler = func(uint64, any) { events.Add(1) }
	go func() { _ = plan.Run(front.Listener.Addr().String()) }()
	t.Cleanup(plan.Stop)
	until(t, "the watch begins", func() bool { return events.Load() > 0 })
	time.Sleep(4 * time.Second)
	if got := requests.Load(); got > 30 {
		t.Errorf("%d requests in 4 seconds without a change", got)
	}
}
