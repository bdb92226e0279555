package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/action"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

const defaultForceLeaveTimeout = time.Minute

type forceLeaveModel struct {
	Name  types.String `tfsdk:"name"`
	Prune types.Bool   `tfsdk:"prune"`
	actionModel
}

func newForceLeaveAction() action.Action {
	return &agentAction[forceLeaveModel]{
		name: "force_leave",
		description: "Marks a failed member as left, so that other members stop trying to reach it. " +
			"If the member is alive, it rejoins at once. An alive or unknown member causes a warning. " +
			"Requires Terraform 1.14 or newer.",
		attributes: map[string]schema.Attribute{
			"name": schema.StringAttribute{
				Required:            true,
				MarkdownDescription: "Node name of the member.",
				Validators:          []validator.String{stringvalidator.LengthAtLeast(1)},
			},
			"prune": optionalBool("Whether to remove the member from all member lists immediately. " +
				"Defaults to `false`."),
		},
		invoke: (*forceLeaveModel).invoke,
	}
}

func (m *forceLeaveModel) invoke(ctx context.Context, sh *shared, _ func(string), diags *diag.Diagnostics) {
	ctx, cancel := operation(ctx, objectDuration(m.Timeouts, "invoke", defaultForceLeaveTimeout))
	defer cancel()
	name := m.Name.ValueString()
	var before membership.View
	_, err := sh.agent.AwaitSynced(ctx, session.RequireMembers)
	if err == nil {
		before, err = sh.agent.View(ctx)
	}
	if err == nil {
		err = sh.agent.ForceLeave(ctx, name, m.Prune.ValueBool())
	}
	if err != nil {
		addError(diags, fmt.Sprintf("The member %q could not be forced to leave", name), err)
		return
	}

	member, listed := before.Member(name)
	switch {
	case !listed:
		diags.AddWarning(fmt.Sprintf("The member %q is unknown", name),
			"The agent lists no member with this name. Check the name with `"+
				suggest.Command("gossip members")+"`.")
	case member.Status == membership.Alive:
		diags.AddWarning(fmt.Sprintf("The member %q may rejoin", name),
			"It was listed as alive. If its agent still runs, stop it, and invoke the action again.")
	}
}
