package provider

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/agent/x/textfile"
	"github.com/gossip/gossip/terraform-provider/internal/keyid"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// invitationResource is the resource gossip_invitation. It exists only in the state. No argument
// replaces it, because hosts with a new key or store ID cannot join the running cluster.
type invitationResource struct{ oneTimeResource }

func newInvitationResource() resource.Resource { return &invitationResource{oneTime("invitation")} }

type invitationModel struct {
	Cluster    types.String `tfsdk:"cluster"`
	Seeds      types.List   `tfsdk:"seeds"`
	Key        types.String `tfsdk:"key"`
	Invitation types.String `tfsdk:"invitation"`
	KeyID      types.String `tfsdk:"key_id"`
	StoreID    types.String `tfsdk:"store_id"`
	Imported   types.Bool   `tfsdk:"imported"`
}

func (*invitationModel) object(*session.Agent) *session.Object { return nil }

func (m *invitationModel) asset() asset { return asset{invitationKind, m.Cluster.ValueString()} }

func (r *invitationResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	key := computedString("Encryption key in standard base64. Defaults to a random key, which then stays. " +
		"To rotate the key, set a new one, and pass this attribute to `gossip_key`.")
	key.Optional = true
	key.Sensitive = true
	key.Validators = append(key.Validators, validate.Key())
	text := computedString("Text of the invitation, for `invitation_file` or `GOSSIP_INVITATION` of the agents.")
	text.Sensitive = true

	resp.Schema = schema.Schema{
		MarkdownDescription: "Makes the invitation of a cluster before any host exists: its name, key, store ID " +
			"and seeds. No agent is contacted. Agents that start with it wait until `gossip_cluster` bootstraps the " +
			"cluster. **The state contains the key.** No change of an argument replaces the resource.",
		Attributes: map[string]schema.Attribute{
			"cluster": schema.StringAttribute{
				Required: true,
				MarkdownDescription: "Name of the cluster. It cannot be changed. To import the invitation of a " +
					"cluster without a name, set it to `\"\"`.",
			},
			"seeds": schema.ListAttribute{
				ElementType: types.StringType,
				Optional:    true,
				Validators:  []validator.List{listvalidator.ValueStringsAre(validate.Seed())},
				MarkdownDescription: "Seeds in any form of `retry_join`. They must not depend on hosts that need the " +
					"invitation, so use DNS names, fixed addresses, `srv=` or `exec=`. Without seeds, set " +
					"`retry_join` on the hosts. A change keeps the key and the store ID.",
			},
			"key": key,

			"invitation": text,
			"key_id":     computedString("Fingerprint of the key. It does not reveal the key."),
			"store_id":   computedString("ID of the key-value store of the cluster."),
			"imported":   computedBool("Whether the invitation was imported. `gossip_cluster` then never bootstraps the cluster."),
		},
	}
}

// ValidateConfig checks the name and the known seeds by the rules of the agent.
func (r *invitationResource) ValidateConfig(
	ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse,
) {
	var config invitationModel
	resp.Diagnostics.Append(req.Config.Get(ctx, &config)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if _, err := invitation.New(config.Cluster.ValueString(), elements(config.Seeds)); err != nil {
		addError(&resp.Diagnostics, "The invitation is not valid", err)
	}
}

// ModifyPlan guards against changes after which new hosts could not join. Renaming the resource or
// the cluster is an error, and discarding or changing the key causes a warning. For an update, it
// also plans the text of the invitation.
func (r *invitationResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var plan, state invitationModel
	if r.planDestroy(ctx, req, resp, &state) {
		resp.Diagnostics.AddWarning(fmt.Sprintf("This plan discards the key of the cluster %s", state.Cluster),
			"A new gossip_invitation has another key, so its hosts cannot join this cluster. While the cluster "+
				"runs, you can import the output of `"+suggest.Command("gossip invite")+"`.")
		return
	}

	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if req.State.Raw.IsNull() {
		r.planRename(req, asset{}, plan.asset(), &resp.Diagnostics)
		return
	}

	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if known(plan.Cluster) && !plan.Cluster.Equal(state.Cluster) {
		resp.Diagnostics.AddAttributeError(path.Root("cluster"), "The name of a cluster cannot be changed", fmt.Sprintf(
			"Hosts with the name %s could not join the cluster %s. Restore the name. For another cluster, add another "+
				"gossip_invitation. If the running cluster has the new name, remove this resource with "+
				"`terraform state rm`, and import the output of `%s`.",
			plan.Cluster, state.Cluster, suggest.Command("gossip invite")))
		return
	}
	if !plan.Key.Equal(state.Key) {
		resp.Diagnostics.AddAttributeWarning(path.Root("key"), "This plan may change the key of the invitation",
			"New hosts can join only if the cluster has the new key. Unless it has, pass the key to gossip_key "+
				"and gossip_primary_key.")
	}

	plan.update(&state, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &plan)...)
}

