package reconcile_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/probe"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file runs a loop in virtual time, with simulated hosts and load balancers.

const siteConfig = `
state_dir = "state"
source "gossip" {}
service "db" {}
service "web" {}
service "www" {}
service "routes" { routes = ["example.com"] }
target "haproxy" "edge" {
  config = "haproxy.cfg"
  file { dest = "edge.cfg" }
  runtime { socket = "admin.sock" }
  reload { master = "master.sock" }
  backend "db" {
    service = "db"
    mode    = "tcp"
  }
  backend "web" { service = "web" }
  backend "routes" { service = "routes" }
}
target "nginx" "www" {
  file { dest = "www.conf" }
  reload { command = ["true"] }
  upstream "www" { service = "www" }
}
`

// sitePorts are the ports of the services of a site.
var sitePorts = map[string]uint16{"db": 5432, "web": 80, "www": 81, "shop": 82, "other": 83}

// change is the state of a service from some time on.
type change struct {
	at    time.Time
	state string
}

// simulatedBalancer applies each change at once. Each of its servers has a session until it is fenced.
type simulatedBalancer struct {
	fakeTarget
	runtime  bool
	noBypass atomic.Bool
	delay    atomic.Int64 // of a pass

	// Guarded by mu.
	running map[[2]string]adapter.ActualServer // by service and name
	closed  map[string][]netip.AddrPort        // by service: whose sessions were closed, in that order
	history map[string][]change                // by service
}

func (b *simulatedBalancer) Traits() adapter.Traits {
	return adapter.Traits{Reloads: true, Runtime: b.runtime, Probe: 2 * time.Second}
}

func (b *simulatedBalancer) Bypassable() map[string]bool {
	services := map[string]bool{}
	for _, name := range b.cfg.Services {
		services[name] = !b.noBypass.Load()
	}
	return services
}

func (b *simulatedBalancer) Read(context.Context) (adapter.Actual, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	actual := adapter.Actual{Instance: "7@1"}
	if b.runtime {
		actual.Servers = slices.SortedFunc(maps.Values(b.running), func(x, y adapter.ActualServer) int {
			return cmp.Or(strings.Compare(x.Pool, y.Pool), strings.Compare(x.Name, y.Name))
		})
	}
	return actual, nil
}

func (b *simulatedBalancer) Apply(ctx context.Context, pools adapter.Pools, _ apply.Permission) (apply.Result, error) {
	time.Sleep(time.Duration(b.delay.Load()))
	if _, err := b.fakeTarget.Apply(ctx, pools, nil); err != nil {
		return apply.Result{}, err
	}

	b.mu.Lock()
	for key, srv := range b.running {
		srv.Out, srv.Health = true, adapter.HealthUnknown
		b.running[key] = srv
		set, used := pools.Services[srv.Service]
		addr := netip.AddrPortFrom(srv.Addr, srv.Port)
		fenced := slices.Contains(set.Fenced, addr)
		if fenced && !slices.Contains(b.closed[srv.Service], addr) {
			b.closed[srv.Service] = append(b.closed[srv.Service], addr)
		}
		if fenced || !used {
			delete(b.running, key)
		}
	}
	for _, set := range pools.Services {
		for _, srv := range set.Servers {
			b.add(set.Name, srv)
		}
		b.record(set)
	}
	b.mu.Unlock()

	actual, err := b.Read(ctx)
	return apply.Result{Actual: actual, Seen: true}, err
}

// add gives the load balancer a working server. The caller holds mu.
func (b *simulatedBalancer) add(service string, srv pool.Server) {
	b.running[[2]string{service, srv.Name}] = adapter.ActualServer{
		Pool: service, Service: service, Name: srv.Name, Addr: srv.Addr, Port: srv.Port,
		Health: adapter.Up, Draining: srv.Draining(), Sessions: 1,
	}
}

// record adds to the history. Of several changes at one moment, only the last counts. The caller holds mu.
func (b *simulatedBalancer) record(set pool.Service) {
	state := fmt.Sprintf("bypassed%v fenced%v closed%v held[%s]", set.Bypassed, set.Fenced, b.closed[set.Name], set.HoldReason)
	for _, srv := range set.Servers {
		state += fmt.Sprintf(" %s:%s", srv.Name, srv.State)
	}

	list := slices.DeleteFunc(b.history[set.Name], func(c change) bool { return c.at.Equal(time.Now()) })
	if len(list) == 0 || list[len(list)-1].state != state {
		list = append(list, change{time.Now(), state})
	}
	b.history[set.Name] = list
}

// first returns when the state of a service first contained a text; zero if it never did.
func (b *simulatedBalancer) first(service, text string) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, c := range b.history[service] {
		if strings.Contains(c.state, text) {
			return c.at
		}
	}
	return time.Time{}
}

// host is a member of a site. Each has all services, but only a has www.
type host struct {
	silent, suspected, failed, drains, critical bool
	routes                                      []string // of its service other
}

