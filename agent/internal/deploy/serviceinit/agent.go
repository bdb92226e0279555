package serviceinit

import (
	"context"
	"errors"
	"fmt"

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

// afterUndo reports whether the last deploy that has changed the release was an undo.
func (a localAgent) afterUndo(ctx context.Context, name string) bool {
	list, _ := a.RolloutList(ctx, api.DeployKey(name)) // without it, a failed one-shot fails the install
	for _, r := range list {
		if r.State == api.RolloutPromoted && !r.Options.Restart && !r.Options.Repair {
			return r.Undoes != ""
		}
	}
	return false
}
