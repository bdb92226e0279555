package provider

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/resourcevalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/boolplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// This file decides when gossip_event fires. event.go decides whether the members have handled it.

// eventResource is the resource gossip_event.
type eventResource struct{ oneTimeResource }

func newEventResource() resource.Resource { return &eventResource{oneTime("event")} }

type eventModel struct {
	eventArguments
	PayloadWO        types.String `tfsdk:"payload_wo"`
	PayloadWOVersion types.String `tfsdk:"payload_wo_version"`
	Triggers         types.Map    `tfsdk:"triggers"`
	Wait             types.Object `tfsdk:"wait"`
	Gate             types.Object `tfsdk:"gate"`
	OnDestroy        types.Object `tfsdk:"on_destroy"`
	Timeouts         types.Object `tfsdk:"timeouts"`
	FiredAt          types.String `tfsdk:"fired_at"`
	FiredBy          types.String `tfsdk:"fired_by"`
	LamportTime      types.Int64  `tfsdk:"lamport_time"`
	Receipts         types.Map    `tfsdk:"receipts"`
	Approved         types.List   `tfsdk:"approved"`
	Baseline         types.String `tfsdk:"baseline"`
}

// destroyEventModel is the argument on_destroy.
type destroyEventModel struct {
	Name    types.String `tfsdk:"name"`
	Payload types.String `tfsdk:"payload"`
}

func (r *eventResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	attributes := eventAttributes()
	attributes["payload"] = optionalString("Payload as text. Handlers read it from standard input. Set at " +
		"most one of `payload`, `payload_base64` and `payload_wo`.")
	attributes["payload_wo"] = schema.StringAttribute{
		Optional:  true,
		Sensitive: true,
		WriteOnly: true,
		MarkdownDescription: "Payload as text that is stored in neither plan nor state. Can be an " +
			"ephemeral value. Requires `payload_wo_version` and Terraform 1.11 or newer. All members " +
			"of the cluster can read it.",
		Validators: []validator.String{stringvalidator.AlsoRequires(path.MatchRoot("payload_wo_version"))},
	}
	attributes["payload_wo_version"] = optionalString("Any text or number. Change it together with "+
		"`payload_wo` to fire the event again.", stringvalidator.AlsoRequires(path.MatchRoot("payload_wo")))
	attributes["coalesce"] = schema.BoolAttribute{
		Optional:            true,
		Computed:            true,
		Default:             booldefault.StaticBool(false),
		MarkdownDescription: descCoalesce,
		PlanModifiers:       []planmodifier.Bool{boolplanmodifier.RequiresReplace()},
	}
	attributes["triggers"] = optionalMap("Any values. If one changes, the event is fired again.")
	attributes["wait"] = optionalObject("Changes the wait for receipts: which members received the event, and whether "+
		"their handlers succeeded. Without `wait` and `gate`, the apply waits up to 5 minutes for the next result "+
		"of a member. It fails if a live member does not handle the event, if no member has a handler, or if the agent "+
		"is isolated and reaches no other member. With `wait`, it also fails if a member fails or "+
		"restarts in the meantime, and neither an isolated agent nor a Serf agent fires the event. "+
		"Members that run Serf send no receipts and are ignored.", map[string]schema.Attribute{
		"timeout": optionalDuration("Maximum time to wait for receipts. Defaults to `30s`; at most `24h`. With `0s`, "+
			"any agent fires the event, and the apply neither waits nor requires a handler.", 0),
		"accept_failures": optionalCount("Number of members that may miss the event or fail to handle it. "+
			"A warning names them. Defaults to `0`.", 0),
	})
	attributes["gate"] = gateAttribute()
	attributes["on_destroy"] = optionalObject("Event to fire when the resource is destroyed or replaced. "+
		"Destroying then requires the agent.", map[string]schema.Attribute{
		"name": schema.StringAttribute{
			Required:            true,
			MarkdownDescription: "Name of the event.",
			Validators:          []validator.String{validate.EventName()},
		},
		"payload": optionalString("Payload as text."),
	})
	attributes["timeouts"] = timeoutsAttribute(map[string]string{
		"create": "Timeout for firing the event. The timeouts of wait and gate are added. Defaults to 30s.",
		"delete": "Timeout for firing the event of on_destroy. Defaults to 30s.",
	})

	attributes["fired_at"] = computedString("Time at which the event was fired (RFC 3339, clock of the " +
		"machine that runs Terraform).")
	attributes["fired_by"] = computedString("Node name of the agent that fired the event.")
	attributes["lamport_time"] = computedInt64("Lamport time of the event, as shown in the logs of the " +
		"agents. Null without `receipts`.")
	attributes["receipts"] = computedMap(types.StringType, "Result on each member, by node name, such as "+
		"`ok`, `no-handler`, `gone` or `unknown`. Empty if the apply has got no receipts.")
	attributes["approved"] = computedStrings("Names of the members that passed `gate`, " +
		"sorted. Empty without `gate`.")
	attributes["baseline"] = computedString("The checks of the approved members before the event, for `gate.earlier` of " +
		"later waves. Its format is internal. Null without `gate.service`.")
	resp.Schema = schema.Schema{
		MarkdownDescription: "Fires a user event when the resource is created. If the event or " +
			"`triggers` change, the resource is replaced and the event is fired again. Reading " +
			"and destroying do not contact the agent.\n\nIf an apply fails after the event, the resource is " +
			"tainted, and the next apply fires the event again. So one apply fires the event at " +
			"most once, but handlers must tolerate a repetition by the next apply." + descChoice,
		Attributes: replaceOnChange(attributes, "name", "payload", "payload_base64", "payload_wo_version", "triggers"),
	}
}

