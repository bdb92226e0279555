package node

import (
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/gateway"
)

// openSites prepares the links to other sites (datacenters). a.sites follows the copies of their
// services in the store, and the gateway connects to the sites. Start configures the gateway later,
// when the agent can send entries.
func (a *Agent) openSites() {
	log := a.logs.Logger("sites")
	a.sites = sites.Follow(a.life, sites.Config{
		Datacenter: a.cfg.Datacenter,
		Store:      a.kv,
		View:       a.View(),
		Zones:      append([]string{a.cfg.DNSZone}, a.cfg.DNS.AltZones...),
		Now:        a.host.Now,
		Log:        log,
	})
	a.life.Go(a.followTakeovers)

	a.gateway = gateway.New(a.life, gateway.Config{
		Self:       a.cfg.NodeName,
		Datacenter: a.cfg.Datacenter,
		Store:      a.kv,
		Directory:  a.sites,
		Dial:       a.host.Dial,
		Now:        a.host.Now,
		Log:        log,
	})
}
