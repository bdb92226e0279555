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
	"github.com/hashicorp/terraform-plugin-framework/resource/identityschema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// This file has gossip_key. resource_key_test.go and endtoend_rotation_test.go test the rotation.

const defaultKeyTimeout = time.Minute

// keyResource is the resource gossip_key. Terraform never stores the key, only its fingerprint.
type keyResource struct{ resourceBase }

func newKeyResource() resource.Resource { return &keyResource{resourceBase{name: "key"}} }

type keyModel struct {
	KeyWO        types.String `tfsdk:"key_wo"`
	KeyWOVersion types.String `tfsdk:"key_wo_version"`
	Generate     types.Bool   `tfsdk:"generate"`
	RequireAll   types.Bool   `tfsdk:"require_all"`
	Timeouts     types.Object `tfsdk:"timeouts"`
	KeyID        types.String `tfsdk:"key_id"`
	Complete     types.Bool   `tfsdk:"complete"`
}

func (m *keyModel) object(a *session.Agent) *session.Object {
	return a.KeyObject(m.KeyID.ValueString())
}

func (m *keyModel) asset() asset { return asset{"encryption key", m.KeyID.ValueString()} }

// keyIdentity identifies a key by its fingerprint.
type keyIdentity struct {
	KeyID types.String `tfsdk:"key_id"`
}

func (r *keyResource) IdentitySchema(_ context.Context, _ resource.IdentitySchemaRequest, resp *resource.IdentitySchemaResponse) {
	resp.IdentitySchema = identityschema.Schema{Attributes: map[string]identityschema.Attribute{
		"key_id": identityschema.StringAttribute{RequiredForImport: true, Description: "Fingerprint of the key."},
	}}
}

func (r *keyResource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Installs an encryption key on all nodes, and removes it when the " +
			"resource is destroyed. Terraform stores only a fingerprint of the key. To encrypt " +
			"with the key, use `gossip_primary_key`. To rotate keys, set `create_before_destroy " +
			"= true`; the old key is then removed only after the new key is in use.",
		Attributes: map[string]schema.Attribute{
			"key_wo": schema.StringAttribute{
				Optional:  true,
				Sensitive: true,
				WriteOnly: true,
				MarkdownDescription: "Key in standard base64, of 16, 24 or 32 bytes. It is " +
					"stored in neither plan nor state and can come from the ephemeral resource " +
					"`gossip_key`. Requires `key_wo_version` and Terraform 1.11 or newer.",
				Validators: []validator.String{validate.Key(), stringvalidator.AlsoRequires(path.MatchRoot("key_wo_version"))},
			},
			"key_wo_version": optionalString("Any text or number. Change it together with `key_wo`. " +
				"The resource is then replaced, unless `key_wo` is still the same key."),
			"generate": optionalBool("Set to `true` instead of `key_wo` to generate a random key of " +
				"32 bytes. The key exists only on the nodes, so Terraform cannot install it on a node " +
				"that is added later. A change replaces the resource."),
			"require_all": schema.BoolAttribute{
				Optional: true,
				Computed: true,
				Default:  booldefault.StaticBool(true),
				MarkdownDescription: "Whether all nodes must get the key, including failed " +
					"nodes. If `false`, nodes without the key cause a warning, and `complete` is " +
					"`false`. The setting also applies when the key is removed: if `true`, the " +
					"key is not removed while a node would lose contact with the cluster. Nodes " +
					"that left are ignored. Defaults to `true`.",
			},
			"timeouts": timeoutsAttribute(map[string]string{
				"create": "Timeout for installing the key. Defaults to 1m.",
				"update": "Timeout for installing the key again. Defaults to 1m.",
				"delete": "Timeout for removing the key. Defaults to 1m.",
			}),

			"key_id": computedString("Fingerprint of the key. Use it in `gossip_primary_key`."),
			"complete": computedBool("Whether all nodes have the key. If not, the next apply installs " +
				"it again, unless `require_all` is `false`."),
		},
	}
}

func (r *keyResource) ConfigValidators(context.Context) []resource.ConfigValidator {
	return []resource.ConfigValidator{
		resourcevalidator.Conflicting(path.MatchRoot("key_wo"), path.MatchRoot("generate")),
		resourcevalidator.Conflicting(path.MatchRoot("key_wo_version"), path.MatchRoot("generate")),
	}
}

