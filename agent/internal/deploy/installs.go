package deploy

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/follow"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Installs is what an agent knows of the installers of its host.
type Installs struct {
	*follow.Installers
	life  *life.Group
	store *entries.Store
	view  *view.Store
}

// NewInstalls returns Installs that follow no service yet. With a nil dial, they use the sockets of this host.
func NewInstalls(group *life.Group, store *entries.Store, members *view.Store, dial follow.Dial) Installs {
	installers := follow.New(group, dial)
	// Retry when the installer gets keys. A handler that has failed for lack of a key would
	// otherwise pause for up to 5 minutes.
	installers.OnKeys = func(service string) { store.RetryHandlers(api.DeployKey(service)) }
	return Installs{Installers: installers, life: group, store: store, view: members}
}

// FollowHandlers observes the services whose handler is 'gossip service install NAME'.
func (in Installs) FollowHandlers(specs []handler.EntrySpec) {
	var names []string
	for _, s := range specs {
		if name := s.Installs(); name != "" {
			names = append(names, name)
		}
	}
	in.Follow(names)
}

// CheckWorker runs the check of a worker, and returns its status and output. If the installer's
// latest report confirms the status last, it uses that report, which costs nothing. Otherwise it
// asks for a fresh observation. The gate needs one, and so does a new status, because the report may
// be older than the last observation.
func (in Installs) CheckWorker(ctx context.Context, name string, last service.Status) (service.Status, string) {
	report, _, _ := in.Report(name)
	if status, output := report.Check(); status == last {
		return status, output
	}
	return in.Look(ctx, name).Check()
}
