package cluster

import (
	"sync"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// The files of a new host can be written without its cluster, as for a machine image. So a newly invited
// agent takes the name of its site from the first member that knows it. Each exchange of state has that
// name. Until then, the agent is not ready, and passes no name on.

// askSitePause is the time between two questions for the name of the site, in probe intervals.
const askSitePause = 2

// siteSearch is the state of an agent that learns the name of its site.
type siteSearch struct {
	save func(name string) // nil if the agent does not learn the name
	end  sync.Once
}

// LearnSite makes the agent take the name of its site from its cluster. It passes the result to save,
// which may block. Call it before Listen.
func (c *Cluster) LearnSite(save func(name string)) {
	c.site.save = save
	c.mu.Lock()
	defer c.mu.Unlock()
	c.search.SiteUnknown = true
}

// announcedSite returns the name of the site for other members, or "" while it is unknown.
func (c *Cluster) announcedSite() string {
	if c.Search().SiteUnknown {
		return ""
	}
	return c.view.Datacenter()
}

// adoptSite ends the search with a name, unless that is invalid or the search is over.
func (c *Cluster) adoptSite(name string) {
	if c.site.save == nil || config.CheckDatacenter(name) != nil {
		return
	}

	c.site.end.Do(func() {
		if name != c.view.Datacenter() {
			c.log.Info("using the name of the site that its members have", "datacenter", name)
		}
		c.view.SetDatacenter(name)
		c.site.save(name)
		c.updateSearch(func(s *ready.Search) { s.SiteUnknown = false })
	})
}

// askForSite exchanges state with members while the agent waits for nothing but the name of its site.
// That happens if it has joined another new agent, and has heard of the older members only by gossip.
func (c *Cluster) askForSite() {
	waitsOrKnows := func(snap *view.Snapshot) bool {
		return snap.Confidence.Reason(view.WaitSite) != "" || !c.Search().SiteUnknown
	}
	for c.view.Await(c.life, waitsOrKnows) && c.Search().SiteUnknown {
		for _, m := range c.view.Roster().RandomPeers(1, (*view.Member).RunsGossip) {
			c.gossip.Exchange(m.Name, m.AddrPort().String())
		}
		if life.Sleep(c.life, askSitePause*c.gossip.ProbeInterval()) != nil {
			return
		}
	}
}
