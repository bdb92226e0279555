package rollouts

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/service"
)

const (
	key      = "release/web"
	rpcAddr  = "127.0.0.1:7373"
	httpAddr = "127.0.0.1:8500"
	// clock moves virtual time, which begins in the year 2000, to where entries have versions.
	clock = 26 * 365 * 24 * time.Hour
)

// fleet is a cluster of whole agents in virtual time. Each host has a web server that an entry handler
// restarts. The name of a release says how it behaves: see server.healthy and fleet.install.
type fleet struct {
	t   *testing.T
	net *simnet.Network
	key string // of its requests

	mu         sync.Mutex
	hosts      []*server
	apart      []int    // the hosts on the other side of a partition
	undrained  []string // restarts of a healthy server that had traffic
	maxDrained int
}

// server is one host. The fleet's mu protects the fields that change.
type server struct {
	index   int
	dir     string
	agent   *node.Agent // nil while it is down
	sockets *simnet.Loopback
	stop    context.CancelFunc
	root    *installer // nil with a handler of the user
	dial    check.Dial // connects to its web server; nil without a smoke test
	// configured means that web is in its settings, so that it awaits its release.
	configured bool
	// tagged means that it has the tag role=web, and registers nothing.
	tagged bool

	release string
	started time.Time
	runs    []string
	slow    time.Duration    // its handler waits so long before the restart
	broken  bool             // its handler fails with every release but v1
	full    bool             // its handler fails before it changes anything
	dead    bool             // it passes with no release
	bare    bool             // it has no handler
	probed  bool             // blips replace the checks that its agent runs
	blips   []service.Status // their next results; then they pass
}

func name(i int) string { return fmt.Sprintf("web%d", i) }

var addr = inmemory.Addr

// withFleet runs a test with hosts that run a release. With "", the key does not exist.
func withFleet(t *testing.T, hosts int, release string, test func(*testing.T, *fleet)) {
	withDisks(t, hosts, release, nil, test)
}

// withDisks is withFleet with a data directory on some hosts. Disks take real time.
func withDisks(t *testing.T, hosts int, release string, disks []int, test func(*testing.T, *fleet)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := &fleet{t: t, key: key, net: simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})}
		defer func() {
			for i := range f.hosts {
				f.kill(i)
			}
			time.Sleep(2 * time.Minute) // probes of memberlist end by themselves
		}()
		for i := range hosts {
			f.add(slices.Contains(disks, i))
		}
		time.Sleep(3 * time.Second)
		if release != "" {
			f.put(0, release)
		}
		time.Sleep(3 * time.Second)
		f.forget()
		test(t, f)
	})
}

func (f *fleet) forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.undrained = nil
	for _, s := range f.hosts {
		s.runs = nil
	}
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fleet) add(disk bool, change ...func(*server)) {
	s := &server{index: len(f.hosts)}
	for _, do := range change {
		do(s)
	}
	if disk {
		s.dir = f.t.TempDir()
	}
	f.mu.Lock()
	f.hosts = append(f.hosts, s)
	f.mu.Unlock()
	f.boot(s.index)
}

