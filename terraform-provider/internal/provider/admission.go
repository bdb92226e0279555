package provider

import (
	"context"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file has what precedes each use of the cluster: the wait for an agent that still boots, and
// the warning for a lone agent. Blocks that wait for members or hosts call warnIfLone after that wait.
//
// Without depends_on, Terraform runs a block before or beside gossip_join, and the block succeeds on
// the agent alone. A refusal would break each plan for a single agent. A lock cannot help, because
// the join may begin minutes later.
//
// The plan of a resource or action does not warn: it precedes the join also with depends_on. Nor
// does a destroy, which Terraform never orders after a join.

// admit waits until the agent has reached its cluster, and warns if it is alone. Call it only before
// the first change: a later wait would hide that the change has missed the cluster.
func (sh *shared) admit(ctx context.Context, need session.Need, diags *diag.Diagnostics) error {
	lone, err := sh.agent.AwaitSynced(ctx, need)
	warnIfLone(diags, lone && err == nil)
	return err
}

// admitWithin is admit for a change whose steps have their own timeouts.
func (sh *shared) admitWithin(ctx context.Context, timeout time.Duration, need session.Need, diags *diag.Diagnostics) error {
	ctx, cancel := operation(ctx, timeout)
	defer cancel()
	return sh.admit(ctx, need, diags)
}

// admitDestroy is admit without the warning, for a deletion in the store. Other destroys do not wait:
// the other members may be gone for good.
func (sh *shared) admitDestroy(ctx context.Context) error {
	_, err := sh.agent.AwaitSynced(ctx, session.NeedEntries)
	return err
}

// warnIfLone has one summary for all blocks, so that Terraform folds their warnings into one.
func warnIfLone(diags *diag.Diagnostics, lone bool) {
	if !lone {
		return
	}
	diags.AddWarning("The agent is alone", "The agent knew no other member, so this block has read or changed only "+
		"that agent.\n\nIf a gossip_join joins the agent, add `depends_on = [gossip_join.NAME]` to this block. If the block "+
		"has been applied, check the cluster: other members have missed its event or key, and its entry or release can replace "+
		"theirs.\n\nIf the agent is meant to run alone, `gossip init` makes it a cluster of one, and ends this warning.")
}