// site has the hosts a to d, at the addresses 192.0.2.1 to 192.0.2.4.
type site struct {
	t          *testing.T
	options    reconcile.Options
	src        *fakeSource
	edge, www  *simulatedBalancer
	log        bytes.Buffer // read it only after synctest.Wait
	loop       *reconcile.Loop
	stop       func()
	table      route.Table
	connection time.Time // to the agent

	mu    sync.Mutex
	hosts [4]host
}

// withSite calls test with a site whose loop does not run yet.
func withSite(t *testing.T, test func(*site)) {
	t.Helper()
	cfg, err := config.Load(lbtest.Write(t, t.TempDir(), "lbsync.hcl", siteConfig))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Source.Address = "127.0.0.1:0" // no agent can listen there
	store, err := record.Open(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()

	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, src: newSource(), stop: func() {}, connection: time.Now().Add(-time.Hour)}
		s.table, _ = route.Table{}.Resume(route.Numbers{}).Find(cfg.Rules(), s.members(), s.owners())
		cfg = cfg.Expand(s.table)
		balancer := func(target config.Target) *simulatedBalancer {
			return &simulatedBalancer{fakeTarget: fakeTarget{cfg: target}, runtime: target.HAProxy != nil,
				running: map[[2]string]adapter.ActualServer{}, history: map[string][]change{},
				closed: map[string][]netip.AddrPort{}}
		}
		s.edge, s.www = balancer(cfg.Targets[0]), balancer(cfg.Targets[1])
		s.options = reconcile.Options{Config: cfg, Source: s.src, Store: store, Targets: []reconcile.Updater{s.edge, s.www},
			Prober: probe.New(s.dial), Log: slog.New(slog.NewTextHandler(&s.log, nil))}

		defer func() {
			s.stop()
			time.Sleep(time.Minute) // for the last attempts to connect
		}()
		test(s)
	})
}

// start runs a new loop, and waits for its first passes.
func (s *site) start() {
	s.publish()
	s.loop = mustNew(s.t, s.options)
	s.stop = inBackground(s.t, s.loop.Run)
	s.sleep(time.Millisecond)
}

func (s *site) sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func (s *site) dial(ctx context.Context, addr netip.AddrPort) error {
	s.mu.Lock()
	silent := s.hosts[addr.Addr().As4()[3]-1].silent
	s.mu.Unlock()

	takes, err := 3*time.Millisecond, error(nil)
	if silent {
		takes, err = 2*time.Second, os.ErrDeadlineExceeded
	}
	select {
	case <-time.After(takes):
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// set changes a host, and sends the members.
func (s *site) set(n int, edit func(*host)) {
	s.mu.Lock()
	edit(&s.hosts[n])
	s.mu.Unlock()
	s.publish()
}

func (s *site) publish() {
	members := s.members()
	var suspects []string
	for n, h := range s.hosts {
		if h.suspected {
			suspects = append(suspects, members[n].Name)
		}
	}
	s.src.set(func(v *client.View) {
		v.Members, v.Suspects, v.Confidence = members, suspects, &api.Confidence{Synced: true, Measured: true}
		v.Connected, v.Since, v.Updated = true, s.connection, time.Now()
	})
	synctest.Wait()
}

func (s *site) members() (list []api.Member) {
	for n, h := range s.hosts {
		m := api.Member{Name: string(rune('a' + n)), Addr: net.IPv4(192, 0, 2, byte(n+1)), Status: api.StatusAlive}
		if h.failed {
			m.Status = api.StatusFailed
		}
		for _, name := range slices.Sorted(maps.Keys(sitePorts)) {
			i := service.Instance{ID: name, Name: name, Port: sitePorts[name], Weight: 100, Status: service.Passing, Drain: h.drains}
			if h.critical {
				i.Status = service.Critical
			}
			i.Tags = map[string][]string{"shop": {"route=shop.example.com"}, "other": h.routes}[name]
			if name != "www" || n == 0 {
				m.Registered = append(m.Registered, i)
			}
		}
		list = append(list, m)
	}
	return append(list, api.Member{Name: "lb", Addr: net.IPv4(192, 0, 2, 9), Status: api.StatusAlive})
}

func (s *site) owners() []api.Entry {
	entries := []api.Entry{{Key: route.Prefix + "shop.example.com", Value: []byte("shop")}}
	for _, h := range s.hosts {
		for _, tag := range h.routes {
			entries = append(entries, api.Entry{Key: route.Prefix + strings.TrimPrefix(tag, "route="), Value: []byte("other")})
		}
	}
	return entries
}

// setRoutes gives the service other on a host these paths below example.com, and the loop the new table.
func (s *site) setRoutes(n int, paths ...int) {
	s.set(n, func(h *host) {
		h.routes = nil
		for _, path := range paths {
			h.routes = append(h.routes, fmt.Sprint("route=example.com/", path))
		}
	})
	s.table, _ = s.table.Find(s.options.Config.Rules(), s.members(), s.owners())
	s.loop.SetTable(s.t.Context(), s.table)
	synctest.Wait()
}

// losePower lets the cluster suspect a host, and mark it as failed four seconds later.
func (s *site) losePower(n int) {
	s.set(n, func(h *host) { h.silent, h.suspected = true, true })
	s.sleep(4 * time.Second)
	s.set(n, func(h *host) { h.suspected, h.failed = false, true })
}