func (r *keyResource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var config keyModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if known(config.Generate) && !config.Generate.ValueBool() {
		resp.Diagnostics.AddAttributeError(path.Root("generate"), "No key", "Set generate to "+
			"true, or set key_wo instead.")
	}
}

// ModifyPlan plans complete as true if require_all is set, so that a node without the key causes an
// update. A different key replaces the resource.
func (r *keyResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if r.planDestroy(ctx, req, resp, &keyModel{}) {
		return
	}

	var config, plan, state keyModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)

	// A different key replaces the resource. Otherwise note that the configuration still has this
	// key, so that destroying a second resource with it, as after a rename, does not remove it.
	creating := req.State.Raw.IsNull()
	if !creating {
		resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
		if config.hasDifferentKey(&state) {
			resp.RequiresReplace.Append(path.Root("key_wo_version"), path.Root("generate"))
		} else if r.shared != nil {
			const held = true // the state has the key, too
			state.object(r.agent).Plan(held)
		}
	}
	// Warn if this plan also destroys a resource with the new key, which suggests a rename.
	if r.shared != nil && creating && !config.KeyWO.IsNull() {
		id, _ := keyid.Of(config.KeyWO.ValueString()) // "" if it is not known yet
		created := keyModel{KeyID: types.StringValue(id)}
		r.renames.created(created.asset(), &resp.Diagnostics)
	}

	// A configuration that Terraform generates for an imported key has neither attribute.
	hasNoKey := config.KeyWO.IsNull() && config.Generate.IsNull()
	installsKey := creating || len(resp.RequiresReplace) > 0
	if hasNoKey && installsKey {
		resp.Diagnostics.AddError("No key to install",
			"Set either key_wo or generate. Only an imported key needs neither.")
	}
	if resp.Diagnostics.HasError() {
		return
	}

	sharing := loadSharing(ctx, req.Private, &resp.Diagnostics)
	switch {
	case sharing == session.Renew:
		// Another resource with this key is probably destroyed. Cause an update that takes it over.
		plan.Complete = types.BoolUnknown()
	case plan.RequireAll.ValueBool():
		plan.Complete = types.BoolValue(true)
	case creating || plan.KeyID.IsUnknown():
		plan.Complete = types.BoolUnknown()
	default:
		plan.Complete = state.Complete
	}
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("complete"), plan.Complete)...)
}

// hasDifferentKey reports whether the configuration m has a different key than the state. Replacing
// a key by itself would install it and then remove it, so a new version of the same key is no
// difference.
func (m *keyModel) hasDifferentKey(state *keyModel) bool {
	if m.KeyWOVersion.Equal(state.KeyWOVersion) && m.Generate.Equal(state.Generate) {
		return false // key_wo may be a new ephemeral value
	}
	imported := state.KeyWOVersion.IsNull() && state.Generate.IsNull()
	if imported && m.Generate.ValueBool() {
		return false // the imported key counts as the generated one
	}
	return !m.hasSameKey(state)
}

// hasSameKey reports whether key_wo in the configuration m is the key of the state.
func (m *keyModel) hasSameKey(state *keyModel) bool {
	if !known(m.KeyWO) {
		return false
	}
	id, err := keyid.Of(m.KeyWO.ValueString())
	return err == nil && id == state.KeyID.ValueString()
}

// Create installs the configured key, or a generated one, on all nodes. If that fails, it removes
// the key again, unless it existed before.
func (r *keyResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan, config keyModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if resp.Diagnostics.HasError() {
		return
	}

	key := config.KeyWO.ValueString()
	if plan.Generate.ValueBool() {
		key = keyid.New(32)
	}
	id, err := keyid.Of(key)
	if err != nil {
		resp.Diagnostics.AddAttributeError(path.Root("key_wo"), "The key cannot be installed", sentence(err.Error()))
	}
	if resp.Diagnostics.HasError() {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, "create", defaultKeyTimeout))
	defer cancel()
	if err := r.admit(ctx, session.RequireKeyring); err != nil {
		addError(&resp.Diagnostics, "The key could not be installed on all nodes", err)
		return
	}

	plan.KeyID = types.StringValue(id)
	plan.Complete = types.BoolValue(true)

	// After a successful Take, no resource that this run destroys removes the key.
	var outcome keyInstallation
	r.agent.KeyObject(id).Take(func() bool {
		outcome = r.installOrUndo(ctx, &plan, key, &resp.Diagnostics)
		return !resp.Diagnostics.HasError()
	})

	switch {
	case outcome.leftBehind: // Terraform saves it as tainted, so the next apply removes it
		plan.Complete = types.BoolValue(false)
	case resp.Diagnostics.HasError():
		return // nothing is saved: the key is gone, or it existed before and must stay
	case outcome.adopted && !r.agent.KeyObject(id).HandedOver(ctx):
		// This is no rename: no other resource of this run releases the key.
		resp.Diagnostics.AddWarning(fmt.Sprintf("The key %s was already installed", id), "Destroying this resource removes it "+
			"from all nodes. If another configuration manages it, remove the resource from one of them with `terraform state rm`.")
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
	resp.Diagnostics.Append(resp.Identity.Set(ctx, keyIdentity{plan.KeyID})...)
}

