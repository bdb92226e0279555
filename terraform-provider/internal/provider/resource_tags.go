package provider

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/tagowner"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

const (
	defaultTagsTimeout = 30 * time.Second
	maxTagsSize        = 512 // of all tags of a node, in bytes (Serf reference 2.2); the agent also counts a few bytes for each tag
)

// tagsResource is the resource gossip_tags.
type tagsResource struct{ resourceBase }

func newTagsResource() resource.Resource { return &tagsResource{resourceBase{name: "tags"}} }

type tagsModel struct {
	Tags      types.Map    `tfsdk:"tags"`
	Node      types.String `tfsdk:"node"`
	Overwrite types.Bool   `tfsdk:"overwrite"`
	Timeouts  types.Object `tfsdk:"timeouts"`
}

func (r *tagsResource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Sets tags of the agent. The resource manages only the tags listed " +
			"here. Destroying it deletes them. Tags that existed before, for example from the " +
			"configuration of the agent, get their previous values back. Tags that were changed " +
			"by something else in the meantime are kept.\n\nTo rename the resource, use " +
			"a `moved` block. Without it, the tags may be missing until the new resource is created. " +
			"Only one resource of a configuration " +
			"may set a tag. Avoid `create_before_destroy`: the new resource would treat the tags " +
			"of the old one as existing tags and keep them when it is destroyed.\n\nWithout " +
			"`data_dir` or `tags_file`, the agent loses these tags when it restarts. The next plan then sets " +
			"them again.",
		Attributes: map[string]schema.Attribute{
			"tags": schema.MapAttribute{
				ElementType: types.StringType,
				Required:    true,
				MarkdownDescription: "Tags to set, such as `{ role = \"web\" }` or `{ " +
					"\"svc:web\" = \"8080\" }`. Tags with the value null are ignored. The " +
					"encoded size of all tags of a node is limited to 512 bytes.",
				Validators:    []validator.Map{mapvalidator.SizeAtLeast(1), mapvalidator.KeysAre(validate.TagKey())},
				PlanModifiers: []planmodifier.Map{ignoreEmpty{}},
			},
			"node": schema.StringAttribute{
				Optional: true,
				Computed: true,
				MarkdownDescription: "Expected node name of the agent, so that tags are never " +
					"set on another node. Defaults to the agent that responds first.",
				Validators:    []validator.String{stringvalidator.LengthAtLeast(1)},
				PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace(), stringplanmodifier.UseStateForUnknown()},
			},
			"overwrite": schema.BoolAttribute{
				Optional: true,
				Computed: true,
				Default:  booldefault.StaticBool(false),
				MarkdownDescription: "Whether to overwrite existing tags that have a different " +
					"value, or that have changed since the plan. If `false`, such tags are an error. Defaults to `false`.",
			},
			"timeouts": timeoutsAttribute(map[string]string{
				"create": "Timeout for setting the tags. Defaults to 30s.",
				"update": "Timeout for changing the tags. Defaults to 30s.",
				"delete": "Timeout for deleting the tags. Defaults to 30s.",
			}),
		},
	}
}

// ownership records which tags the resource has set, and their values before. It is stored in the
// private state.
type ownership struct {
	Format int    `json:"format"`
	ID     string `json:"id"` // distinguishes the resources of one run
	tagowner.Tags
}

const (
	ownershipKey    = "ownership"
	ownershipFormat = 1
)

// privateState gives access to the private state of a resource.
type privateState interface {
	GetKey(ctx context.Context, key string) ([]byte, diag.Diagnostics)
	SetKey(ctx context.Context, key string, value []byte) diag.Diagnostics
}

// loadOwnership reads from Terraform's private state which tags the resource owns, and its random
// ID. That record is missing after an import, and in states of earlier versions. The resource then
// gets a new ID, and owns the tags in state. state is nil if the caller needs only the ID.
func loadOwnership(ctx context.Context, private privateState, state *tagsModel, diags *diag.Diagnostics) ownership {
	var o ownership
	text, more := private.GetKey(ctx, ownershipKey)
	diags.Append(more...)
	if text != nil {
		err := format.CheckJSON("the private state of gossip_tags", text, ownershipFormat)
		if err == nil {
			err = json.Unmarshal(text, &o)
		}
		if err != nil {
			diags.AddError("The private state cannot be read", sentence(err.Error()))
		}
	}

	if o.ID == "" {
		o.ID = rand.Text()
	}
	if o.Set == nil && state != nil {
		o.Set, _ = mapElements(state.Tags)
	}
	return o
}

