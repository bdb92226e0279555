package services

import (
	"fmt"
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
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// roles is a cluster in which host 0 reads, and the others have the tag role=web.
type roles struct {
	*clustertest.Cluster
	listens [4]atomic.Int32 // the open port of each host, or 0
	tests   atomic.Int32    // of ports
}

// roleBound is the interval of the test of a role's ports, and the time in which its result spreads.
const roleBound = 3 * time.Second

// withRoles runs a test with the hosts 0 to 2, of which 1 and 2 listen on port 80.
func withRoles(t *testing.T, name string, test func(*roles)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		clustertest.Simulate(t, func(t *testing.T) {
			r, dir := new(roles), t.TempDir()
			r.listens[1].Store(80)
			r.listens[2].Store(80)
			network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})
			launch := func(addr netip.AddrPort, cfg agent.Config) *clustertest.Agent {
				n := int(addr.Addr().As4()[3])
				cfg.DataDir = filepath.Join(dir, cfg.NodeName)
				if n > 0 && len(cfg.Tags) == 0 {
					cfg.Tags = map[string]string{"role": "web"}
				}
				return clustertest.StartAgent(t, network, addr, cfg, host.Host{PortClosed: func(port uint16) bool {
					r.tests.Add(1)
					return r.listens[n].Load() != int32(port)
				}})
			}
			r.Cluster = &clustertest.Cluster{Cluster: inmemory.New(t, network, launch)}
			defer r.End()
			r.Form(3, nil)
			test(r)
		})
	})
}

// define registers web on a host. fields are further ones of the definition.
func (r *roles) define(n int, fields string) {
	r.Must(r.Register(n, fmt.Sprintf(`{"name": "web", "check": {"ttl": "1h", "status": "passing"}, %s}`, fields)))
}

func webHosts(snap *view.Snapshot) (hosts []string) {
	for _, d := range service.Select(snap.Candidates(service.Selector{Name: "web", FoldCase: true})) {
		if d.Traffic == service.TrafficActive {
			hosts = append(hosts, strings.TrimLeft(d.Node.Name, "n0"))
		}
	}
	return hosts
}

// settles requires that the reader soon gives the traffic to these hosts.
func (r *roles) settles(want string) {
	r.T.Helper()
	time.Sleep(roleBound)
	if got := strings.Join(webHosts(r.Nth(0).View().Load()), " "); got != want {
		r.T.Fatalf("traffic goes to the hosts %q, want %q", got, want)
	}
}

// stays requires that a host gets traffic, or none, in each view of the reader until end is called.
func (r *roles) stays(n int, serves bool) (end func()) {
	var ended atomic.Bool
	clustertest.EachRevision(r.Nth(0), func(snap *view.Snapshot) {
		if got := webHosts(snap); !ended.Load() && slices.Contains(got, fmt.Sprint(n)) != serves {
			r.T.Errorf("traffic goes to the hosts %q for a moment", got)
		}
	})
	return func() { ended.Store(true) }
}

