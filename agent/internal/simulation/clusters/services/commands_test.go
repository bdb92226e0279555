package services

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/service"
)

// A command of an operator takes traffic only from the instance that it names, or from a backup or
// last resort that a better instance replaces. This file tests that with whole agents, for DNS and for
// the members that load balancers read. lbsync/internal/decide/commands_test.go continues from there.

// condition is the state of an instance before and during the commands.
type condition string

const (
	healthy condition = "healthy"
	crashed condition = "crashed"
	slow    condition = "slow" // its check times out
)

const (
	backupHost = 0 // also the reader
	namedHost  = 1 // the commands apply to it
)

// mix is the state of a service.
type mix struct {
	hosts  [3]condition // from namedHost on
	backup bool
}

func (m mix) hostsWith(conditions ...condition) (hosts []int) {
	for n, c := range m.hosts {
		if slices.Contains(conditions, c) {
			hosts = append(hosts, namedHost+n)
		}
	}
	return hosts
}

// mayLose reports whether a command may take the traffic from a host, if the hosts in serving get it.
func (m mix) mayLose(host int, serving []int) bool {
	healthyServes := slices.ContainsFunc(m.hostsWith(healthy), func(n int) bool { return slices.Contains(serving, n) })
	switch {
	case host == namedHost:
		return true
	case host == backupHost:
		return healthyServes
	case slices.Contains(m.hostsWith(slow), host):
		return healthyServes || slices.Contains(serving, backupHost)
	}
	return false
}

// procedures has the commands, each followed by those that undo it.
var procedures = map[string][]func(*databases){
	"drain":                   onAndOff(api.ServiceMaintenanceRequest{ID: "db", Drain: true}),
	"drain of the node":       onAndOff(api.ServiceMaintenanceRequest{Drain: true}),
	"maintenance":             onAndOff(api.ServiceMaintenanceRequest{ID: "db"}),
	"maintenance of the node": onAndOff(api.ServiceMaintenanceRequest{}),
	"update":                  {updateService},
	"undamp":                  {undamp},
	"tags":                    {setTag},
	"rm and register":         {deregister, register, register},
	"upgrade":                 {func(d *databases) { d.restart(namedHost) }},
	"reboot":                  {preStop, powerOff, startAgent},
	"leave":                   {leave, startAgent},
	"force-leave":             {preStop, powerOff, forceLeave, startAgent},
}

func onAndOff(off api.ServiceMaintenanceRequest) []func(*databases) {
	on := off
	on.On = true
	return []func(*databases){
		func(d *databases) { d.Must(d.Nth(namedHost).Client().ServiceMaintenance(d.T.Context(), on)) },
		func(d *databases) { d.Must(d.Nth(namedHost).Client().ServiceMaintenance(d.T.Context(), off)) },
	}
}

// updateService restarts the program, as a deploy does on each host. That does not repair it.
func updateService(d *databases) {
	result := d.results[namedHost].Load().(service.Status)
	restarted := false
	restart := func(context.Context) error {
		restarted = true
		d.set(service.Critical, namedHost)
		d.set(result, namedHost)
		return nil
	}

	req := api.ServiceUpdateRequest{Service: "db", CheckTimeout: 5 * time.Second}
	err := d.Nth(namedHost).Client().ServiceUpdate(d.T.Context(), req, restart, func(api.ServiceUpdateRecord) {})
	if !restarted || (err != nil && result == healthyDB) {
		d.T.Fatalf("the update has failed: %v", err)
	}
}

func undamp(d *databases) {
	_, err := d.Nth(namedHost).Client().Undamp(d.T.Context(), api.UndampRequest{})
	d.Must(err)
}

func setTag(d *databases) {
	d.Must(d.Nth(namedHost).Client().UpdateTags(d.T.Context(), map[string]string{"rack": "2"}, nil))
}

func register(d *databases) {
	d.Must(d.Register(namedHost, `{"name": "db", "port": 80, "check": {"http": "/", "interval": "2s"}}`))
}

