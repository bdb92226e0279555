package services

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/service"
)

// silence lets the agents of some hosts stop answering, while their services accept connections. It
// returns when the reader has had the time to mark them as failed.
func (d *databases) silence(hosts ...int) {
	d.Net.Drop(func(from, to netip.AddrPort) bool {
		return slices.ContainsFunc(hosts, func(n int) bool { return from == inmemory.Addr(n) || to == inmemory.Addr(n) })
	})
	time.Sleep(30 * time.Second)
}

// The agents cannot tell overloaded hosts from frozen ones, so both keep their traffic until the limit.
func TestMostHostsOfAServiceFail(t *testing.T) {
	three := []service.Status{healthyDB, healthyDB, healthyDB}
	const steady = 70 * time.Second

	withDatabases(t, "two of three", nil, three, func(d *databases) {
		time.Sleep(steady)
		d.silence(1)
		d.serves("2 3", time.Second)
		d.silence(1, 2)
		d.serves("1 2 3", 3*time.Minute)
		time.Sleep(2 * time.Minute)
		d.serves("3", time.Second)
	})
	withDatabases(t, "one returns", nil, three, func(d *databases) {
		time.Sleep(steady)
		d.silence(1, 2)
		d.serves("1 2 3", time.Second)
		d.silence(1)
		time.Sleep(time.Minute)
		d.serves("2 3", time.Second)
	})
	withDatabases(t, "a single host is not even probed", nil, three, func(d *databases) {
		time.Sleep(steady)
		d.Stop(inmemory.Name(1))
		time.Sleep(10 * time.Second)
		d.serves("2 3", time.Minute)
		if n := d.probes.Load(); n > 0 {
			d.T.Errorf("%d connections to the service", n)
		}
	})
	withDatabases(t, "a promoted standby", nil, []service.Status{healthyDB, healthyDB, standbyDB}, func(d *databases) {
		time.Sleep(steady)
		d.silence(1, 2)
		d.set(healthyDB, 3)
		d.serves("3", 2*time.Minute)
	})
}
