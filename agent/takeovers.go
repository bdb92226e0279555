package agent

import (
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// takeoverRest merges the changes of a busy cluster for followTakeovers.
const takeoverRest = 100 * time.Millisecond

// followTakeovers shows the registry the other instances of its services, until the agent stops. Those in
// other sites count for services with a failover rule.
func (a *Agent) followTakeovers() {
	last, changes := a.sites.Watch()
	for {
		select {
		case <-changes.Local:
		case <-changes.Sites:
		case <-a.life.Done():
			return
		}
		next, newer := a.sites.Watch()
		a.services.NoteTakeovers(last.Local, next.Local, func(string) bool { return true })
		for _, site := range next.Sites {
			old := &view.Snapshot{}
			if was := last.Site(site.Name); was != nil {
				old = was.Snapshot
			}
			a.services.NoteTakeovers(old, site.Snapshot, next.HasRule)
		}
		last = next
		changes = newer
		if life.Sleep(a.life, takeoverRest) != nil {
			return
		}
	}
}