func deregister(d *databases) {
	d.Must(d.Nth(namedHost).Client().ServiceDeregister(d.T.Context(), "db"))
}

func preStop(d *databases) {
	req := api.ServiceUpdateRequest{Action: update.ActionPreStop}
	d.Must(d.Nth(namedHost).Client().ServiceUpdate(d.T.Context(), req, nil, func(api.ServiceUpdateRecord) {}))
}

// powerOff stops the program, the agent and then the host.
func powerOff(d *databases) {
	result := d.results[namedHost].Load()
	d.set(service.Critical, namedHost)
	d.Stop(inmemory.Name(namedHost))
	d.off.Store(true)
	time.Sleep(20 * time.Second)
	d.results[namedHost].Store(result)
}

func startAgent(d *databases) {
	d.off.Store(false)
	d.StartNth(namedHost, nil)
	d.Sees(4, inmemory.Everyone, 30*time.Second)
}

func leave(d *databases) {
	d.Must(d.Nth(namedHost).Client().Leave(d.T.Context()))
	d.Stop(inmemory.Name(namedHost))
}

func forceLeave(d *databases) {
	d.Must(d.Nth(backupHost).Client().ForceLeave(d.T.Context(), inmemory.Name(namedHost), false))
}

// resolve returns the hosts in the answer of DNS.
func (d *databases) resolve() (hosts []int) {
	conn, err := d.sockets[0].Load().Dial(d.T.Context(), "udp", d.Nth(0).DNSAddr()) // shared, so it stays open
	d.Must(err)

	name := dnsmessage.MustNewName("db.service.gossip.")
	msg := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: name, Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}}}
	query, err := msg.Pack()
	d.Must(err)
	_, err = conn.Write(query)
	d.Must(err)

	packet := make([]byte, 512)
	n, err := conn.Read(packet)
	d.Must(err)
	d.Must(msg.Unpack(packet[:n]))
	for _, record := range msg.Answers {
		hosts = append(hosts, int(record.Body.(*dnsmessage.AResource).A[3]))
	}
	slices.Sort(hosts)
	return hosts
}

// serving returns the hosts that get traffic. DNS and the members of RPC must agree on them.
func (d *databases) serving() (hosts []int) {
	members, _, err := d.Nth(0).Client().Nodes(d.T.Context())
	d.Must(err)
	for _, one := range service.Select(api.Candidates(members, service.Selector{Name: "db"})) {
		for n := range d.results {
			if one.Traffic == service.TrafficActive && one.Node.Name == inmemory.Name(n) {
				hosts = append(hosts, n)
			}
		}
	}

	slices.Sort(hosts)
	if resolved := d.resolve(); !slices.Equal(resolved, hosts) {
		d.T.Fatalf("DNS has the hosts %v, but RPC has %v", resolved, hosts)
	}
	return hosts
}

// testCommands runs each procedure in a new cluster with the mix.
func testCommands(t *testing.T, m mix) {
	configure := func(cfg *agent.Config) {
		if cfg.NodeName == inmemory.Name(namedHost) {
			cfg.Services = nil // only a registered service can be removed by a command
		}
		if cfg.NodeName == inmemory.Name(backupHost) && m.backup {
			cfg.Tags = map[string]string{"svc:db": "80,p=1"}
		}
	}

	for name, commands := range procedures {
		t.Run(fmt.Sprint(name, " ", m), func(t *testing.T) {
			t.Parallel()
			simulateDatabases(t, configure, []service.Status{healthyDB, healthyDB, healthyDB}, func(d *databases) {
				d.tryCommands(m, commands)
			})
		})
	}
}

