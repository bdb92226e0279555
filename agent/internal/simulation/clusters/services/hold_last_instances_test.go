package services

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/service"
)

// databases is a cluster of the hosts 0 to 3, of which 0 only reads. Host 4 can be another site.
type databases struct {
	*clustertest.Cluster
	results [5]atomic.Value // of the checks; unset on a host without an instance
	sockets [5]atomic.Pointer[simnet.Loopback]
	off     atomic.Bool  // host 1 has no power
	probes  atomic.Int64 // of service ports
}

const (
	healthyDB, standbyDB, hangingDB = service.Passing, service.Critical, check.TimedOut

	otherSite = 4
	// checkBound is the interval of the checks, and the time in which their results spread.
	checkBound = 3 * time.Second
)

// withDatabases runs a test with an instance for each result, from host 1 on.
func withDatabases(t *testing.T, name string, change func(*agent.Config), results []service.Status, test func(*databases)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simulateDatabases(t, change, results, test)
	})
}

// simulateDatabases is withDatabases without a subtest. It returns when the test has ended.
func simulateDatabases(t *testing.T, change func(*agent.Config), results []service.Status, test func(*databases)) {
	clustertest.Simulate(t, func(t *testing.T) {
		d, dir := &databases{}, t.TempDir()
		db, err := definition.ServiceFromObject(map[string]any{"name": "db", "port": 80, "check": map[string]any{"http": "/", "interval": "2s"}}, true)
		if err != nil {
			t.Fatal(err)
		}
		for i, result := range results {
			d.results[i+1].Store(result)
		}
		network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})
		network.Drop(func(from, to netip.AddrPort) bool {
			return d.off.Load() && (from == inmemory.Addr(1) || to == inmemory.Addr(1))
		})
		d.Cluster = &clustertest.Cluster{Cluster: inmemory.New(t, network, func(addr netip.AddrPort, cfg agent.Config) *clustertest.Agent {
			n := int(addr.Addr().As4()[3])
			cfg.DataDir, cfg.EnableCompression = filepath.Join(dir, cfg.NodeName), false
			if d.results[n].Load() != nil && cfg.NodeName == inmemory.Name(n) {
				cfg.Services = []definition.Service{db}
			}
			if change != nil {
				change(&cfg)
			}
			return clustertest.StartAgent(t, network, addr, cfg, d.host(n))
		})}
		defer d.End()
		d.Form(4, nil)
		test(d)
	})
}

func (d *databases) host(n int) host.Host {
	d.sockets[n].Store(new(simnet.Loopback))
	return host.Host{
		Sockets:    d.sockets[n].Load(),
		Check:      func(string) service.Status { return d.results[n].Load().(service.Status) },
		PortClosed: func(uint16) bool { return true },
		DialService: func(ctx context.Context, _, _ string) (net.Conn, error) {
			d.probes.Add(1)
			if d.off.Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			near, far := net.Pipe()
			return near, far.Close()
		},
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if sockets := d.sockets[otherSite].Load(); sockets != nil {
				return sockets.Dial(ctx, network, addr)
			}
			return nil, net.ErrClosed
		},
	}
}

func (d *databases) set(result service.Status, hosts ...int) {
	for _, n := range hosts {
		d.results[n].Store(result)
	}
	time.Sleep(checkBound)
}

func (d *databases) drain(n int) {
	if _, err := d.Agents[inmemory.Name(n)].Session().ServiceMaintenance(d.T.Context(), api.ServiceMaintenanceRequest{ID: "db", On: true, Drain: true}); err != nil {
		d.T.Fatal(err)
	}
	time.Sleep(checkBound)
}

func (d *databases) restart(n int) {
	d.Stop(inmemory.Name(n))
	d.StartNth(n, nil)
}

// serves requires that each view of the reader for some time gives the traffic to these hosts.
func (d *databases) serves(want string, duration time.Duration) {
	d.T.Helper()
	began, end := time.Now(), time.After(duration)
	for {
		snap, changed := d.Agents[inmemory.Name(0)].View().Watch()
		var hosts []string
		for _, one := range service.Select(snap.Candidates(service.Selector{Name: "db"})) {
			if one.Traffic == service.TrafficActive {
				hosts = append(hosts, strings.TrimLeft(one.Node.Name, "n0"))
			}
		}
		if got := strings.Join(hosts, " "); got != want {
			d.T.Fatalf("after %v, traffic goes to the hosts %q, want %q", time.Since(began), got, want)
		}
		select {
		case <-changed:
		case <-end:
			return
		}
	}
}

func followsOtherSite(cfg *agent.Config) {
	if cfg.NodeName == inmemory.Name(0) {
		cfg.Sites = []agent.Site{{Name: "us", Addresses: []string{cfg.RPCAddr}}}
	}
}

