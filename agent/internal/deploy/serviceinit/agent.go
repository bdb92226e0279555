package serviceinit

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/suggest"
)

// localAgent adds the questions about releases.
type localAgent struct{ *setup.LocalAgent }

// release returns the cluster's release of a service, or "" if there is none. In a rollout, it is
// the one that this host should run now.
func (a localAgent) release(ctx context.Context, name string) (string, error) {
	if a.Client == nil {
		return "", errors.New("the agent does not run")
	}
	e, _, err := a.KVGet(ctx, api.DeployKey(name))
	return string(e.Value), err
}

// checkNoMigration returns an error if a deploy runs a migration on this host. In its pause, the
// host serves and lacks the release, so even an unchanged command would install, and end it.
func (a localAgent) checkNoMigration(ctx context.Context, name string) error {
	r, _ := a.RolloutStatus(ctx, api.RolloutStatusRequest{Key: api.DeployKey(name)}) // fails without a deploy
	for _, m := range r.Members {
		if m.Name == a.Name && m.Code == protocol.WaitMigration {
			return fmt.Errorf("a deploy of %s runs a migration on this host, which an install would stop; "+
				"wait for its end, or run '%s'", name, suggest.Command("gossip rollout abort", r.ID))
		}
	}
	return nil
}

// lateOrder returns the order that the agent would give for an install outside a deploy.
func (a localAgent) lateOrder(ctx context.Context, name string) protocol.Order {
	// Without the list, a failed one-shot fails the install, and the tags of the images decide.
	key := api.DeployKey(name)
	list, _ := a.RolloutList(ctx, key)
	order := protocol.Order{AfterUndo: afterUndo(list)}

	entry, _, _ := a.KVGet(ctx, key)
	if at := slices.IndexFunc(list, func(r api.Rollout) bool { return r.Version == entry.Version }); at >= 0 {
		order.Builds = protocol.Builds(list[at].Builds)
	}
	if order.Builds != "" {
		status, err := a.DeployStatus(ctx, name)
		otherServes := func(h api.DeployHost) bool { return h.Name != a.Name && h.Serves && h.State != api.HostDown }
		order.Alone = err == nil && !slices.ContainsFunc(status.Hosts, otherServes)
	}
	return order
}

// afterUndo reports whether the last deploy that has changed the release was an undo.
func afterUndo(list []api.Rollout) bool {
	for _, r := range list {
		if r.State == api.RolloutPromoted && !r.Options.Restart && !r.Options.Repair {
			return r.Undoes != ""
		}
	}
	return false
}