func (r *eventResource) ConfigValidators(context.Context) []resource.ConfigValidator {
	return []resource.ConfigValidator{resourcevalidator.Conflicting(
		path.MatchRoot("payload"), path.MatchRoot("payload_base64"), path.MatchRoot("payload_wo"))}
}

// ModifyPlan checks the size of the event, and of that in on_destroy.
func (r *eventResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	r.seeCreation(req)
	if req.Plan.Raw.IsNull() {
		return // destroy
	}
	var config eventModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if resp.Diagnostics.HasError() {
		return
	}

	if req.State.Raw.IsNull() { // also for a replacement; an event that was fired is not sent again
		r.checkEvent(config.arguments(), &resp.Diagnostics)
	}
	if known(config.OnDestroy) {
		var last destroyEventModel
		resp.Diagnostics.Append(config.OnDestroy.As(ctx, &last, objectOptions)...)
		var problems diag.Diagnostics
		r.checkEvent(eventArguments{Name: last.Name, Payload: last.Payload}, &problems)
		// Only warn: agents may have a higher limit, and an error would also block the destroy.
		for _, p := range problems {
			resp.Diagnostics.AddAttributeWarning(path.Root("on_destroy"), "The event of on_destroy is too large", p.Detail())
		}
	}
}

// arguments returns the arguments of the event with payload_wo. Only the configuration contains it.
func (m *eventModel) arguments() eventArguments {
	arguments := m.eventArguments
	if !m.PayloadWO.IsNull() {
		arguments.Payload = m.PayloadWO
	}
	return arguments
}

