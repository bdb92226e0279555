package promises

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/service"
)

// This file has the hosts of a bad day, with stand-ins for their installers, their database and their
// load balancer.

// The ailments of a release or a host.
const (
	failsCheck  = "c"
	failsPages  = "p"
	failsWorker = "w"
)

// The ailments that only a release can have.
const (
	failsSome        = "s" // 30 % of the pages
	failsMost        = "m" // 58 % of the pages
	exhaustsDatabase = "x" // the pages of all hosts fail, from its first request until no host runs it
)

// The ailments that only a host can have.
const (
	fullDisk   = "f" // each install fails, and changes nothing
	stuckPages = "P" // its pages fail until any restart
	stuckCheck = "C" // its check fails until any restart
)

// failedPercent returns how many of 100 requests fail with some ailments.
func failedPercent(ailments string) uint64 {
	switch {
	case strings.ContainsAny(ailments, failsPages+stuckPages+exhaustsDatabase):
		return 100
	case strings.Contains(ailments, failsMost):
		return 58
	case strings.Contains(ailments, failsSome):
		return 30
	}
	return 0
}

func isCritical(ailments string) bool { return strings.ContainsAny(ailments, failsCheck+stuckCheck) }

// works reports whether a host with some ailments passes its check, and answers all requests.
func works(ailments string) bool { return !isCritical(ailments) && failedPercent(ailments) == 0 }

// afterRestart returns the ailments that a restart does not cure.
var afterRestart = strings.NewReplacer(stuckPages, "", stuckCheck, "").Replace

// appHost has a web server and a worker.
type appHost struct {
	name     string
	ailment  string
	order    map[string]string // of the last install
	started  time.Time
	installs []appInstall       // since the day began
	counts   []api.RequestCount // cumulative, for each second

	failedHundredths uint64 // of requests, so that a share of errors is exact at any rate
	holdsDatabase    bool   // its web server has taken all connections
}

// appInstall is an install that has restarted the containers of a host.
type appInstall struct {
	release, rollout string
	at               time.Time
}

// application is the true state of all hosts.
type application struct {
	edge *node.Agent
	rpc  client.Config // of edge

	mu        sync.Mutex
	hosts     []*appHost
	ailments  map[string]string // by release
	undrained []string          // hosts that were restarted in traffic
	// databaseAway is when the database fails by itself. Only pages need it.
	databaseAway span[time.Time]
}

// start runs the agents, and returns a function that stops them.
func (a *application) start(ctx context.Context, day badDay) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})
	var agents []*node.Agent
	boot := func(name string, on host.Host, handlers ...string) *node.Agent {
		cfg, addr := agent.DefaultConfig(), inmemory.Addr(len(agents))
		cfg.NodeName, cfg.Bind, cfg.DataDir, cfg.LogLevel, cfg.EventHandlers = name, addr.String(), "", "ERR", handlers
		if len(agents) > 0 {
			cfg.RetryJoin, cfg.RetryInterval = []string{inmemory.Addr(0).String()}, time.Second
		}
		on.ClockOffset = 26 * 365 * 24 * time.Hour // entries have no versions in the year 2000
		next := must(node.New(cfg, node.Options{}))
		agents = append(agents, next)
		return must(next, inmemory.Boot(ctx, next, network, addr, on))
	}
	sockets := new(simnet.Loopback)
	a.edge, a.rpc = boot("edge", host.Host{Sockets: sockets}), client.Config{Addr: rpcAddr, Dialer: sockets.Dial}
	for i := range day.hosts {
		h := &appHost{name: fmt.Sprint("web", i), counts: make([]api.RequestCount, 16)}
		a.hosts = append(a.hosts, h)
		own := boot(h.name, host.Host{
			Check: func(string) service.Status { return a.check(h) },
			Shell: func(_ string, env []string, value []byte) error { return a.install(h, env, string(value)) },
			// The hosts get no smoke test, so that only the counted requests show pages that fail.
			DialService: func(context.Context, string, string) (net.Conn, error) { return nil, errors.ErrUnsupported },
			DialInstaller: func(context.Context, string) (net.Conn, error) {
				server, conn := net.Pipe()
				go a.serveInstaller(h, server)
				return conn, nil
			},
		}, "entry:deploy/web/release=gossip service install web")
		const definition = `{"name":"web","port":80,"check":{"http":"http://127.0.0.1/","interval":"2s"}}`
		must(own.Session().ServiceRegister(ctx, api.ServiceRegisterRequest{Definition: []byte(definition)}))
	}
	time.Sleep(5 * time.Second)
	go a.sendRequests(ctx, day.rate)
	go a.balance(ctx, day.lateCounts)
	return func() {
		cancel()
		for _, one := range agents {
			must(one, one.Stop(context.Background()))
		}
		time.Sleep(2 * time.Minute) // probes of memberlist end by themselves
	}
}

// ailmentsOf returns the ailments of a host and its present release. The caller holds mu.
func (a *application) ailmentsOf(h *appHost) string {
	return h.ailment + a.ailments[h.order["release"]]
}

func (a *application) has(h *appHost, ailment string) bool {
	return strings.Contains(a.ailmentsOf(h), ailment)
}

