package provider

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file has what precedes each use of the cluster: the wait for an agent that still boots, and
// the refusal of a block that runs beside a join, which join_order.go decides.

// admit waits until the agent has reached its cluster, and refuses a change that needs a join which has
// not ended. Call it only before the first change: a later wait would hide that the change has missed
// the cluster.
func (sh *shared) admit(ctx context.Context, required session.Requirement) error {
	if required != session.RequireKeyring { // a data source asks for the keyring, also in a plan
		sh.applying.Store(true)
	}

	lone, err := sh.agent.AwaitSynced(ctx, required)
	switch {
	case err != nil, required == session.RequireKeyring:
		return err
	case required == session.RequireMembers:
		return sh.order.mayStart()
	}
	return sh.order.mayWrite(lone)
}

// admitWithin is admit for a change whose steps have their own timeouts. An event first waits for the
// joins that are in progress.
func (sh *shared) admitWithin(ctx context.Context, timeout time.Duration, required session.Requirement) error {
	if required == session.RequireMembers {
		sh.applying.Store(true)
		sh.order.awaitJoins(ctx)
	}

	ctx, cancel := operation(ctx, timeout)
	defer cancel()
	return sh.admit(ctx, required)
}

// admitRead is admit for a data source.
func (sh *shared) admitRead(ctx context.Context, required session.Requirement) error {
	lone, err := sh.agent.AwaitSynced(ctx, required)
	if err != nil {
		return err
	}
	return sh.order.mayUseResult(lone)
}

// checkRead replaces admitRead for a data source that may wait for members, and so judges afterwards.
// It gets the last view and the error of the read.
func (sh *shared) checkRead(view membership.View, err error) error {
	orderErr := sh.order.mayUseResult(view.Lone)
	if err != nil && view.Lone {
		return fmt.Errorf("%w. The agent has no cluster; if a gossip_join joins it, add that resource to `depends_on`", err)
	}
	return cmp.Or(err, orderErr)
}

// admitDestroy only waits, for a deletion in the store: Terraform never orders a destroy after a join.
// Other destroys do not wait, because the other members may be gone for good.
func (sh *shared) admitDestroy(ctx context.Context) error {
	_, err := sh.agent.AwaitSynced(ctx, session.RequireEntries)
	return err
}
