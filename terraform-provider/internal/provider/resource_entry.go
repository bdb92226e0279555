package provider

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework-validators/resourcevalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

const (
	defaultEntryTimeout = 30 * time.Second
	defaultEntryWait    = 30 * time.Second
)

// entryResource is the resource gossip_entry.
type entryResource struct{ resourceBase }

func newEntryResource() resource.Resource { return &entryResource{resourceBase{name: "entry"}} }

type entryModel struct {
	Key             types.String `tfsdk:"key"`
	Value           types.String `tfsdk:"value"`
	ValueBase64     types.String `tfsdk:"value_base64"`
	ValueWO         types.String `tfsdk:"value_wo"`
	ValueWOVersion  types.String `tfsdk:"value_wo_version"`
	Overwrite       types.Bool   `tfsdk:"overwrite"`
	Protect         types.Bool   `tfsdk:"protect"`
	DeleteProtected types.Bool   `tfsdk:"delete_protected"`
	Rollout         types.Object `tfsdk:"rollout"`
	Wait            types.Object `tfsdk:"wait"`
	Timeouts        types.Object `tfsdk:"timeouts"`
	Version         types.Int64  `tfsdk:"version"`
	Complete        types.Bool   `tfsdk:"complete"`

	stays bool // result of staysBehind; set only while planning
}

func (m *entryModel) object(a *session.Agent) *session.Object {
	return a.EntryObject(m.Key.ValueString())
}

func (m *entryModel) asset() asset {
	if m.stays {
		return asset{}
	}
	return asset{entryKind, m.Key.ValueString()}
}

func (r *entryResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Writes an entry of the key-value store, which every gossip agent has. " +
			"Members that are down get it when they return. If the entry is changed or deleted by " +
			"something else, the next apply writes it again. If a rollout of another value has not ended, the " +
			"apply aborts it. A replacement with the same key overwrites the entry, and a write keeps its flags. " +
			"Destroying the resource deletes the entry, unless it is protected." + descChoice,
		Attributes: map[string]schema.Attribute{
			"key": schema.StringAttribute{
				Required:            true,
				MarkdownDescription: "Key, such as `app/nginx.conf`, of up to 512 bytes. Must not begin with `_`, and a new key not with `/`.",
				Validators:          []validator.String{validate.EntryKey()},
				PlanModifiers:       []planmodifier.String{stringplanmodifier.RequiresReplace()},
			},
			"value": optionalString("Value as text, of up to 512 KiB. Set exactly one of `value`, "+
				"`value_base64` and `value_wo`.", validate.EntryValue()),
			"value_base64": optionalString("Value in standard base64, for binary data.", validate.Base64(), validate.EntryValueBase64()),
			"value_wo": schema.StringAttribute{
				Optional:  true,
				Sensitive: true,
				WriteOnly: true,
				MarkdownDescription: "Value as text that is stored in neither plan nor state. Can be an " +
					"ephemeral value. Requires `value_wo_version` and Terraform 1.11 or newer. All members " +
					"of the cluster can read it, so do not use it for secrets.",
				Validators: []validator.String{validate.EntryValue(), stringvalidator.AlsoRequires(path.MatchRoot("value_wo_version"))},
			},
			"value_wo_version": optionalString("Any text or number. Change it together with `value_wo` to "+
				"write the entry again.", stringvalidator.AlsoRequires(path.MatchRoot("value_wo"))),
			"overwrite": optionalBool("Whether to overwrite or delete the entry even if it existed before " +
				"the resource, or has changed since the plan. If `false`, this is an error. Defaults to `false`."),
			"protect": optionalBool("Whether only rollouts may change the key, as after `gossip kv protect`. A new value then " +
				"requires the block `rollout`. `false` removes the protection. If not set, the key keeps the protection that it has."),
			"delete_protected": optionalBool("Whether destroying the resource deletes the entry even if it is protected. Apply " +
				"it before you destroy the resource. Defaults to `false`: the entry stays, with a warning."),
			"wait": optionalObject("Waits until all live members have the entry and their handlers have "+
				"succeeded. Otherwise, the apply fails and lists the other members. Members that run Serf "+
				"are ignored. Without `wait` and `rollout`, the apply waits up to 30 seconds until the handlers of one "+
				"member have succeeded, and fails only if they have failed on all members that have one.", map[string]schema.Attribute{
				"timeout": optionalDuration("Maximum time to wait. Defaults to `30s`; at most `10m`. With `0s`, the "+
					"apply does not wait for handlers.", 0),
			}),
			"timeouts": timeoutsAttribute(map[string]string{
				"create": "Timeout for writing the entry. The timeout of wait is added. Defaults to 30s, or 1h for a rollout.",
				"update": "Timeout for changing the entry. The timeout of wait is added. Defaults to 30s, or 1h for a rollout.",
				"delete": "Timeout for deleting the entry. Defaults to 30s.",
			}),

			"version": computedInt64("Version of the entry, a number that grows with each change."),
			"complete": computedBool("Whether `wait` has succeeded. If not, the next apply waits again. " +
				"Without `wait`, it is null, or `false` after the handlers have failed on all members."),
		},
		Blocks: map[string]schema.Block{"rollout": rolloutBlock()},
	}
}