// exhausted reports whether a release has left no connection to the database. The caller holds mu.
func (a *application) exhausted() bool {
	return slices.ContainsFunc(a.hosts, func(h *appHost) bool { return h.holdsDatabase })
}

func (a *application) inTraffic(h *appHost) bool {
	m, known := a.edge.View().Load().Member(h.name)
	return known && len(m.Registered) > 0 && m.Registered[0].Available()
}

func (a *application) check(h *appHost) service.Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	if h.order == nil || isCritical(a.ailmentsOf(h)) {
		return service.Critical
	}
	return service.Passing
}

func (a *application) install(h *appHost, env []string, release string) error {
	order := map[string]string{"release": release}
	for _, line := range env {
		switch name, value, _ := strings.Cut(line, "="); name {
		case "GOSSIP_DEPLOY_PURPOSE":
			order["purpose"] = value
		case "GOSSIP_DEPLOY_ID":
			order["rollout"] = value
		}
	}
	time.Sleep(time.Second)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case release == h.order["release"] && (order["purpose"] == "" || order["purpose"] == "rollback"):
		return nil
	case h.ailment == fullDisk:
		return errors.New("no space left on device")
	case a.inTraffic(h) && len(a.hosts) > 1:
		a.undrained = append(a.undrained, h.name)
	}

	h.order = order
	h.started = time.Now()
	h.installs = append(h.installs, appInstall{release, order["rollout"], h.started})
	h.ailment = afterRestart(h.ailment)
	h.holdsDatabase = false
	return nil
}

func (a *application) observation(h *appHost) []byte {
	a.mu.Lock()
	defer a.mu.Unlock()
	if h.order == nil {
		return []byte("{}\n")
	}
	age := time.Since(h.started)
	o := api.Observation{Release: h.order["release"], Parts: []api.Part{{Name: "web", State: "running"}, {Name: "worker", State: "running"}}}
	if a.has(h, failsWorker) && age > 4*time.Second {
		o.Differences = []api.Difference{{Code: api.DifferenceCrashing, Part: "worker", Text: "the container of worker keeps crashing"}}
	}
	return append(must(json.Marshal(map[string]any{"order": h.order, "observed": o, "settling": a.has(h, failsWorker)})), '\n')
}

func (a *application) serveInstaller(h *appHost, conn net.Conn) {
	defer conn.Close()
	var req struct{ Watch bool }
	if json.NewDecoder(conn).Decode(&req) != nil {
		return
	}
	closed := make(chan struct{})
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		close(closed)
	}()
	if !req.Watch {
		fmt.Fprintln(conn, "{}")
		return
	}
	for sent := []byte(nil); ; {
		if now := a.observation(h); !slices.Equal(now, sent) {
			sent = now
			_, _ = conn.Write(now)
		}
		select {
		case <-closed:
			return
		case <-time.After(time.Second):
		}
	}
}

// sendRequests sends a number of requests a second to each host that is in traffic.
func (a *application) sendRequests(ctx context.Context, rate float64) {
	for second := 0.0; ctx.Err() == nil; second++ {
		n := uint64(rate*(second+1)) - uint64(rate*second)
		a.mu.Lock()
		for _, h := range a.hosts {
			count := h.counts[len(h.counts)-1]
			if a.inTraffic(h) && n > 0 {
				a.answer(h, n)
				count.Total += n
				count.Errors = h.failedHundredths / 100
			}
			h.counts = append(h.counts, count)
		}
		a.mu.Unlock()
		time.Sleep(time.Second)
	}
}

// answer lets a host handle some requests. The caller holds mu.
func (a *application) answer(h *appHost, requests uint64) {
	h.holdsDatabase = a.has(h, exhaustsDatabase)

	percent := failedPercent(a.ailmentsOf(h))
	away := passed(a.databaseAway.least) && !passed(a.databaseAway.most)
	if away || a.exhausted() {
		percent = 100
	}
	h.failedHundredths += requests * percent
}

// balance answers as gossip-lbsync does. It needs some time to read its counters.
func (a *application) balance(ctx context.Context, late time.Duration) {
	cl := must(client.Dial(ctx, a.rpc))
	defer cl.Close()
	asked := map[uint64]time.Time{}
	req := api.BalancerRequest{Name: "edge", Services: []string{"web"}, Counts: true, Rates: true}
	_ = cl.AnswerBalancer(ctx, req, func(q api.BalancerQuestion) api.BalancerAnswer {
		if asked[q.ID].IsZero() {
			asked[q.ID] = time.Now()
		}
		if !q.Count || !q.Rates && time.Since(asked[q.ID]) < late {
			return api.BalancerAnswer{Done: !q.Count}
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		var responses []api.BalancerResponses
		var rates []api.InstanceRequests
		for _, h := range a.hosts {
			now, before := h.counts[len(h.counts)-1], h.counts[len(h.counts)-16]
			recent := api.RequestCount{Total: now.Total - before.Total, Errors: now.Errors - before.Errors}
			responses = append(responses, api.BalancerResponses{Node: h.name, Total: now.Total, Errors: now.Errors})
			rates = append(rates, api.InstanceRequests{Node: h.name, ID: "web", PerSecond: float64(recent.Total) / 15, FailedShare: recent.Share()})
		}
		return api.BalancerAnswer{Done: true, Responses: api.ListOf(responses...), Rates: api.ListOf(rates...)}
	})
}