func (f *fleet) boot(i int) {
	s, cfg := f.hosts[i], agent.DefaultConfig()
	cfg.NodeName, cfg.Bind, cfg.DataDir, cfg.LogLevel = name(i), addr(i).String(), s.dir, "ERR"
	cfg.Tags, cfg.EventHandlers = map[string]string{"zone": string(rune('a' + i%2))}, []string{"entry:release/,entry:deploy/web/,entry:only/" + name(i) + "=./deploy"}
	if s.root != nil {
		cfg.EventHandlers = []string{"entry:deploy/web/release=gossip service install web"}
		for _, other := range s.root.services {
			cfg.EventHandlers = append(cfg.EventHandlers, "entry:"+api.DeployKey(other)+"=gossip service install "+other)
		}
	}
	if s.configured {
		web, err := definition.ServiceFromObject(map[string]any{"name": "web", "port": 80, "check": map[string]any{"ttl": "1h"}}, true)
		f.must(err)
		cfg.Services = append(cfg.Services, web)
	}
	if s.tagged {
		cfg.Tags["role"] = "web"
	}
	if s.bare {
		cfg.EventHandlers = nil
	}
	for other := range min(i, 2) {
		cfg.RetryJoin, cfg.RetryInterval = append(cfg.RetryJoin, addr(other).String()), time.Second
	}
	a, err := node.New(cfg, node.Options{})
	f.must(err)
	ctx, stop := context.WithCancel(f.t.Context())
	sockets := new(simnet.Loopback)
	var probe func(string) service.Status
	if s.probed {
		probe = func(string) service.Status { return f.probe(s) }
	}
	f.must(inmemory.Boot(ctx, a, f.net, addr(i), host.Host{
		Sockets: sockets, ClockOffset: clock + time.Duration(i)*time.Second,
		Check: probe, DialInstaller: f.dialInstaller(s), DialService: s.dial,
		PortClosed: func(uint16) bool { return !f.listens(s) },
		Shell:      func(_ string, env []string, value []byte) error { return f.handle(s, env, string(value)) },
	}))
	if known, _ := a.Session().Services(ctx, api.ServicesRequest{}); len(known.Services) == 0 && !s.tagged {
		_, err = a.Session().ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(`{"name":"web","port":80,"check":{"ttl":"1h"}}`)})
		f.must(err)
	}
	f.mu.Lock()
	s.agent, s.sockets, s.stop = a, sockets, stop
	f.mu.Unlock()
	go f.check(ctx, s, a)
	go f.countDrains(ctx, a)
}

// kill stops an agent. The others get none of its last messages.
func (f *fleet) kill(i int) {
	f.mu.Lock()
	s := f.hosts[i]
	a := s.agent
	s.agent = nil
	f.mu.Unlock()
	if a != nil {
		f.net.Drop(func(from, _ netip.AddrPort) bool { return from == addr(i) })
		s.stop()
		f.must(a.Stop(f.t.Context()))
		f.net.Drop(func(_, _ netip.AddrPort) bool { return false })
	}
}

// seesFailed waits until an agent lists some hosts as failed, and trusts that.
func (f *fleet) seesFailed(observer int, hosts ...int) {
	f.t.Helper()
	what := fmt.Sprintf("%s lists %v as failed", name(observer), hosts)
	harness.Within(f.t, 45*time.Second, 100*time.Millisecond, harness.That(what, func() bool {
		snap := f.hosts[observer].agent.View().Load()
		return snap.Confidence.Distrust() == "" && !slices.ContainsFunc(hosts, func(i int) bool {
			m, _ := snap.Member(name(i))
			return m.Status.String() != api.StatusFailed
		})
	}))
}

func (f *fleet) partition(hosts ...int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.separate(hosts)
}

func (f *fleet) separate(hosts []int) {
	f.apart = hosts
	f.net.Partition(func(a netip.AddrPort) int {
		if slices.Contains(hosts, int(a.Addr().As4()[3])) {
			return 1
		}
		return 0
	})
}

func (s *server) healthy() bool {
	age := time.Since(s.started)
	if s.dead || s.release == "slow-start" && age < 40*time.Second {
		return false
	}
	return age >= time.Second && !strings.HasPrefix(s.release, "500") && (s.release != "late" || age < 10*time.Second)
}

// listens reports whether the program of a host is installed, and has started.
func (f *fleet) listens(s *server) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return s.release != "" && s.healthy()
}

func (f *fleet) probe(s *server) (status service.Status) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.release == "crashed" {
		return service.Critical
	}
	if status = service.Passing; len(s.blips) > 0 {
		status, s.blips = s.blips[0], s.blips[1:]
	}
	return status
}

// change changes a host while its agent runs.
func (f *fleet) change(i int, do func(*server)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do(f.hosts[i])
}

