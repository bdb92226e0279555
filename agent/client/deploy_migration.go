package client

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

// migrates reports whether a host is known to run a migration of a rollout's candidate. The one-shots
// of a host that is rolling back do not count: the wait for the rollback includes them.
func migrates(r api.Rollout) bool {
	onHost := func(m api.RolloutMember) bool {
		return m.Code == protocol.WaitMigration && m.Phase != api.PhaseReturning
	}
	return r.Code == protocol.WaitMigration || slices.ContainsFunc(r.Members, onHost)
}

// awaitMigration pauses before the next look at the migration of another deploy. It returns an error
// if ctx ends, or if this deploy has been waiting for its whole timeout.
// Its tests are in simulation/clusters/rollouts/migration_test.go.
func (d *deploy) awaitMigration(ctx context.Context, other api.Deploy) error {
	if d.migrationSeen.IsZero() {
		d.migrationSeen = time.Now()
	}
	if time.Since(d.migrationSeen) >= d.timeout() {
		return fmt.Errorf("%s was not deployed, because the deploy of %s still runs a migration after %v; "+
			"repeat the command to wait again, or first stop the migration with %s",
			d.id, idOf(other), d.timeout(), d.command("gossip rollout abort", other.ID))
	}

	d.note("waiting up to %v, because the deploy of %s runs a migration; if it hangs, run %s",
		d.timeout(), idOf(other), d.command("gossip rollout abort", other.ID))
	if !pause(ctx) {
		return fmt.Errorf("%w: the deploy of %s has not started, because that of %s runs a migration",
			ctx.Err(), d.id, idOf(other))
	}
	return nil
}
