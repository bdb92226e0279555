package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

const (
	defaultClusterTimeout = 10 * time.Minute
	keyCheckTimeout       = time.Minute
)

// clusterResource is the resource gossip_cluster. No argument replaces it: a second founding, on a
// new host that is cut off, would give empty answers.
type clusterResource struct{ oneTimeResource }

func newClusterResource() resource.Resource { return &clusterResource{oneTime("cluster")} }

type clusterModel struct {
	Invitation types.Object `tfsdk:"invitation"`
	Timeouts   types.Object `tfsdk:"timeouts"`
	Founded    types.Bool   `tfsdk:"founded"`
}

// name returns the name of the cluster, or "" while it is not known.
func (m *clusterModel) name() string {
	name, _ := m.Invitation.Attributes()["cluster"].(types.String)
	return name.ValueString()
}

func (m *clusterModel) store() string {
	id, _ := m.Invitation.Attributes()["store_id"].(types.String)
	return id.ValueString()
}

func (m *clusterModel) imported() bool {
	imported, _ := m.Invitation.Attributes()["imported"].(types.Bool)
	return imported.ValueBool()
}

func (*clusterModel) object(*session.Agent) *session.Object { return nil }

func (m *clusterModel) asset() asset { return asset{clusterKind, m.name()} }

func (r *clusterResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Bootstraps a cluster of invited agents during creation, as `gossip cluster found` does. " +
			"It waits for the agent, and returns when that is ready. Let resources that use the cluster depend on " +
			"it. It never bootstraps again: no argument replaces it, and changing and destroying do not " +
			"contact the agent. Never use it with `replace_triggered_by`. Later plans warn if the cluster does not use " +
			"the key of the invitation.",
		Attributes: map[string]schema.Attribute{
			"invitation": schema.SingleNestedAttribute{
				Required: true,
				MarkdownDescription: "The whole resource `gossip_invitation`, such as `gossip_invitation.prod`. " +
					"Only these attributes are used and saved.",
				Attributes: map[string]schema.Attribute{
					"cluster": schema.StringAttribute{
						Required:            true,
						MarkdownDescription: "Name of the cluster. An agent with another name is an error.",
					},
					"store_id": schema.StringAttribute{
						Required:            true,
						MarkdownDescription: "ID of the store. Unless the invitation is imported, an agent with another one is an error.",
					},
					"key_id": optionalString("Fingerprint of the key, which plans compare with the primary key of the " +
						"cluster. A change of only this attribute is not saved."),
					"imported": schema.BoolAttribute{
						Required: true,
						MarkdownDescription: "Whether the cluster exists already. The resource then only waits " +
							"until the agent is ready.",
					},
				},
			},
			"timeouts": timeoutsAttribute(map[string]string{"create": "Maximum time to wait for the agent. Defaults to 10m."}),

			"founded": computedBool("Whether this resource bootstrapped the cluster. `false` if the cluster was already running."),
		},
	}
}

// ModifyPlan rejects a rename, which would found the cluster again. For an existing resource, it
// warns if the cluster uses another key than the invitation, and ignores a change of only key_id.
func (r *clusterResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var plan, state clusterModel
	if r.planDestroy(ctx, req, resp, &state) {
		return
	}

	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if req.State.Raw.IsNull() {
		r.planRename(req, asset{}, plan.asset(), &resp.Diagnostics)
		return
	}

	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}
	r.checkKey(ctx, &plan, &resp.Diagnostics)

	// If only key_id differs, keep the saved invitation, because any planned change makes the
	// results of dependent data sources unknown. This includes states of version 0.5.0, which have
	// no key_id.
	planned := plan.Invitation.Attributes()
	saved := state.Invitation.Attributes()
	planned["key_id"] = saved["key_id"]
	if maps.EqualFunc(planned, saved, attr.Value.Equal) {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("invitation"), state.Invitation)...)
	}
}

// Read leaves the check of the key to the plan, because only the configuration has the present key_id.
func (r *clusterResource) Read(context.Context, resource.ReadRequest, *resource.ReadResponse) {
	r.refreshing.Store(true)
}

// checkKey warns if a new host could not decrypt the messages of the cluster. gossip_invitation cannot
// check that: its provider block often has no address.
func (r *clusterResource) checkKey(ctx context.Context, plan *clusterModel, diags *diag.Diagnostics) {
	id, _ := plan.Invitation.Attributes()["key_id"].(types.String)
	name, _ := plan.Invitation.Attributes()["cluster"].(types.String)
	// Check only in a plan that refreshes: not in an apply, and not with -refresh=false.
	if r.shared == nil || !r.refreshing.Load() || !known(id) || !known(name) {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, keyCheckTimeout)
	defer cancel()
	nodes, err := r.agent.PrimaryKeys(ctx, plan.name())
	switch {
	case errors.Is(err, session.ErrUnknownAddress):
		// There is no agent to ask yet.
	case err != nil:
		diags.AddWarning(fmt.Sprintf("Cannot check whether the cluster %s uses the key of its invitation", name), explain(err))
	case nodes[id.ValueString()] == 0:
		diags.AddAttributeWarning(path.Root("invitation"), fmt.Sprintf("The cluster %s does not use the key of its invitation", name),
			"Unless this apply rotates the key with gossip_primary_key, the invitation is outdated, and new or replaced "+
				"hosts cannot join. Set `key` of the gossip_invitation to the primary key that `"+
				suggest.Command("gossip keys ls")+"` shows.")
	}
}

// Create founds the cluster, unless its invitation was imported, and waits until the agent is
// ready.
func (r *clusterResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan clusterModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, "create", defaultClusterTimeout))
	defer cancel()
	var (
		founded bool
		err     error
	)
	if !plan.imported() {
		founded, err = r.agent.Found(ctx, plan.name(), plan.store())
	}
	if err == nil {
		err = r.agent.AwaitReady(ctx, plan.name())
	}

	switch {
	case err != nil && founded:
		// Only warn: after an error, the next apply would found again, perhaps on another host.
		resp.Diagnostics.AddWarning("The cluster is bootstrapped, but the agent has a problem", explain(err))
	case err != nil && plan.imported():
		addError(&resp.Diagnostics, "The agent has not joined the imported cluster", err)
		return
	case err != nil:
		addError(&resp.Diagnostics, "The cluster could not be bootstrapped", err)
		return
	}

	plan.Founded = types.BoolValue(founded)
	r.applying.Store(true) // with create_before_destroy, the destroy that follows is no rename
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
}

func (r *clusterResource) ImportState(_ context.Context, _ resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resp.Diagnostics.AddError("A gossip_cluster cannot be imported", "Import its gossip_invitation, and run "+
		"apply. With an imported invitation, this resource only waits for the agent.")
}