// tryCommands fails the test if a command takes the traffic from a host that must keep it.
func (d *databases) tryCommands(m mix, commands []func(*databases)) {
	register(d)
	time.Sleep(time.Minute + 2*checkBound) // the instances have then passed together, so none is a standby
	d.set(hangingDB, m.hostsWith(slow)...)
	d.set(service.Critical, m.hostsWith(crashed)...)
	before := d.serving()
	if len(before) == 0 && len(m.hostsWith(crashed)) < len(m.hosts) {
		d.T.Fatal("no host has traffic before the commands")
	}

	for n, command := range commands {
		command(d)
		time.Sleep(2 * checkBound)
		after := d.serving()
		for _, host := range before {
			if !slices.Contains(after, host) && !m.mayLose(host, after) {
				d.T.Fatalf("command %d moves the traffic from the hosts %v to %v", n+1, before, after)
			}
		}
		before = after
	}
}

// In these mixes, the service depends on instances that time out. TestCommandsInAllMixes has the others.
func TestCommandsDuringTimeouts(t *testing.T) {
	t.Parallel()
	for _, named := range []condition{crashed, slow} {
		testCommands(t, mix{hosts: [3]condition{named, slow, slow}})
	}
}

// The commands that spare a hanging instance must not hide its successor.
func TestPromotionDuringCommands(t *testing.T) {
	t.Parallel()
	pair := []service.Status{standbyDB, healthyDB}
	beginMaintenance := procedures["maintenance"][0]

	withDatabases(t, "in maintenance", nil, pair, func(d *databases) {
		d.set(hangingDB, 2)
		beginMaintenance(d)
		d.serves("2", 10*time.Second)
		d.set(healthyDB, namedHost)
		d.serves("", 10*time.Second)
	})
	withDatabases(t, "in maintenance and out of sight", nil, pair, func(d *databases) {
		d.set(hangingDB, 2)
		beginMaintenance(d)
		powerOff(d)
		d.serves("", 10*time.Second)
	})
	withDatabases(t, "out of sight during a reboot", nil, pair, func(d *databases) {
		d.set(hangingDB, 2)
		preStop(d)
		powerOff(d)
		d.serves("", 10*time.Second)
	})
	withDatabases(t, "a repair in an earlier maintenance is none", nil, pair, func(d *databases) {
		beginMaintenance(d)
		d.serves("2", 10*time.Second)
		d.set(hangingDB, 2)
		d.set(healthyDB, namedHost)
		d.serves("2", 10*time.Second)
	})
}

// Host 2 times out, and host 1 dies with a critical check. The slow host keeps its traffic only if host 1
// is known to be no standby.
func TestLossOfACriticalInstance(t *testing.T) {
	t.Parallel()
	together := func(d *databases, duration time.Duration) {
		d.set(healthyDB, 1, 2)
		d.serves("1 2", duration)
	}
	for name, tt := range map[string]struct {
		before func(*databases)
		serves string
	}{
		"an equal": {func(d *databases) { together(d, time.Minute) }, "2"},
		"an equal that was slow first": {func(d *databases) {
			together(d, time.Minute)
			d.set(hangingDB, 1, 2)
			time.Sleep(time.Minute)
		}, "2"},
		"a standby":          {func(*databases) { time.Sleep(time.Minute) }, ""},
		"a short switchover": {func(d *databases) { together(d, 30*time.Second) }, ""},
		"a former primary": {func(d *databases) {
			d.set(standbyDB, 2)
			d.set(healthyDB, 1)
			time.Sleep(2 * time.Minute)
			together(d, 0)
		}, ""},
		"a former equal": {func(d *databases) {
			together(d, time.Minute)
			d.set(standbyDB, 1)
			together(d, checkBound) // host 2 must pass once more, or host 1 has replaced it
		}, ""},
		"an equal that the agent has forgotten": {func(d *databases) {
			together(d, time.Minute)
			d.set(standbyDB, 1)
			d.restart(2)
			time.Sleep(10 * time.Second)
		}, ""},
	} {
		withDatabases(t, name, nil, []service.Status{standbyDB, healthyDB}, func(d *databases) {
			tt.before(d)
			d.set(hangingDB, 2)
			d.set(service.Critical, 1)
			d.serves("2", time.Second)
			powerOff(d)
			d.serves(tt.serves, 10*time.Second)
		})
	}
}
