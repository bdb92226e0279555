package node

import (
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/gateway"
)

// chooseDatacenter gives an invited agent without the setting datacenter the name of its site. An agent
// that is new in its cluster asks the members. Any other keeps the name that it has had, because its
// clients rely on that.
func (a *Agent) chooseDatacenter() {
	if !config.LearnsDatacenter(a.cfg) {
		a.saveDatacenter(config.DefaultDatacenter) // a learned name must not return if the setting is removed
		return
	}

	if a.folder != nil && config.CheckDatacenter(a.folder.Site()) == nil {
		a.View().SetDatacenter(a.folder.Site())
	}
	if a.storeSync.Unfounded() {
		a.cluster.LearnSite(a.saveDatacenter)
	}
}

// saveDatacenter keeps a name for the next run. The default needs no record.
func (a *Agent) saveDatacenter(name string) {
	if name == config.DefaultDatacenter {
		name = ""
	}
	if a.folder != nil {
		a.folder.SaveSite(name)
	}
}

// openSites prepares the links to other sites (datacenters). a.sites follows the copies of their
// services in the store, and the gateway connects to the sites. Start configures the gateway later,
// when the agent can send entries.
func (a *Agent) openSites() {
	log := a.logs.Logger("sites")
	a.sites = sites.Follow(a.life, sites.Config{
		Store: a.kv,
		View:  a.View(),
		Zones: append([]string{a.cfg.DNSZone}, a.cfg.DNS.AltZones...),
		Now:   a.host.Now,
		Log:   log,
	})
	a.life.Go(a.followTakeovers)

	a.gateway = gateway.New(a.life, gateway.Config{
		Self:      a.cfg.NodeName,
		Store:     a.kv,
		Directory: a.sites,
		Dial:      a.host.Dial,
		Now:       a.host.Now,
		Log:       log,
	})
}
