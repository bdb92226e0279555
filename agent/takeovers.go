package agent

import (
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// takeoverPause is the pause between two passes of followTakeovers. It batches the changes of a busy
// cluster.
const takeoverPause = 100 * time.Millisecond

// followTakeovers passes each change of the views to the registry, until the agent stops. So the
// registry notices when another instance may have replaced one of its own, such as a promoted
// replica. Instances in other sites count only for services with a failover rule.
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
		a.services.NoteTakeovers(last.Local, next.Local, allServices)
		for _, site := range next.Sites {
			old := &view.Snapshot{} // for a new site
			if was := last.Site(site.Name); was != nil {
				old = was.Snapshot
			}
			a.services.NoteTakeovers(old, site.Snapshot, next.HasRule)
		}

		last = next
		changes = nextChanges
		if life.Sleep(a.life, takeoverPause) != nil {
			return
		}
	}
}
