package provider

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// importedPrimary is the import ID of the primary key. A cluster has only one.
const importedPrimary = "primary"

// primaryKeyResource is the resource gossip_primary_key.
type primaryKeyResource struct{ resourceBase }

func newPrimaryKeyResource() resource.Resource {
	return &primaryKeyResource{resourceBase{name: "primary_key"}}
}

type primaryKeyModel struct {
	KeyID      types.String `tfsdk:"key_id"`
	RequireAll types.Bool   `tfsdk:"require_all"`
	Timeouts   types.Object `tfsdk:"timeouts"`
	Consistent types.Bool   `tfsdk:"consistent"`
}

func (r *primaryKeyResource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Sets the key that all nodes encrypt with. A cluster has one " +
			"primary key, so use this resource only once. Destroying it changes nothing on the " +
			"nodes. Serf agents do not report their primary key, so Terraform does not detect " +
			"changes made by others.",
		Attributes: map[string]schema.Attribute{
			"key_id": schema.StringAttribute{
				Required: true,
				MarkdownDescription: "Fingerprint of an installed key, such as `key_id` of " +
					"`gossip_key`. A change does not replace the resource.",
				Validators: []validator.String{validate.KeyID()},
			},
			// A default would show a change for states of earlier versions.
			"require_all": optionalBool("Whether to stop before any change if a node would lose " +
				"contact with the cluster. This is the case if the node has failed, does not have " +
				"the key, or has no keyring file and returns to its old key after a restart. If " +
				"`false`, such nodes cause a warning. Nodes that left are ignored. Serf agents do " +
				"not report whether they have a keyring file, which causes a warning. Defaults to " +
				"`true`."),
			"timeouts": timeoutsAttribute(map[string]string{
				"create": "Timeout for changing the key. Defaults to 1m.",
				"update": "Timeout for changing the key. Defaults to 1m.",
			}),
			"consistent": computedBool("Whether all nodes encrypt with the key, as far as the agent " +
				"reports it. If not, the next apply sets the key again."),
		},
	}
}

// ModifyPlan always plans consistent as true, so that a node with another primary key causes an
// update.
func (r *primaryKeyResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if !req.Plan.Raw.IsNull() {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("consistent"), true)...)
		return
	}
	resp.Diagnostics.AddWarning("The primary key remains in use",
		"Destroying gossip_primary_key changes nothing on the nodes. They continue to encrypt "+
			"with the key.")
}

func (r *primaryKeyResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan primaryKeyModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	r.use(ctx, "create", plan, nil, &resp.Diagnostics)
	if !resp.Diagnostics.HasError() {
		resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
	}
}

// use makes all nodes encrypt with the key. shown has the primary keys that the plan has shown; if
// the cluster has yet another one, an update fails, and a creation warns.
func (r *primaryKeyResource) use(
	ctx context.Context, operationName string, plan primaryKeyModel, shown []string, diags *diag.Diagnostics,
) {
	if diags.HasError() {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, operationName, defaultKeyTimeout))
	defer cancel()
	if err := r.admit(ctx, session.RequireKeyring); err != nil {
		addError(diags, "The primary key could not be set on all nodes", err)
		return
	}

	// Each encrypted cluster has a primary key, and creating this resource is how a rotation replaces it.
	creation := operationName == "create"
	expected := expectation{
		object:    "the primary key",
		create:    creation,
		overwrite: creation,
		values:    append([]string{plan.KeyID.ValueString()}, shown...),
		diags:     diags,
	}
	force := known(plan.RequireAll) && !plan.RequireAll.ValueBool()
	risks, err := r.agent.UseKey(ctx, plan.KeyID.ValueString(), force, expected.check)
	warnRisks(risks, diags)
	if errors.Is(err, session.ErrNoSuchKey) {
		err = errors.Join(err, errors.New("install the key with gossip_key first, and use its key_id"))
	}
	if err != nil {
		addError(diags, "The primary key could not be set on all nodes", err)
	}
}

// Read updates key_id if the agent reports the primary key.
func (r *primaryKeyResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state primaryKeyModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}

	ring, err := r.agent.Keyring(ctx)
	importing := state.Consistent.IsNull()
	const summary = "The keys could not be read"
	if markIfStopped(ctx, resp, "consistent", summary, err, importing) || readFailed(&resp.Diagnostics, summary, err, importing) {
		return
	}

	if id, ok := ring.CommonPrimary(); ok {
		state.KeyID = types.StringValue(id)
	}
	if state.KeyID.ValueString() == importedPrimary { // still the import ID, so no common key was found
		resp.Diagnostics.AddError("The primary key cannot be imported", "Nodes have different "+
			"primary keys, or the provider is connected to a Serf agent, which does not report "+
			"it. Add the resource and run apply instead.")
		return
	}
	state.Consistent = types.BoolValue(len(ring.Primary) <= 1)

	// Remember the other primary keys, so that the apply does not take them for changes since the
	// plan.
	delete(ring.Primary, state.KeyID.ValueString())
	savePending(ctx, resp.Private, slices.Collect(maps.Keys(ring.Primary)), &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
}

func (r *primaryKeyResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var plan, state primaryKeyModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	shown := append(loadPending(ctx, req.Private, &resp.Diagnostics), state.KeyID.ValueString())
	if !plan.KeyID.Equal(state.KeyID) || !state.Consistent.ValueBool() {
		r.use(ctx, "update", plan, shown, &resp.Diagnostics)
	}
	if resp.Diagnostics.HasError() {
		// Some nodes may use the new key already, which the next apply must accept.
		savePending(ctx, resp.Private, append(shown, plan.KeyID.ValueString()), &resp.Diagnostics)
		return
	}
	savePending(ctx, resp.Private, nil, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
}

// Delete changes nothing: an encrypted cluster always has a primary key.
func (r *primaryKeyResource) Delete(context.Context, resource.DeleteRequest, *resource.DeleteResponse) {
}

func (r *primaryKeyResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	if req.ID != importedPrimary {
		resp.Diagnostics.AddError("The primary key cannot be imported", "Use the import ID `"+
			importedPrimary+"`. A cluster has only one primary key.")
		return
	}
	resource.ImportStatePassthroughID(ctx, path.Root("key_id"), req, resp)
}