// keyInstallation has the special outcomes of installing the key of a new resource.
type keyInstallation struct {
	leftBehind bool // the installation has failed, and could not be undone
	adopted    bool // the key existed before, and destroying this resource would remove it
}

// installOrUndo installs the key on all nodes, and updates plan.Complete. If that fails, it adds an
// error to diags, and removes the key again, unless it existed before.
func (r *keyResource) installOrUndo(ctx context.Context, plan *keyModel, key string, diags *diag.Diagnostics) keyInstallation {
	id := plan.KeyID.ValueString()
	var before membership.View
	existed, primary, err := r.agent.HasKey(ctx, id)
	if err == nil {
		before, err = r.agent.View(ctx)
	}
	if err != nil {
		addError(diags, "The key could not be installed on all nodes", err)
		return keyInstallation{}
	}

	err = r.agent.InstallKey(ctx, key)
	plan.setComplete(err, diags)
	if diags.HasError() && !existed {
		undone := r.undoInstall(ctx, id, key, before, diags)
		return keyInstallation{leftBehind: !undone}
	}
	return keyInstallation{adopted: existed && !primary} // destroying never removes a primary key
}

// undoTimeout is the time limit for removing a key after a failed installation.
const undoTimeout = 30 * time.Second

// undoInstall removes a new key from the nodes that have it. Otherwise each attempt with a
// generated key would leave one behind.
func (r *keyResource) undoInstall(ctx context.Context, id, key string, before membership.View, diags *diag.Diagnostics) (ok bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	err := r.agent.UndoInstallKey(ctx, key, before)
	if err != nil {
		diags.AddWarning("Some nodes may keep the new key", fmt.Sprintf("The key %s could not be removed after the error: %s\n\n"+
			"The resource is saved as tainted, so the next apply replaces it and removes this key.", id, explain(err)))
	}
	return err == nil
}

// setComplete gets the error of an installation. If only some nodes lack the key and require_all is
// false, it sets complete to false, and warns. It adds any other error to diags.
func (m *keyModel) setComplete(err error, diags *diag.Diagnostics) {
	var (
		nodes *session.NodesError
		risks *session.KeyRisksError
	)
	partlyInstalled := (errors.As(err, &nodes) && nodes.Done > 0) || errors.As(err, &risks)
	switch {
	case err == nil:
		// All nodes have the key.
	case partlyInstalled && !m.RequireAll.ValueBool():
		m.Complete = types.BoolValue(false)
		diags.AddWarning("Some nodes do not have the key", explain(err))
	default:
		addError(diags, "The key could not be installed on all nodes", err)
	}
}

// Read checks whether all nodes have the key. It removes the resource from the state if none has
// it.
func (r *keyResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state keyModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}

	doneReading := state.object(r.agent).Reading()
	defer doneReading()
	// The framework requires the identity even if the resource is then removed from the state.
	resp.Diagnostics.Append(resp.Identity.Set(ctx, keyIdentity{state.KeyID})...)
	ring, err := r.agent.Keyring(ctx)
	importing := state.RequireAll.IsNull()
	if readFailed(&resp.Diagnostics, "The keys could not be read", err, importing) {
		return
	}

	id := state.KeyID.ValueString()
	// After a failed installation, a failed node may be the only one with the key. Keep the
	// resource, so that the key is removed when that node returns.
	leftover := state.RequireAll.ValueBool() && !state.Complete.ValueBool() && ring.HasAbsent()
	if ring.Keys[id] == 0 && !leftover {
		resp.State.RemoveResource(ctx)
		return
	}

	state.Complete = types.BoolValue(ring.Complete(id, state.Complete.ValueBool()))
	// An apply that ends during a rename leaves two resources with this key. Record that case.
	sharing := r.agent.KeyObject(id).Read(ctx)
	saveSharing(ctx, resp.Private, sharing, &resp.Diagnostics)
	if !known(state.RequireAll) { // imported
		state.RequireAll = types.BoolValue(true)
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
}