func (o ownership) save(ctx context.Context, private privateState, diags *diag.Diagnostics) {
	o.Format = ownershipFormat
	text, err := json.Marshal(o)
	if err != nil {
		diags.AddError("The private state cannot be written", sentence(err.Error()))
		return
	}
	diags.Append(private.SetKey(ctx, ownershipKey, text)...)
}

// ModifyPlan rejects tags that certainly exceed the size limit, and tags that another resource also
// sets. It also registers created and destroyed tags, for the warning about a renamed resource.
func (r *tagsResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if r.shared == nil {
		return // only validation
	}

	var plan, state tagsModel
	if !req.State.Raw.IsNull() {
		resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	}
	if req.Plan.Raw.IsNull() {
		for key := range state.Tags.Elements() {
			r.renames.destroyed(asset{"tag", key}, &resp.Diagnostics)
		}
		return
	}

	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	o := loadOwnership(ctx, req.Private, nil, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	// Save the ID: a replacement is planned twice, and must not count as two resources.
	o.save(ctx, resp.Private, &resp.Diagnostics)

	var keys []string // also those with unknown values
	for key, value := range plan.Tags.Elements() {
		if !value.IsNull() {
			keys = append(keys, key)
		}
	}

	if req.State.Raw.IsNull() {
		if plan.Tags.IsUnknown() {
			r.renames.created(asset{kind: "tag"}, &resp.Diagnostics)
		}
		for _, key := range keys {
			r.renames.created(asset{"tag", key}, &resp.Diagnostics)
		}
	}

	if others := r.agent.PlanTags(o.ID, keys); len(others) > 0 {
		resp.Diagnostics.AddAttributeError(path.Root("tags"), "Two resources set the same tag", fmt.Sprintf(
			"Another gossip_tags resource of this configuration sets %s on the same agent. "+
				"Remove it from one of them. Otherwise they overwrite each other's changes.", strings.Join(others, ", ")))
	}

	size := 0
	set, _ := mapElements(plan.Tags)
	for key, value := range set {
		size += len(key) + len(value)
	}
	if size > maxTagsSize {
		resp.Diagnostics.AddAttributeError(path.Root("tags"), "The tags are too large",
			fmt.Sprintf("The tags have %d bytes, but the limit for all tags of a node is %d. "+
				"Shorten keys or values.", size, maxTagsSize))
	}
}

func (r *tagsResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan tagsModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	timeout := objectDuration(plan.Timeouts, "create", defaultTagsTimeout)
	r.apply(ctx, timeout, ownership{ID: rand.Text()}, &plan, &resp.State, resp.Private, &resp.Diagnostics)
}

// Read updates the state with the present values of the owned tags. It removes the resource if all
// of them are gone, or if the host was rebuilt with another node name.
func (r *tagsResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state tagsModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	o := loadOwnership(ctx, req.Private, &state, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}

	node, tags, err := r.agent.Tags(ctx)
	if err == nil && node != state.Node.ValueString() {
		err = &session.Error{
			Op:  "read the tags of " + state.Node.ValueString(),
			Err: &session.WrongNodeError{Want: state.Node.ValueString(), Got: node},
		}
	}
	if r.nodeGone(ctx, err) {
		resp.State.RemoveResource(ctx)
		return
	}

	// The scope of a token hides the tags of other services. Fail, so that they do not seem
	// deleted.
	if names := service.OfTags(o.Set); err == nil && len(names) > 0 {
		err = r.agent.RequireServices(ctx, names...)
	}
	const importing = false // ImportState reads the tags itself
	if readFailed(&resp.Diagnostics, "The tags could not be read", err, importing) {
		return
	}

	present := map[string]types.String{}
	for key := range o.Set {
		if value, ok := tags[key]; ok {
			present[key] = types.StringValue(value)
		}
	}
	if len(o.Set) > 0 && len(present) == 0 {
		resp.State.RemoveResource(ctx)
		return
	}

	// Null elements set no tag. They stay in the state, as the configuration has them.
	for key, value := range state.Tags.Elements() {
		if _, found := present[key]; !found && value.IsNull() {
			present[key] = types.StringNull()
		}
	}

	// A tag that another resource also owns is reported as missing. If this resource remains, the next
	// apply sets the tag again while the other resource releases it.
	sharedKeys := r.agent.ReadTags(o.ID, slices.Collect(maps.Keys(o.Set)))
	for _, key := range sharedKeys {
		delete(o.Set, key)
		delete(present, key)
	}

	var diags diag.Diagnostics
	state.Tags, diags = types.MapValueFrom(ctx, types.StringType, present)
	resp.Diagnostics.Append(diags...)
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
	o.save(ctx, resp.Private, &resp.Diagnostics)
}

func (r *tagsResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var plan, state tagsModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	o := loadOwnership(ctx, req.Private, &state, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}

	timeout := objectDuration(plan.Timeouts, "update", defaultTagsTimeout)
	r.apply(ctx, timeout, o, &plan, &resp.State, resp.Private, &resp.Diagnostics)
}

// apply changes the tags and writes the state. It also writes the state after an error if the agent
// may have changed, because the next apply must know which tags the resource owns.
func (r *tagsResource) apply(
	ctx context.Context, timeout time.Duration, o ownership, plan *tagsModel,
	state *tfsdk.State, private privateState, diags *diag.Diagnostics,
) {
	var prior tagsModel
	if !state.Raw.IsNull() {
		diags.Append(state.Get(ctx, &prior)...)
	}
	shown, _ := mapElements(prior.Tags)
	want, ok := mapElements(plan.Tags)
	if !ok {
		diags.AddAttributeError(path.Root("tags"), "Unknown tag value", "This is a bug in the "+
			"provider. Please report it.")
	}
	if diags.HasError() {
		return
	}

	ctx, cancel := operation(ctx, timeout)
	defer cancel()
	change := tagowner.Change{Owned: o.Tags, Want: want, Shown: shown, Overwrite: plan.Overwrite.ValueBool()}
	node, result, err := r.agent.ChangeTags(ctx, plan.Node.ValueString(), change)
	if err != nil {
		addError(diags, "The tags could not be changed", err)
	}
	warnRemaining(cmp.Or(node, "The agent"), result.Remaining, diags)
	mayHaveChanged := node != "" // even after an error
	if !mayHaveChanged {
		return
	}

	for _, key := range result.Restored {
		warnRestored(fmt.Sprintf("the tag %q of %s", key, node), diags)
	}
	if _, err := service.FromTags(want); err != nil {
		diags.AddWarning("Tags of "+node+" publish no service", explain(err)+"\n\nDNS and load balancers ignore these tags.")
	}

	plan.Node = types.StringValue(node)
	diags.Append(state.Set(ctx, plan)...)
	ownership{ID: o.ID, Tags: result.Owned}.save(ctx, private, diags)
}

// Delete releases the owned tags: it deletes them, or restores their previous values.
func (r *tagsResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state tagsModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	o := loadOwnership(ctx, req.Private, &state, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(state.Timeouts, "delete", defaultTagsTimeout))
	defer cancel()
	node, result, err := r.agent.ChangeTags(ctx, state.Node.ValueString(), tagowner.Change{Owned: o.Tags})
	if r.nodeGone(ctx, err) {
		return // the tags are gone together with the node
	}
	if err != nil {
		addError(&resp.Diagnostics, "The tags could not be changed", err)
		return
	}
	warnRemaining(node, result.Remaining, &resp.Diagnostics)
}

// warnRemaining warns about released tags that still exist.
func warnRemaining(node string, left []string, diags *diag.Diagnostics) {
	if len(left) > 0 {
		diags.AddWarning("Some tags were kept on the agent", fmt.Sprintf("%s still has %s. These "+
			"tags existed before the resource, or were changed by something else. To delete "+
			"them, run `%s`.", node, strings.Join(left, ", "),
			suggest.Command("gossip tags -delete KEY")))
	}
}

// ImportState imports tags of the agent. The ID is NODE for all tags, or NODE:KEY,KEY for some.
func (r *tagsResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	want, list, hasList := strings.Cut(req.ID, ":")
	node, tags, err := r.agent.Tags(ctx)
	if err == nil && node != want {
		err = &session.WrongNodeError{Want: want, Got: node}
	}
	if err != nil {
		addError(&resp.Diagnostics, "The tags could not be imported", err)
		return
	}

	if hasList {
		chosen := map[string]string{}
		for _, key := range strings.Split(list, ",") {
			value, ok := tags[key]
			if !ok {
				resp.Diagnostics.AddError("The tags could not be imported",
					fmt.Sprintf("%s has no tag %q. Existing tags: %s.", node, key, strings.Join(slices.Sorted(maps.Keys(tags)), ", ")))
				return
			}
			chosen[key] = value
		}
		tags = chosen
	}

	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("node"), node)...)
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("tags"), tags)...)
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("overwrite"), false)...)
}
