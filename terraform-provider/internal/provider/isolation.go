package provider

import (
	"context"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file refuses a plan whose change of the store no other member could confirm. Its apply would
// fail at that change, perhaps after it has destroyed the machines that it was meant to replace.

var adviceAlone = "If the other members are gone for good, remove each with `" + suggest.Command("gossip force-leave NAME") +
	"` on the host of the agent; its isolation ends some seconds later. Otherwise, wait until the agent reaches them, " +
	"or use another agent."

// isolationCheck has the agent's answer, so that a plan asks only once for all its resources.
type isolationCheck struct {
	once  sync.Once
	alone *session.AloneError // nil unless the agent is isolated and alone
}

// refuseWhileAlone adds an error if the agent is isolated and alone, unless the plan has a join, which
// may end that. sh is nil while Terraform only validates.
func (sh *shared) refuseWhileAlone(ctx context.Context, diags *diag.Diagnostics) {
	if sh == nil || sh.applying.Load() {
		return
	}

	check := &sh.isolation
	check.once.Do(func() {
		check.alone = sh.agent.Isolation(ctx)
		if check.alone != nil && !sh.order.hasJoin() {
			sh.order.pause(ctx, sh.applying.Load) // Terraform may plan a join beside this resource
		}
	})
	if check.alone == nil || sh.order.hasJoin() || sh.applying.Load() {
		return
	}

	diags.AddError("No other member could confirm this change", explain(check.alone)+"\n\n"+adviceAlone+
		" Then plan again. If a gossip_join of this plan ends the isolation, add it to `depends_on`.")
}
