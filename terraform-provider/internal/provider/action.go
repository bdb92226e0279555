package provider

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/action"
	actionschema "github.com/hashicorp/terraform-plugin-framework/action/schema"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// agentAction implements an action. M is its model and embeds [actionModel].
type agentAction[M any] struct {
	*shared
	name        string
	description string
	attributes  map[string]schema.Attribute // without those of actionModel
	// check reports errors while planning. Optional.
	check func(*M, *shared, *diag.Diagnostics)
	// invoke acts. progress prints a line.
	invoke func(m *M, ctx context.Context, sh *shared, progress func(string), diags *diag.Diagnostics)
}

// actionModel has the arguments of all actions.
type actionModel struct {
	Preflight types.Bool   `tfsdk:"preflight"`
	Timeouts  types.Object `tfsdk:"timeouts"`
}

func (a *agentAction[M]) Configure(_ context.Context, req action.ConfigureRequest, resp *action.ConfigureResponse) {
	a.shared = fromProvider(req.ProviderData, &resp.Diagnostics)
}

func (a *agentAction[M]) Metadata(_ context.Context, req action.MetadataRequest, resp *action.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_" + a.name
}

func (a *agentAction[M]) Schema(_ context.Context, _ action.SchemaRequest, resp *action.SchemaResponse) {
	resp.Schema = actionschema.Schema{
		MarkdownDescription: a.description,
		Attributes:          converted[actionschema.Attribute](a.attributes),
	}
	resp.Schema.Attributes["preflight"] = optionalBool("Whether the plan fails if the agent cannot be " +
		"reached or rejects requests. Skipped if the address is known only after apply. Defaults " +
		"to `false`.")
	resp.Schema.Attributes["timeouts"] = timeoutsAttribute(map[string]string{"invoke": "Timeout of the action."})
}

// ModifyPlan checks the arguments. With `preflight`, it also connects to the agent, so that the
// plan fails before anything has changed. It ignores an address that is not known yet.
func (a *agentAction[M]) ModifyPlan(ctx context.Context, req action.ModifyPlanRequest, resp *action.ModifyPlanResponse) {
	var (
		model     M
		preflight types.Bool
	)
	resp.Diagnostics.Append(req.Config.Get(ctx, &model)...)
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("preflight"), &preflight)...)
	if a.shared == nil || resp.Diagnostics.HasError() {
		return
	}

	a.order.see(a.name)
	if a.check != nil {
		a.check(&model, a.shared, &resp.Diagnostics)
	}

	if !preflight.ValueBool() {
		return
	}
	if _, err := a.agent.View(ctx); err != nil && !errors.Is(err, session.ErrUnknownAddress) {
		addError(&resp.Diagnostics, "The agent is not available", err)
	}
}

func (a *agentAction[M]) Invoke(ctx context.Context, req action.InvokeRequest, resp *action.InvokeResponse) {
	var model M
	resp.Diagnostics.Append(req.Config.Get(ctx, &model)...)
	if resp.Diagnostics.HasError() {
		return
	}
	a.order.see(a.name) // an apply does not plan actions again
	progress := func(text string) { resp.SendProgress(action.InvokeProgressEvent{Message: text}) }
	a.invoke(&model, ctx, a.shared, progress, &resp.Diagnostics)
}