func (r *entryResource) ConfigValidators(context.Context) []resource.ConfigValidator {
	return []resource.ConfigValidator{resourcevalidator.ExactlyOneOf(
		path.MatchRoot("value"), path.MatchRoot("value_base64"), path.MatchRoot("value_wo"))}
}

// ModifyPlan plans the attributes version and complete. version becomes unknown if the apply may
// write the entry, and complete is true if wait is set. ModifyPlan also refuses a rename that would
// delete the entry, and a change that would fail because the agent is alone.
func (r *entryResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	r.seeCreation(req)
	var plan, state entryModel
	seen := loadEntryObservation(ctx, req.Private, &resp.Diagnostics)
	if !req.State.Raw.IsNull() {
		resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	}
	state.stays = state.staysBehind(seen.Protected) // a destroy would leave the protected entry

	if req.Plan.Raw.IsNull() { // the resource is destroyed
		r.planRemoval(ctx, resp, &state)
		if !state.stays {
			r.refuseWhileAlone(ctx, &resp.Diagnostics)
		}

		// planRemoval fails if this destroy is part of a rename, but it cannot see a new resource
		// in another provider block. An entry with the block rollout must not vanish unannounced,
		// so its destroy always gets the warning.
		if known(state.Rollout) && !state.stays {
			state.asset().warn(&resp.Diagnostics)
		}
		return
	}

	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	if req.State.Raw.IsNull() && known(plan.Key) {
		r.checkNewKey(ctx, plan.Key.ValueString(), &resp.Diagnostics)
		saveSuccessor(ctx, resp.Private, plan.Key.ValueString(), &resp.Diagnostics)
	}

	// Register the entry, for other resources of this plan that have the same key.
	plan.stays = state.stays && plan.Key.Equal(state.Key)
	r.planRename(req, state.asset(), plan.asset(), &resp.Diagnostics)
	if r.shared != nil && known(plan.Key) {
		held := plan.Key.Equal(state.Key) // this resource had the entry before this run
		plan.object(r.agent).Plan(held)
	}

	// An unknown version causes an update. Apart from a new value, that is needed to take the entry
	// over from a resource that is destroyed, to end an unfinished rollout, and to repeat a write
	// that no other member has confirmed.
	renew := loadSharing(ctx, req.Private, &resp.Diagnostics) == session.Renew
	uncopied := loadUncopied(ctx, req.Private, &resp.Diagnostics)
	plan.Version = state.Version
	if renew || uncopied || seen.Rollout != "" || !plan.sameValue(&state) {
		plan.Version = types.Int64Unknown()
	}
	if plan.Version.IsUnknown() && !plan.forced() {
		r.refuseWhileAlone(ctx, &resp.Diagnostics)
	}

	switch {
	case plan.Wait.IsUnknown():
		plan.Complete = types.BoolUnknown()
	case plan.Wait.IsNull():
		plan.Complete = types.BoolNull()
	default:
		plan.Complete = types.BoolValue(true)
	}
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("version"), plan.Version)...)
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("complete"), plan.Complete)...)
}

// sameValue reports whether the state has the key and the value of the plan m.
func (m *entryModel) sameValue(state *entryModel) bool {
	if state.Version.IsNull() || !m.Key.Equal(state.Key) {
		return false
	}
	return m.Value.Equal(state.Value) &&
		m.ValueBase64.Equal(state.ValueBase64) &&
		m.ValueWOVersion.Equal(state.ValueWOVersion)
}

// forced reports whether the block rollout has force, with which the operator overrides refusals.
func (m *entryModel) forced() bool {
	force, _ := m.Rollout.Attributes()["force"].(types.Bool)
	return force.ValueBool()
}

// version returns the version of the entry, or 0 without one.
func (m *entryModel) version() uint64 {
	return uint64(m.Version.ValueInt64()) //nolint:gosec // not negative
}

// writeOnly reports whether the model has value_wo. A refresh can remove its value_wo_version.
func (m *entryModel) writeOnly() bool {
	return !m.Key.IsNull() && m.Value.IsNull() && m.ValueBase64.IsNull()
}

// staysBehind reports whether destroying the resource leaves the entry. protected means that the
// agent has reported the entry as protected.
func (m *entryModel) staysBehind(protected bool) bool {
	return (protected || m.Protect.ValueBool()) && !m.DeleteProtected.ValueBool()
}