// Create fires the event, and waits for the receipts and the gate. If it fails when members may have
// got the event, it still saves the state. The resource is then tainted, and the next apply fires the
// event again.
func (r *eventResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan, config eventModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if resp.Diagnostics.HasError() {
		return
	}

	event, err := config.arguments().event()
	if err != nil {
		addError(&resp.Diagnostics, "The payload is not valid", err)
	}
	var wait *receiptsModel // nil without the argument
	if known(plan.Wait) {
		wait = &receiptsModel{}
		resp.Diagnostics.Append(plan.Wait.As(ctx, wait, objectOptions)...)
	}
	var gate *gateModel // nil without the argument; only gate.wait needs a gate that is not nil
	if known(plan.Gate) {
		gate = &gateModel{}
		resp.Diagnostics.Append(plan.Gate.As(ctx, gate, objectOptions)...)
	}
	if resp.Diagnostics.HasError() {
		return
	}

	timeout := objectDuration(plan.Timeouts, "create", defaultEventTimeout)
	patience := timeout + wait.limit()
	if gate != nil {
		patience += duration(gate.Timeout, defaultGateTimeout)
	}
	if err := r.admitWithin(ctx, patience, session.RequireMembers); err != nil {
		addError(&resp.Diagnostics, fmt.Sprintf("The event %q could not be fired", event.Name), err)
		return
	}

	// Before the event, check the earlier waves, and record the present health of the service.
	health, err := gate.prepare(ctx, r.shared, timeout, &resp.Diagnostics)
	if err != nil {
		health.finish(ctx, nil, &resp.Diagnostics)
		resp.Diagnostics.AddAttributeError(path.Root("gate"), fmt.Sprintf("The event %q was not fired", event.Name), explain(err))
		return
	}

	// Fire the event, and warn of members that have missed it, or that the gate does not check.
	toFire := firing{EventReceiptsRequest: event, diags: &resp.Diagnostics}
	node, receipts, handlers, fireErr := gate.fire(ctx, r.shared, timeout, toFire, wait)
	fired := fireErr == nil || len(receipts.Receipts) > 0
	if fired {
		receipts.Down = gate.addLeft(ctx, r.shared, receipts.Down, &resp.Diagnostics)
		gate.warnUnselected(ctx, r.shared, receipts, &resp.Diagnostics)
	}
	warnDown(&resp.Diagnostics, event.Name, receipts)
	if fireErr != nil {
		addFireError(&resp.Diagnostics, event.Name, "The next apply fires the event again.", fireErr)
		if node == "" || !mayHaveActed(fireErr) {
			return // no member has got the event, so there is nothing to save
		}
	} else {
		warnUnhandled(&resp.Diagnostics, event.Name, receipts)
	}

	plan.recordFiring(ctx, node, receipts, &resp.Diagnostics)

	// Wait until enough members pass the gate.
	approved := []string{}
	plan.Baseline = types.StringNull()
	if gate != nil && fireErr == nil {
		passed, err := gate.wait(ctx, r.shared, health, handlers, &resp.Diagnostics)
		approved = append(approved, passed...)
		plan.Baseline = health.finish(ctx, approved, &resp.Diagnostics)
		if err != nil {
			resp.Diagnostics.AddAttributeError(path.Root("gate"), fmt.Sprintf("The event %q was fired, but the gate failed", event.Name),
				explain(err)+"\n\n"+gate.hiddenDetails()+" The next apply fires the event and repeats the query.")
		}
	}
	var diags diag.Diagnostics
	plan.Approved, diags = types.ListValueFrom(ctx, types.StringType, approved)
	resp.Diagnostics.Append(diags...)

	if resp.Diagnostics.HasError() { // replacing the tainted resource must not fire another event
		plan.OnDestroy = types.ObjectNull(plan.OnDestroy.AttributeTypes(ctx))
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
}

// recordFiring sets the attributes that say which agent has fired the event and when, and the
// result on each member.
func (m *eventModel) recordFiring(
	ctx context.Context, node string, receipts api.EventReceiptsResponse, diags *diag.Diagnostics,
) {
	m.FiredAt = types.StringValue(time.Now().UTC().Format(time.RFC3339))
	m.FiredBy = types.StringValue(node)
	m.LamportTime = types.Int64Null()
	if len(receipts.Receipts) > 0 {
		m.LamportTime = types.Int64Value(int64(receipts.LTime)) //nolint:gosec // a logical clock stays far below 2^63
	}

	outcomes := map[string]string{}
	for _, receipt := range receipts.Receipts {
		outcomes[receipt.Node] = receipt.Status
	}
	var problems diag.Diagnostics
	m.Receipts, problems = types.MapValueFrom(ctx, types.StringType, outcomes)
	diags.Append(problems...)
}

// Delete fires the event of on_destroy, if any.
func (r *eventResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state eventModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() || !known(state.OnDestroy) {
		return
	}
	var last destroyEventModel
	resp.Diagnostics.Append(state.OnDestroy.As(ctx, &last, objectOptions)...)
	if resp.Diagnostics.HasError() {
		return
	}

	event := firing{
		EventReceiptsRequest: api.EventReceiptsRequest{
			Name:    last.Name.ValueString(),
			Payload: []byte(last.Payload.ValueString()),
		},
		diags: &resp.Diagnostics,
	}
	_, err := r.fireAndWarn(ctx, objectDuration(state.Timeouts, "delete", defaultEventTimeout), event)
	if _, alone := errors.AsType[*session.AloneError](err); alone { // the same destroy may have removed the others
		resp.Diagnostics.AddWarning(fmt.Sprintf("The event %q of on_destroy has reached no other member", event.Name), explain(err))
	} else if err != nil {
		resp.Diagnostics.AddError(fmt.Sprintf("The event %q of on_destroy could not be fired", last.Name.ValueString()), explain(err)+
			"\n\nTo skip the event, remove `on_destroy` and apply, or remove the resource from "+
			"the state with `terraform state rm`.")
	}
}