// install is the handler.
func (f *fleet) install(s *server, release string) error {
	f.mu.Lock()
	slow, full := s.slow, s.full
	f.mu.Unlock()
	if full {
		return errors.New("no space left on device")
	}
	time.Sleep(slow)
	f.mu.Lock()
	if slices.ContainsFunc(f.hosts, func(at *server) bool {
		return at.agent != nil && s.healthy() && slices.Contains(f.apart, at.index) == slices.Contains(f.apart, s.index) &&
			web(at.agent, name(s.index)).Available()
	}) {
		f.undrained = append(f.undrained, name(s.index)+":"+release)
	}
	if release == "firewall" {
		f.separate([]int{s.index})
	} else if s.release == "firewall" {
		f.separate(nil)
	}
	s.release, s.started, s.runs = release, time.Now(), append(s.runs, release)
	broken := release == "no-package" || s.broken && release != "v1"
	f.mu.Unlock()
	time.Sleep(500 * time.Millisecond)
	if broken {
		return errors.New("no such package")
	}
	return nil
}

func web(a *node.Agent, member string) service.Instance {
	if m, ok := a.View().Load().Member(member); ok && len(m.Registered) > 0 && m.Status.String() == api.StatusAlive {
		return m.Registered[0]
	}
	return service.Instance{}
}

func (f *fleet) check(ctx context.Context, s *server, a *node.Agent) {
	for ctx.Err() == nil {
		req := api.CheckUpdateRequest{ID: "service:web", Status: service.Critical, Output: "500 Internal Server Error"}
		f.mu.Lock()
		if s.release == "500-page" {
			req.Output += " Output: <!doctype html><style>" + strings.Repeat("p {} ", 100) + "</style>" +
				"<title>DATABASE_URL is not set</title><h1>DATABASE_URL is not set</h1>"
		}
		if s.healthy() {
			req.Status, req.Output = service.Passing, ""
		}
		if s.healthy() && strings.HasPrefix(s.release, "429") {
			req.Status, req.Output = service.Warning, "429 Too Many Requests"
		}
		f.mu.Unlock()
		_, _ = a.Session().CheckUpdate(ctx, req) // fails while the agent stops
		time.Sleep(time.Second)
	}
}