func (r *entryResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	r.apply(ctx, "create", req.Plan, req.Config, &resp.State, resp.Private, &resp.Diagnostics)
	if resp.State.Raw.IsNull() {
		r.keepReplaced(ctx, req.Plan, &resp.State, &resp.Diagnostics)
	}
}

func (r *entryResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	r.apply(ctx, "update", req.Plan, req.Config, &resp.State, resp.Private, &resp.Diagnostics)
	saveSharing(ctx, resp.Private, session.Alone, &resp.Diagnostics)
}

// apply writes the entry if its value changes, waits for the members, and saves the state.
func (r *entryResource) apply(
	ctx context.Context, operationName string, planned tfsdk.Plan, configured tfsdk.Config,
	saved *tfsdk.State, private privateState, diags *diag.Diagnostics,
) {
	var plan, config, state entryModel
	diags.Append(planned.Get(ctx, &plan)...)
	diags.Append(configured.Get(ctx, &config)...)
	if !saved.Raw.IsNull() {
		diags.Append(saved.Get(ctx, &state)...)
	}
	if diags.HasError() {
		return
	}

	var waitLimit time.Duration
	if known(plan.Wait) {
		waitLimit = min(objectDuration(plan.Wait, "timeout", defaultEntryWait), api.MaxReceiptWait)
	}
	timeout := objectDuration(plan.Timeouts, operationName, defaultEntryTimeout) + waitLimit
	change := entryChange{
		entryResource:  r,
		plan:           &plan,
		state:          &state,
		write:          plan.write(&state),
		private:        private,
		diags:          diags,
		timeout:        timeout,
		waitsForAll:    waitLimit > 0,
		rolloutTimeout: objectDuration(plan.Timeouts, operationName, defaultRolloutWait),
	}
	var err error
	if change.write.Value, err = config.bytes(); err != nil { // only the configuration has value_wo
		addError(diags, "The value is not valid", err)
		return
	}

	if err := r.admitWithin(ctx, timeout, session.RequireEntries); err != nil {
		addError(diags, "The entry could not be written", err)
		return
	}

	if ok := change.run(ctx); !ok {
		return // the state keeps the earlier value
	}

	saveUncopied(ctx, private, change.uncopied != nil, diags)
	written := !known(plan.Rollout) && !plan.Version.Equal(state.Version)
	failedBefore := state.Complete.Equal(types.BoolValue(false))
	switch {
	case change.uncopied != nil: // the state gets the version, or the next apply would report a conflict
		diags.AddError(uncopiedSummary, sentence(printable(change.uncopied.Error()))+"\n\n"+adviceAlone+" Then apply again.")
	case change.waitsForAll:
		plan.Complete = types.BoolValue(change.awaitAll(ctx, waitLimit))
	case !known(plan.Wait) && (written || failedBefore):
		if ok := change.awaitFirst(ctx); !ok {
			plan.Complete = types.BoolValue(false) // the next plan differs from it
		}
	}
	diags.Append(saved.Set(ctx, &plan)...)
}

// put writes the entry on all members at once, and returns its version.
func (c *entryChange) put(ctx context.Context) uint64 {
	ctx, cancel := operation(ctx, c.timeout)
	defer cancel()
	written, err := c.agent.WriteEntry(ctx, c.write)
	if err != nil {
		addError(c.diags, "The entry could not be written", err)
		return 0
	}

	c.noteCopies(written)
	warnWritten(c.write.Key, written, c.diags)
	return written.Entries[0].Version
}

// noteCopies records whether a write may be lost. A wait for all members shows by itself whether they get
// the entry. But on a single host it succeeds at once, so it cannot excuse an entry that is on no disk.
func (c *entryChange) noteCopies(written api.KVWriteResponse) {
	leftToWait := c.waitsForAll && written.Unsaved == ""
	if written.Uncopied != "" && !leftToWait {
		c.uncopied = written.Err()
	} else if written.Unsaved != "" {
		c.diags.AddWarning("The entry was not saved on the disk of the agent", "The other members got the entry, but "+
			"the agent has it only in memory: "+written.Unsaved)
	}
}

// write returns a change of the entry without its value. The entry must have the version of the
// state, or not exist if there is no state.
func (m *entryModel) write(state *entryModel) api.KVWrite {
	write := api.KVWrite{Key: m.Key.ValueString()}
	if !m.Overwrite.ValueBool() {
		write.If = new(state.version())
	}
	return write
}

// bytes returns the value of the configuration.
func (m *entryModel) bytes() ([]byte, error) {
	if !m.ValueBase64.IsNull() {
		return base64.StdEncoding.DecodeString(m.ValueBase64.ValueString())
	}
	return []byte(m.Value.ValueString() + m.ValueWO.ValueString()), nil
}