// Update installs the key again if a node does not have it, or to take it over from another
// resource that is destroyed. Other changes do not need the agent.
func (r *keyResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var plan, state, config keyModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if resp.Diagnostics.HasError() {
		return
	}

	if config.hasDifferentKey(&state) { // key_wo has changed since the plan
		resp.Diagnostics.AddAttributeError(path.Root("key_wo"), "The key has changed since the "+
			"plan",
			"The plan was made for the key with the fingerprint "+state.KeyID.ValueString()+
				". Apply again, with a value that does not change between plan and apply.")
		return
	}

	renew := loadSharing(ctx, req.Private, &resp.Diagnostics) == session.Renew
	repair := plan.Complete.ValueBool() && !state.Complete.ValueBool()
	if renew || repair {
		ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, "update", defaultKeyTimeout))
		defer cancel()
		if err := r.admit(ctx, session.RequireKeyring); err != nil {
			addError(&resp.Diagnostics, "The key could not be installed on all nodes", err)
			return
		}

		plan.Complete = types.BoolValue(true)
		state.object(r.agent).Take(func() bool {
			var err error
			if renew && config.hasSameKey(&state) {
				// The other resource may have removed the key, so use that of the configuration.
				err = r.agent.InstallKey(ctx, config.KeyWO.ValueString())
			} else {
				// Copy the key from the nodes that have it.
				err = r.agent.Reinstall(ctx, state.KeyID.ValueString())
			}
			plan.setComplete(err, &resp.Diagnostics)
			return !resp.Diagnostics.HasError()
		})
	}
	if resp.Diagnostics.HasError() {
		return
	}

	saveSharing(ctx, resp.Private, session.Alone, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
	resp.Diagnostics.Append(resp.Identity.Set(ctx, keyIdentity{plan.KeyID})...)
}

// Delete removes the key from all nodes, unless another resource has it, too. It fails for a
// primary key.
func (r *keyResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state keyModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() || loadSharing(ctx, req.Private, &resp.Diagnostics) != session.Alone {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(state.Timeouts, "delete", defaultKeyTimeout))
	defer cancel()
	force := known(state.RequireAll) && !state.RequireAll.ValueBool()
	err := state.object(r.agent).Release(ctx, func() error {
		risks, err := r.agent.RemoveKey(ctx, state.KeyID.ValueString(), force)
		warnRisks(risks, &resp.Diagnostics)
		return err
	})

	switch {
	case err == nil, errors.Is(err, session.ErrNoSuchKey):
		// The key is released, or was gone already.
	case errors.Is(err, session.ErrKeyInUse):
		resp.Diagnostics.AddError("The key is in use and was not removed", fmt.Sprintf("Nodes "+
			"encrypt with the key %s. First set another primary key with gossip_primary_key. If "+
			"this happens while a key is replaced, set `create_before_destroy = true` in the "+
			"`lifecycle` block of gossip_key. To keep the key on the nodes, remove the resource "+
			"from the state with `terraform state rm`.", state.KeyID.ValueString()))
	default:
		addError(&resp.Diagnostics, "The key could not be removed from all nodes", err)
	}
}

// warnRisks warns about nodes that may lose contact with the cluster.
func warnRisks(risks []api.KeyRisk, diags *diag.Diagnostics) {
	if len(risks) > 0 {
		diags.AddWarning("Nodes may lose contact with the cluster", "The key operation "+
			"continues. Check these nodes, and copy the current keyring file to them before they "+
			"start again:"+session.RiskLines(risks))
	}
}

func (r *keyResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	if req.ID != "" {
		if err := keyid.Check(req.ID); err != nil {
			resp.Diagnostics.AddError("The key cannot be imported", sentence(err.Error())+" The "+
				"ID of a key is its fingerprint. The data source gossip_keyring lists them in "+
				"`key_ids`.")
			return
		}
	}
	resource.ImportStatePassthroughWithIdentity(ctx, path.Root("key_id"), path.Root("key_id"), req, resp)
}