// addSite starts the site of followsOtherSite, with a failover rule.
func (d *databases) addSite(result service.Status) {
	d.results[otherSite].Store(result)
	d.Start(inmemory.Name(otherSite), inmemory.Addr(otherSite), func(cfg *agent.Config) { cfg.Datacenter = "us" })
	rule := api.KVWrite{Key: failover.Key("db"), Value: []byte(`{"service":"db"}`)}
	if _, err := d.Agents[inmemory.Name(0)].Session().KVWrite(d.T.Context(), api.KVWriteRequest{Writes: []api.KVWrite{rule}}); err != nil {
		d.T.Fatal(err)
	}
	time.Sleep(30 * time.Second)
}

func (d *databases) routes(want string) {
	d.T.Helper()
	time.Sleep(checkBound)
	failovers, err := d.Nth(0).Client().FailoverList(d.T.Context())
	d.Must(err)

	got := ""
	for _, f := range failovers.Active {
		if f.Service == "db" {
			got = f.Site
		}
	}
	if got != want {
		d.T.Fatalf("the clients go to the site %q, want %q", got, want)
	}
}

func TestStoppedAgent(t *testing.T) {
	only := []service.Status{healthyDB}
	stop := func(d *databases, held time.Duration) {
		d.T.Helper()
		d.Stop(inmemory.Name(1))
		d.serves("1", held)
	}
	ends := func(d *databases) {
		d.T.Helper()
		time.Sleep(40 * time.Second)
		d.serves("", time.Minute)
	}
	withDatabases(t, "until it is forgotten", func(cfg *agent.Config) { cfg.ReconnectTimeout = 15 * time.Minute }, only, func(d *databases) {
		stop(d, 6*time.Minute)
		d.probes.Store(0)
		d.off.Store(true) // a few lost packets
		d.serves("1", 3*time.Second)
		d.off.Store(false)
		d.serves("1", 9*time.Minute-3*time.Second)
		if n := d.probes.Load(); n > 0 {
			d.T.Errorf("%d connections to the database after five minutes", n)
		}
		ends(d)
	})
	withDatabases(t, "until it returns", nil, only, func(d *databases) {
		stop(d, 6*time.Minute)
		d.StartNth(1, nil)
		d.serves("1", 2*time.Minute)
	})
	withDatabases(t, "with a limit", func(cfg *agent.Config) { cfg.DNSStaleLimit = 2 * time.Minute }, only, func(d *databases) {
		stop(d, 2*time.Minute)
		ends(d)
	})
	withDatabases(t, "with a failover rule", followsOtherSite, only, func(d *databases) {
		d.addSite(standbyDB)
		stop(d, 5*time.Minute)
		ends(d)
	})
	for _, held := range []time.Duration{time.Minute, 6 * time.Minute} {
		withDatabases(t, fmt.Sprint("another host gets its address after ", held), nil, only, func(d *databases) {
			stop(d, held)
			d.off.Store(true)
			time.Sleep(10 * time.Second)
			d.off.Store(false) // its ports answer as those of the old host
			d.serves("", time.Minute)
		})
	}
	withDatabases(t, "another member gets its address at once", nil, only, func(d *databases) {
		stop(d, 6*time.Minute)
		d.Start("new", inmemory.Addr(1), func(cfg *agent.Config) { cfg.RetryJoin = []string{inmemory.Addr(0).String()} })
		time.Sleep(checkBound)
		d.serves("", time.Minute)
	})
}

// The gossip ports of the reader and of the primary close. Only that of the reader opens again.
func TestLastInstanceAfterIsolation(t *testing.T) {
	closePorts := func(d *databases, closed ...netip.AddrPort) {
		d.Net.Drop(func(from, to netip.AddrPort) bool {
			return slices.Contains(closed, from) || slices.Contains(closed, to)
		})
	}
	withDatabases(t, "the only instance", nil, []service.Status{healthyDB}, func(d *databases) {
		closePorts(d, inmemory.Addr(0), inmemory.Addr(1))
		d.serves("1", time.Minute)
		closePorts(d, inmemory.Addr(1))
		d.serves("1", 4*time.Minute)
		time.Sleep(time.Minute)
		d.serves("", time.Second)
	})
	withDatabases(t, "replaced unseen", nil, []service.Status{healthyDB, standbyDB}, func(d *databases) {
		closePorts(d, inmemory.Addr(0), inmemory.Addr(1))
		d.serves("1", time.Minute)
		d.set(healthyDB, 2)
		d.drain(2)
		closePorts(d, inmemory.Addr(1))
		time.Sleep(2 * time.Minute)
		d.serves("", time.Minute)
	})
}