// Read updates the state with the present entry, or removes the resource if the entry is gone. It
// also records what the plan needs to know: the protection, an unfinished rollout, and whether
// another resource has the same entry.
func (r *entryResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state entryModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}

	doneReading := state.object(r.agent).Reading()
	defer doneReading()
	entry, exists, err := r.agent.Entry(ctx, state.Key.ValueString())
	if err == nil && !exists { // an isolated agent may not have received the entry
		err = checkGuard(ctx, r.agent, membership.Guard{RefuseIsolated: true})
	}
	importing := state.Version.IsNull()
	if readFailed(&resp.Diagnostics, "The entry could not be read", err, importing) {
		return
	}
	if !exists {
		resp.State.RemoveResource(ctx)
		return
	}

	state.refresh(entry)
	if known(state.Protect) {
		state.Protect = types.BoolValue(entry.Protected)
	}

	rollout := r.reviewRollouts(ctx, entry, &resp.Diagnostics)
	seen := entryObservation{Protected: entry.Protected, Rollout: rollout}
	seen.save(ctx, resp.Private, &resp.Diagnostics)
	r.recordSharing(ctx, resp, &state)
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
}

// refresh updates the state with the present entry. It never adds the value of value_wo.
func (m *entryModel) refresh(entry api.Entry) {
	version := types.Int64Value(int64(entry.Version)) //nolint:gosec // below 2^53

	// Stop if nothing has changed. An equal version does not prove that: two agents that cannot
	// reach each other can choose the same one. So compare the value, too, unless it is write-only.
	value, _ := m.bytes()
	writeOnly := m.writeOnly()
	if m.Version.Equal(version) && (writeOnly || bytes.Equal(value, entry.Value)) {
		return
	}

	imported := m.Version.IsNull()
	m.Version = version
	switch {
	case !imported && writeOnly:
		// Null differs from the configuration, so the next apply writes the value again.
		m.ValueWOVersion = types.StringNull()
	case m.ValueBase64.IsNull() && utf8.Valid(entry.Value):
		m.Value = types.StringValue(string(entry.Value))
	default:
		m.Value = types.StringNull()
		m.ValueBase64 = types.StringValue(base64.StdEncoding.EncodeToString(entry.Value))
	}
}

// Delete deletes the entry, unless another resource has it, too, or overwrites it next. A protected
// entry stays with a warning, unless delete_protected is set.
func (r *entryResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state entryModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if hasSuccessor(ctx, req.Private, state.Key.ValueString(), &resp.Diagnostics) {
		r.agent.SkipDeletion(state.write(&state), state.version())
		return
	}
	if loadSharing(ctx, req.Private, &resp.Diagnostics) != session.Alone {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(state.Timeouts, "delete", defaultEntryTimeout))
	defer cancel()
	key := state.Key.ValueString()
	evenProtected := state.DeleteProtected.ValueBool()
	var (
		deleted api.KVWriteResponse
		err     error
	)
	if state.Protect.ValueBool() && !evenProtected {
		// Send no deletion: the entry must also stay if the agent does not know of its protection.
		r.agent.LeaveEntry(state.write(&state))
		err = api.ErrProtected
	} else if err = r.admitDestroy(ctx); err == nil {
		deleted, err = r.agent.DeleteEntry(ctx, state.write(&state), evenProtected)
	}

	switch {
	case errors.Is(err, api.ErrProtected) && !evenProtected:
		resp.Diagnostics.AddWarning(fmt.Sprintf("The protected entry %q was not deleted", key), fmt.Sprintf("The entry stays in the "+
			"cluster. If no other resource has it, delete it with `%s` and `%s`.",
			suggest.Command("gossip kv unprotect", key), suggest.Command("gossip kv rm", key)))
	case err != nil:
		addError(&resp.Diagnostics, "The entry could not be deleted", err)
		// Save the present version: Terraform can plan the next destroy from this state, without
		// the result of the refresh.
		if conflict, ok := errors.AsType[*session.EntryConflictError](err); ok {
			state.refresh(conflict.Have)
			resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
		}
	case deleted.Uncopied != "":
		resp.Diagnostics.AddError("No other member has confirmed the deletion", sentence(printable(deleted.Err().Error())))
	case deleted.Unsaved != "":
		resp.Diagnostics.AddWarning("The deletion was not saved on the disk of the agent", "The other members got the "+
			"deletion, but the agent has it only in memory: "+deleted.Unsaved)
	}
	warnWritten(key, deleted, &resp.Diagnostics)
}

// ImportState imports an entry by its key.
func (r *entryResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resource.ImportStatePassthroughID(ctx, path.Root("key"), req, resp)
}
