package node

import (
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// takeoverPause is the pause between two passes of followTakeovers. It batches the changes of a busy
// cluster.
const takeoverPause = 100 * time.Millisecond

// followTakeovers lets the registry notice takeovers, until the agent stops. In a takeover, another
// instance replaces an instance of this agent, as when a database replica becomes the primary.
// After each change, the registry compares the old and the new view of each site. In this site all
// services count, and in other sites only the services with a failover rule. The cluster gets the
// same views of this site, because a takeover also ends holds.
func (a *Agent) followTakeovers() {
	allServices := func(string) bool { return true }
	last, changes := a.sites.Watch()
	for {
		select {
		case <-changes.Local:
		case <-changes.Sites:
		case <-a.life.Done():
			return
		}

		next, nextChanges := a.sites.Watch()
		a.cluster.NoteInstances(last.Local, next.Local)
		a.services.NoteTakeovers("", last.Local, next.Local, allServices)
		for _, site := range next.Sites {
			old := &view.Snapshot{} // for a new site
			if was := last.Site(site.Name); was != nil {
				old = was.Snapshot
			}
			a.services.NoteTakeovers(site.Name, old, site.Snapshot, next.HasRule)
		}

		last = next
		changes = nextChanges
		if life.Sleep(a.life, takeoverPause) != nil {
			return
		}
	}
}