func TestRoleWithoutAProgram(t *testing.T) {
	t.Parallel()
	withRoles(t, "a new host", func(r *roles) {
		r.define(1, `"port": 80`)
		end := r.stays(3, false)
		r.StartNth(3, nil)
		time.Sleep(time.Minute)
		r.settles("1 2")
		end()

		r.listens[3].Store(80)
		r.settles("1 2 3")
		r.listens[3].Store(0)
		r.settles("1 2")
	})
	withRoles(t, "a retired host", func(r *roles) {
		r.define(1, `"port": 80`)
		r.define(2, `"port": 80`)
		r.Must(r.Register(2, `{"name": "exporter"}`))
		r.FailCheck(2)
		r.listens[2].Store(0)
		r.settles("1")

		end := r.stays(2, false)
		r.Must(r.Nth(2).Client().ServiceDeregister(r.T.Context(), "web"))
		r.settles("1")
		end()

		r.listens[2].Store(80)
		r.settles("1 2")
	})
	withRoles(t, "a reboot before the program starts", func(r *roles) {
		r.define(1, `"port": 80`)
		r.settles("1 2")
		r.Stop(inmemory.Name(2))
		r.listens[2].Store(0)
		time.Sleep(time.Minute)

		defer r.stays(2, false)()
		r.StartNth(2, nil)
		r.settles("1")
	})
	withRoles(t, "a tag that is set later, in another case", func(r *roles) {
		r.define(1, `"port": 80`)
		r.StartNth(3, func(cfg *agent.Config) { cfg.Tags = map[string]string{"rack": "1"} })
		r.settles("1 2")
		r.Must(r.Nth(3).Client().UpdateTags(r.T.Context(), map[string]string{"role": "WEB"}, nil))
		r.settles("1 2")

		r.Must(r.Nth(3).Client().UpdateTags(r.T.Context(), nil, []string{"role"}))
		r.settles("1 2")
		if m, _ := r.Nth(0).View().Load().Member(inmemory.Name(3)); len(m.Registered) > 0 {
			r.T.Errorf("without the tag, the host has %+v", m.Registered)
		}
	})
	withRoles(t, "another port needs the tag port", func(r *roles) {
		r.listens[2].Store(81)
		r.define(1, `"port": 80`)
		r.settles("1")
		r.Must(r.Nth(2).Client().UpdateTags(r.T.Context(), map[string]string{"port": "81"}, nil))
		r.settles("1 2")
	})
	withRoles(t, "the last definition goes", func(r *roles) {
		r.listens[2].Store(0)
		r.define(1, `"port": 80`)
		r.settles("1")
		r.Must(r.Nth(1).Client().ServiceDeregister(r.T.Context(), "web"))
		r.settles("1 2")
	})
}

func TestRoleKeepsItsTraffic(t *testing.T) {
	t.Parallel()
	withRoles(t, "in a move from tags to definitions", func(r *roles) {
		defer r.stays(1, true)()
		defer r.stays(2, true)()
		r.define(1, `"port": 80`)
		r.settles("1 2")
		r.Stop(inmemory.Name(2))
		r.StartNth(2, nil)
		r.settles("1 2")
		r.define(2, `"port": 80`)
		r.settles("1 2")
	})
	withRoles(t, "with any port of the service", func(r *roles) {
		r.define(1, `"port": 79`)
		r.define(1, `"id": "second", "port": 80`)
		r.settles("1 1 2")
	})
	withRoles(t, "with only tags", func(r *roles) {
		defer r.stays(1, true)()
		r.StartNth(3, nil)
		r.settles("1 2 3")

		defer r.stays(3, true)()
		r.Stop(inmemory.Name(3))
		r.StartNth(3, nil)
		r.settles("1 2 3")
		if n := r.tests.Load(); n > 0 {
			r.T.Errorf("%d ports were tested", n)
		}
	})
	for name, fields := range map[string]string{
		"beside a dynamic port": `"port": 32768, "meta": {"gossip-dynamic-port": "true"}`,
		"beside a portless one": `"port": 0`,
	} {
		withRoles(t, name, func(r *roles) {
			defer r.stays(2, true)()
			r.define(1, fields)
			r.settles("1 2")
		})
	}
	withRoles(t, "beside the tag of a host in maintenance", func(r *roles) {
		defer r.stays(2, true)()
		r.Must(r.Nth(1).Client().UpdateTags(r.T.Context(), map[string]string{"port": "81"}, nil))
		r.Must(r.Nth(1).Client().ServiceMaintenance(r.T.Context(), api.ServiceMaintenanceRequest{On: true}))
		r.settles("2")
	})
}

// The host of a role without a program is critical, but no standby that may have been promoted.
func TestLossOfARoleEndsNoFailOpen(t *testing.T) {
	t.Parallel()
	onlyTag := func(cfg *agent.Config) {
		if cfg.NodeName == inmemory.Name(namedHost) {
			cfg.Services = nil
			cfg.Tags = map[string]string{"role": "db"}
		}
	}
	withDatabases(t, "its host dies", onlyTag, []service.Status{standbyDB, healthyDB}, func(d *databases) {
		d.set(hangingDB, 2)
		d.serves("2", time.Second)
		powerOff(d)
		d.serves("2", 10*time.Second)
	})
}