// countDrains looks at all hosts whenever the view of one changes.
func (f *fleet) countDrains(ctx context.Context, a *node.Agent) {
	for ctx.Err() == nil {
		_, next := a.View().Watch()
		drained := len(f.drained())
		f.mu.Lock()
		f.maxDrained = max(f.maxDrained, drained)
		f.mu.Unlock()
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
}

func (f *fleet) drained() (names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, s := range f.hosts {
		if s.agent != nil && web(s.agent, name(i)).Drain {
			names = append(names, name(i))
		}
	}
	return names
}

func (f *fleet) config(i int) client.Config {
	f.mu.Lock()
	defer f.mu.Unlock()
	return client.Config{Addr: rpcAddr, Dialer: f.hosts[i].sockets.Dial}
}

func (f *fleet) client(i int) *client.Client {
	cl, err := client.Dial(f.t.Context(), f.config(i))
	f.must(err)
	return cl
}

func (f *fleet) put(i int, value string) {
	_, err := f.client(i).KVWrite(f.t.Context(), api.KVWrite{Key: f.key, Value: []byte(value)})
	f.must(err)
}

func (f *fleet) get(i int, stable bool) string {
	cl := f.client(i)
	defer cl.Close()
	get := cl.KVGet
	if stable {
		get = cl.KVGetStable
	}
	e, _, err := get(f.t.Context(), f.key)
	f.must(err)
	return string(e.Value)
}

func (f *fleet) http(i int, method, path, body string) (int, http.Header, string) {
	conn, err := f.hosts[i].sockets.Dial(f.t.Context(), "tcp", httpAddr)
	f.must(err)
	defer conn.Close()
	req, err := http.NewRequestWithContext(f.t.Context(), method, "http://"+httpAddr+path, strings.NewReader(body))
	f.must(err)
	f.must(req.Write(conn))
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	f.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	f.must(err)
	return resp.StatusCode, resp.Header, string(text)
}

func seconds(n int) *api.Duration { return new(api.Duration(time.Duration(n) * time.Second)) }

func request(release string, change ...func(*api.RolloutOptions)) api.RolloutStartRequest {
	o := api.RolloutOptions{Service: "web", Waves: "1,50%,100%", MaxUnavailable: "2", Watch: seconds(2), Timeout: *seconds(20)}
	for _, f := range change {
		f(&o)
	}
	return api.RolloutStartRequest{Key: key, Value: []byte(release), Options: o}
}

func (f *fleet) start(i int, release string, change ...func(*api.RolloutOptions)) api.Rollout {
	f.t.Helper()
	req := request(release, change...)
	req.Key = f.key
	r, err := f.client(i).RolloutStart(f.t.Context(), req)
	f.must(err)
	return r
}

func (f *fleet) control(i int, action string) api.Rollout {
	f.t.Helper()
	r, err := f.client(i).RolloutControl(f.t.Context(), api.RolloutControlRequest{Key: f.key, Action: action})
	f.must(err)
	return r
}

// await returns the first status of an agent that accept accepts.
func (f *fleet) await(i int, accept func(api.Rollout) bool) (r api.Rollout) {
	f.t.Helper()
	cl, err := f.client(i), error(nil)
	for until := time.Now().Add(5 * time.Minute); time.Now().Before(until); {
		if r, err = cl.RolloutStatus(f.t.Context(), api.RolloutStatusRequest{Key: f.key, After: r.Revision, Wait: time.Second}); err != nil {
			time.Sleep(100 * time.Millisecond) // the agent has just started
		} else if accept(r) {
			return r
		}
	}
	f.t.Fatalf("%s still reports %+v, %v", name(i), r, err)
	return r
}

// result waits for the end or a pause, and checks its state and reason.
func (f *fleet) result(i int, state api.RolloutState, reason string) api.Rollout {
	f.t.Helper()
	r := f.await(i, func(r api.Rollout) bool { return r.State.Ended() || r.State == state })
	if r.State != state || !strings.Contains(r.Reason, reason) {
		f.t.Fatalf("got %+v, want %s with %q", r, state, reason)
	}
	return r
}

func member(r api.Rollout, i int) api.RolloutMember {
	for _, m := range r.Members {
		if m.Name == name(i) {
			return m
		}
	}
	return api.RolloutMember{}
}

func inPhase(i int, phase api.RolloutPhase) func(api.Rollout) bool {
	return func(r api.Rollout) bool { return member(r, i).Phase == phase }
}

// settles waits until all running hosts have a release and no drain, and checks the limit.
func (f *fleet) settles(release string, limit int) {
	f.t.Helper()
	problem := func() string {
		for i, s := range f.hosts {
			f.mu.Lock()
			up, has := s.agent != nil, s.release
			f.mu.Unlock()
			if up && (has != release || f.get(i, false) != release) {
				return fmt.Sprintf("%s runs %q and reads %q", name(i), has, f.get(i, false))
			}
		}
		return strings.Join(f.drained(), " drains; ")
	}
	time.Sleep(3 * time.Second)
	harness.Within(f.t, 2*time.Minute, time.Second, func() error {
		if p := problem(); p != "" {
			return fmt.Errorf("want %q and no drain: %s", release, p)
		}
		return nil
	})
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.maxDrained > limit {
		f.t.Errorf("%d hosts were drained at once, want at most %d", f.maxDrained, limit)
	}
}

// ran checks what the handlers have installed, as "RELEASE,RELEASE" for each host, and that no
// server that had traffic was restarted.
func (f *fleet) ran(want ...string) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	var got []string
	for _, s := range f.hosts {
		got = append(got, strings.Join(s.runs, ","))
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("the handlers ran %q, want %q", got, want)
	}
	if len(f.undrained) > 0 {
		f.t.Errorf("restarts with traffic: %v", f.undrained)
	}
}