// update computes the key ID and the text of the invitation, as far as the arguments are known. If
// key and seeds are those of the state, the text stays as it is: it goes into the user data of
// machines, where a change can replace them.
func (m *invitationModel) update(state *invitationModel, diags *diag.Diagnostics) {
	m.Invitation = types.StringUnknown()
	m.KeyID = types.StringUnknown()
	if m.Key.IsUnknown() {
		return
	}
	id, err := keyid.Of(m.Key.ValueString())
	if err != nil {
		addError(diags, "The invitation is not valid", err)
		return
	}
	m.KeyID = types.StringValue(id)

	if m.Seeds.IsUnknown() || slices.ContainsFunc(m.Seeds.Elements(), attr.Value.IsUnknown) {
		return
	}
	if m.Key.Equal(state.Key) && slices.Equal(elements(m.Seeds), elements(state.Seeds)) {
		m.Invitation = state.Invitation
		return
	}

	key, _ := base64.StdEncoding.DecodeString(m.Key.ValueString()) // keyid has checked it
	text, err := invitation.Invitation{
		Cluster: state.Cluster.ValueString(),
		Key:     key,
		Store:   m.StoreID.ValueString(),
		Seeds:   elements(m.Seeds),
	}.Encode()
	if err != nil {
		addError(diags, "The invitation is not valid", err)
	}
	m.Invitation = types.StringValue(text)
}

// Create makes an invitation with a new store ID, and with a random key unless one is configured.
func (r *invitationResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan invitationModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	made, err := invitation.New(plan.Cluster.ValueString(), elements(plan.Seeds))
	if err != nil {
		addError(&resp.Diagnostics, "The invitation is not valid", err)
		return
	}
	if !known(plan.Key) {
		plan.Key = types.StringValue(base64.StdEncoding.EncodeToString(made.Key))
	}
	plan.StoreID = types.StringValue(made.Store)
	plan.Imported = types.BoolValue(false)
	emptyState := &invitationModel{Cluster: plan.Cluster}
	plan.update(emptyState, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}

	r.applying.Store(true) // with create_before_destroy, the destroy that follows is no rename
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
}

// ImportState takes the path of a file, because Terraform prints and logs the import ID.
func (r *invitationResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	text, read, err := readInvitation(req.ID)
	if err != nil {
		addError(&resp.Diagnostics, "The invitation cannot be imported", err)
		return
	}

	seeds, diags := types.ListValueFrom(ctx, types.StringType, read.Seeds)
	resp.Diagnostics.Append(diags...)
	fromFile := invitationModel{
		Cluster:    types.StringValue(read.Cluster),
		Seeds:      seeds,
		Key:        types.StringValue(base64.StdEncoding.EncodeToString(read.Key)),
		Invitation: types.StringValue(text),
		StoreID:    types.StringValue(read.Store),
		Imported:   types.BoolValue(true),
	}

	// An update without any change adds the key ID, and keeps the text of the file.
	state := fromFile
	state.update(&fromFile, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
}

// readInvitation returns the invitation in a file, and its text without white space.
func readInvitation(file string) (string, invitation.Invitation, error) {
	if invitation.Is(file) {
		return "", invitation.Invitation{}, errors.New("the import ID must be the path of a file with the " +
			"invitation, because Terraform prints the ID; if others can read this output, replace the key of the cluster")
	}
	content, err := textfile.ReadFile(file)
	if err != nil {
		return "", invitation.Invitation{}, err
	}
	text := strings.Join(strings.Fields(string(content)), "")
	read, err := invitation.Parse(text)
	return text, read, err
}
