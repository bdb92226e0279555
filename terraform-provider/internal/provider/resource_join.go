package provider

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/identityschema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

const (
	defaultJoinTimeout = 2 * time.Minute
	// memberListDelay is how long an agent may take to list other members after a join.
	memberListDelay = 15 * time.Second
)

// Values of on_destroy.
const (
	destroyNone  = "none"
	destroyLeave = "leave"
)

// joinResource is the resource gossip_join.
type joinResource struct{ resourceBase }

func newJoinResource() resource.Resource { return &joinResource{resourceBase{name: "join"}} }

type joinModel struct {
	Peers        types.Set    `tfsdk:"peers"`
	MinContacted types.Int64  `tfsdk:"min_contacted"`
	RequireAll   types.Bool   `tfsdk:"require_all"`
	ReplayEvents types.Bool   `tfsdk:"replay_events"`
	Wait         types.Object `tfsdk:"wait"`
	OnDestroy    types.String `tfsdk:"on_destroy"`
	Triggers     types.Map    `tfsdk:"triggers"`
	Timeouts     types.Object `tfsdk:"timeouts"`
	Node         types.String `tfsdk:"node"`
	Contacted    types.Int64  `tfsdk:"contacted"`
	Joined       types.Bool   `tfsdk:"joined"`
}

func (m *joinModel) object(a *session.Agent) *session.Object {
	if m.OnDestroy.ValueString() != destroyLeave {
		return nil
	}
	return a.JoinObject()
}

var membershipAsset = asset{"membership", "agent"}

func (m *joinModel) asset() asset {
	if m.OnDestroy.ValueString() != destroyLeave {
		return asset{}
	}
	return membershipAsset
}

// joinIdentity identifies the resource by the node name of the agent.
type joinIdentity struct {
	Node types.String `tfsdk:"node"`
}

func (r *joinResource) IdentitySchema(_ context.Context, _ resource.IdentitySchemaRequest, resp *resource.IdentitySchemaResponse) {
	resp.IdentitySchema = identityschema.Schema{Attributes: map[string]identityschema.Attribute{
		"node": identityschema.StringAttribute{RequiredForImport: true, Description: "Node name of the agent."},
	}}
}

// ImportState imports an agent that has already joined.
func (r *joinResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resource.ImportStatePassthroughWithIdentity(ctx, path.Root("node"), path.Root("node"), req, resp)
}

func (r *joinResource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Joins the agent to a cluster and keeps it joined. If the agent " +
			"later sees no other members, for example after a restart, the next apply joins it " +
			"again without replacing the resource. To join several agents, use a provider block " +
			"with an alias for each. The agent refuses a peer of another cluster that has its own entries." +
			"\n\nThe apply waits until each new peer has answered, because its machine may still boot. Earlier peers " +
			"may be down." +
			"\n\n**Give each block that uses the cluster `depends_on` with this resource.** Otherwise the plan fails. " +
			"The provider can check that only for blocks of the same provider block.",
		Attributes: map[string]schema.Attribute{
			"peers": schema.SetAttribute{
				ElementType: types.StringType,
				Required:    true,
				MarkdownDescription: "Gossip addresses of the peers: `host:port`, or `host` for " +
					"the default port of the agent. `NODE/host:port` also gives the node name. " +
					"The agent contacts all of them and skips its " +
					"own address. If a new peer is not yet a member, the agent joins again; it never leaves.",
				Validators:    []validator.Set{validate.NotEmpty(), setvalidator.ValueStringsAre(validate.Peer())},
				PlanModifiers: []planmodifier.Set{ignoreEmpty{}},
			},
			"min_contacted": schema.Int64Attribute{
				Optional: true,
				Computed: true,
				Default:  int64default.StaticInt64(1),
				MarkdownDescription: "Minimum number of peers that must be reached, for seeds of which some may be down. If it is set, " +
					"the agent tries each peer once, and a warning names the others. Without it, each new peer must answer, " +
					"and at least one peer.",
				Validators: []validator.Int64{int64validator.AtLeast(1)},
			},
			"require_all": optionalBool("Whether to repeat the join until each peer has answered and is an alive member, also " +
				"an earlier peer. After `timeouts`, the apply fails and names the others. If a peer is missing later, the " +
				"next apply joins again. An IP address must be the one that the member advertises. A host name without `NODE/` " +
				"only has to answer. With `false`, the agent tries each peer once. Without it, each new peer must answer."),
			"replay_events": schema.BoolAttribute{
				Optional: true,
				Computed: true,
				Default:  booldefault.StaticBool(false),
				MarkdownDescription: "Whether the agent handles user events that were fired " +
					"before it joined, as far as its peers still have them. Defaults to `false`.",
			},
			"wait": waitAttribute("Waits after the join until the agent sees these members.",
				"Minimum number of alive members that the agent must see, including itself. "+
					"Defaults to `0`."),
			"on_destroy": schema.StringAttribute{
				Optional: true,
				Computed: true,
				Default:  stringdefault.StaticString(destroyNone),
				MarkdownDescription: "What destroying does: `none` changes nothing on the agent " +
					"and does not contact it; `leave` makes the agent leave the cluster, **which " +
					"also ends its process**. Defaults to `none`.",
				Validators: []validator.String{stringvalidator.OneOf(destroyNone, destroyLeave)},
			},
			"triggers": schema.MapAttribute{
				ElementType: types.StringType,
				Optional:    true,
				MarkdownDescription: "Any values. If one changes, the agent joins again without " +
					"replacing the resource. Use the IDs of machines that can be rebuilt at the same address, by node name. " +
					"The apply then waits for the peer with that name, or for all peers if none has it.",
				PlanModifiers: []planmodifier.Map{ignoreEmpty{}},
			},
			"timeouts": timeoutsAttribute(map[string]string{
				"create": "Timeout for joining and waiting. Defaults to 2m. Peers are tried one at a time, " +
					"and each silent one takes 10 seconds.",
				"update": "Timeout for joining again and waiting. Defaults to 2m.",
				"delete": "Timeout for leaving. Defaults to 2m.",
			}),

			"node":      computedString("Node name of the agent."),
			"contacted": computedInt64("Number of peers that were reached by the last join."),
			"joined": computedBool("Whether the agent sees another alive member, and with `require_all` all peers. " +
				"If not, the next apply joins again."),
		},
	}
}

// ModifyPlan always plans joined as true, so that an isolated agent causes an update. It leaves
// contacted unknown if the apply must join.
func (r *joinResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if r.planDestroy(ctx, req, resp, &joinModel{}) {
		return
	}

	var plan joinModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	// Register the resource, so that a rename does not make the agent leave without a warning.
	exists := !req.State.Raw.IsNull()
	if r.shared != nil {
		r.agent.JoinObject().Plan(exists)
		if !exists {
			r.renames.created(membershipAsset, &resp.Diagnostics)
		}
	}

	plan.Joined = types.BoolValue(true)
	plan.Node = types.StringUnknown()
	plan.Contacted = types.Int64Unknown()
	var state joinModel // empty for a new resource
	if exists {
		resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
		plan.Node = state.Node

		// Join again if the arguments or an isolation require it. Also do so with Renew: a second
		// gossip_join is probably being destroyed, and the join keeps it from making the agent
		// leave.
		members := loadMembers(ctx, req.Private, &resp.Diagnostics)
		mustJoin := plan.joinsAgain(&state, members) || loadSharing(ctx, req.Private, &resp.Diagnostics) == session.Renew
		if !mustJoin {
			plan.Contacted = state.Contacted
		}
	}
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &plan)...)

	if r.shared != nil && plan.Contacted.IsUnknown() {
		if err := r.order.planJoin(ctx, state.mayBeAlone(), r.applying.Load); err != nil {
			addError(&resp.Diagnostics, summaryUnordered, err)
		}
	}
}

const summaryUnordered = "Blocks lack depends_on for this join"

// mayBeAlone reports whether a state does not show that the agent has a cluster.
func (m *joinModel) mayBeAlone() bool { return !m.Joined.ValueBool() }

// joinsAgain reports whether the update from state to m requires a join. members are the
// gossip addresses of the alive members.
func (m *joinModel) joinsAgain(state *joinModel, members []string) bool {
	if !state.Joined.ValueBool() {
		return true
	}

	if m.RequireAll.ValueBool() {
		if !state.RequireAll.ValueBool() {
			return true
		}
		// Contact each new peer: this apply may have rebuilt the member that had its address.
		members = nil
	}

	hasNewPeers := !sameSet(m.Peers, state.Peers) && !m.addsOnlyMembers(state, members)
	return hasNewPeers ||
		!m.MinContacted.Equal(state.MinContacted) ||
		!m.ReplayEvents.Equal(state.ReplayEvents) ||
		!m.Wait.Equal(state.Wait) ||
		!sameMap(m.Triggers, state.Triggers)
}

func (r *joinResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	r.apply(ctx, req.Plan, req.Config, "create", &resp.State, resp.Identity, &resp.Diagnostics)
}

func (r *joinResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	r.apply(ctx, req.Plan, req.Config, "update", &resp.State, resp.Identity, &resp.Diagnostics)
	saveSharing(ctx, resp.Private, session.Alone, &resp.Diagnostics)
}

// apply joins the agent if ModifyPlan has planned it, and saves the plan.
func (r *joinResource) apply(
	ctx context.Context, planned tfsdk.Plan, configured tfsdk.Config, operationName string,
	state *tfsdk.State, identity *tfsdk.ResourceIdentity, diags *diag.Diagnostics,
) {
	var plan, config, before joinModel
	diags.Append(planned.Get(ctx, &plan)...)
	diags.Append(configured.Get(ctx, &config)...)
	if !state.Raw.IsNull() {
		diags.Append(state.Get(ctx, &before)...)
	}

	if !diags.HasError() && plan.Contacted.IsUnknown() {
		r.applying.Store(true)
		r.agent.JoinObject().Take(func() (joined bool) {
			ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, operationName, defaultJoinTimeout))
			defer cancel()
			err := r.order.applyJoin(before.mayBeAlone(), func() bool {
				r.join(ctx, &plan, &config, &before, diags)
				joined = !diags.HasError()
				return joined
			})
			if err != nil {
				addError(diags, summaryUnordered, err)
			}
			return joined
		})
	}
	if diags.HasError() {
		return // also after a join: the replacement of a tainted resource could make the agent leave
	}
	diags.Append(state.Set(ctx, &plan)...)
	diags.Append(identity.Set(ctx, joinIdentity{plan.Node})...)
}

// Read checks whether the agent sees other members.
func (r *joinResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state joinModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}

	doneReading := r.agent.JoinObject().Reading()
	defer doneReading()
	resp.Diagnostics.Append(resp.Identity.Set(ctx, joinIdentity{state.Node})...)
	view, err := r.agent.View(ctx)
	if err == nil && view.Observer != state.Node.ValueString() {
		err = &session.Error{
			Op:  "read the members of " + state.Node.ValueString(),
			Err: &session.WrongNodeError{Want: state.Node.ValueString(), Got: view.Observer},
		}
	}
	if r.nodeGone(ctx, err) { // the host was rebuilt with another node name
		resp.State.RemoveResource(ctx)
		return
	}

	importing := state.Joined.IsNull()
	const summary = "The members could not be read"
	if markIfStopped(ctx, resp, "joined", summary, err, importing) || readFailed(&resp.Diagnostics, summary, err, importing) {
		return
	}

	state.Joined = types.BoolValue(view.Joined())
	state.completeImport(view)
	state.reviewPeers(view, &resp.Diagnostics)
	saveMembers(ctx, resp.Private, view, &resp.Diagnostics)
	// An apply that ends during a rename leaves two resources for this agent. Record that case.
	sharing := r.agent.JoinObject().Read(ctx)
	saveSharing(ctx, resp.Private, sharing, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
}

// completeImport completes the state after an import, so that Terraform can generate a
// configuration. The alive members become peers.
func (m *joinModel) completeImport(view membership.View) {
	if !m.Peers.IsNull() || view.Alone() {
		return
	}

	var endpoints []string
	for _, member := range aliveMembers(view) {
		if member.Name != view.Observer {
			endpoints = append(endpoints, member.Endpoint.String())
		}
	}
	if len(endpoints) == 0 {
		return
	}

	var peers []attr.Value
	for _, endpoint := range sortedUnique(endpoints) { // a rebuilt host may appear under two names
		peers = append(peers, types.StringValue(endpoint))
	}
	m.Peers = types.SetValueMust(types.StringType, peers)
	m.Contacted = types.Int64Value(int64(len(peers)))
	m.MinContacted = types.Int64Value(1)
	m.ReplayEvents = types.BoolValue(false)
	m.OnDestroy = types.StringValue(destroyNone)
}

// Delete makes the agent leave if on_destroy asks for that, unless another resource keeps it
// joined.
func (r *joinResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state joinModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() || state.OnDestroy.ValueString() != destroyLeave ||
		loadSharing(ctx, req.Private, &resp.Diagnostics) != session.Alone {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(state.Timeouts, "delete", defaultJoinTimeout))
	defer cancel()
	err := r.agent.JoinObject().Release(ctx, func() error { return r.agent.Leave(ctx, state.Node.ValueString()) })
	if r.nodeGone(ctx, err) {
		return // already left
	}
	if err != nil {
		resp.Diagnostics.AddError("The agent could not leave", explain(err)+
			"\n\nIf the agent no longer exists, set `on_destroy` to \"none\" and apply, or "+
			"remove the resource from the state with `terraform state rm`.")
	}
}

// join joins the agent, waits, and sets the results in the plan m. before is the state.
func (r *joinResource) join(ctx context.Context, m, config, before *joinModel, diags *diag.Diagnostics) {
	peers := elements(m.Peers)
	slices.Sort(peers)
	awaited, err := r.awaitedPeers(ctx, m, config, before)
	if err != nil {
		addError(diags, "The agent could not join", err)
		return
	}

	var results []session.PeerResult
	if len(awaited) > 0 {
		results = r.joinUntilAnswered(ctx, m, peers, awaited, diags)
	} else {
		results = r.joinOnce(ctx, m, peers, diags)
	}
	if diags.HasError() {
		return
	}

	contacted := reached(results)
	if contacted < m.MinContacted.ValueInt64() {
		diags.AddAttributeError(path.Root("peers"), "Not enough peers could be reached",
			fmt.Sprintf("The agent reached %d of %d peers, but min_contacted is %d:\n%s",
				contacted, len(results), m.MinContacted.ValueInt64(), peerLines(results)))
		return
	}
	warnUnreached(results, adviceRequireAll, diags)

	view, err := r.waitForMembers(ctx, waitCondition(m.Wait))
	if err != nil {
		addError(diags, "The agent joined, but does not see the expected members", err)
		return
	}
	m.Node = types.StringValue(view.Observer)
	m.Contacted = types.Int64Value(contacted)
	m.Joined = types.BoolValue(true)
}

// joinOnce contacts each peer once.
func (r *joinResource) joinOnce(ctx context.Context, m *joinModel, peers []string, diags *diag.Diagnostics) []session.PeerResult {
	results, err := r.agent.Join(ctx, m.Node.ValueString(), peers, m.ReplayEvents.ValueBool())
	warnStores(results, diags)
	if err != nil {
		addJoinError(diags, err, results)
	}
	return results
}

// waitForMembers waits until the agent sees another member, and then for the conditions of wait.
func (r *joinResource) waitForMembers(ctx context.Context, wait *membership.Wait) (membership.View, error) {
	everyone := membership.Filter{Statuses: []string{membership.Alive}}
	briefCtx, cancel := context.WithTimeout(ctx, memberListDelay)
	defer cancel()
	anotherMember := membership.Wait{Min: 2, Poll: 50 * time.Millisecond}
	view, _, err := anotherMember.Until(briefCtx, r.agent.View, membership.Guard{}, everyone)
	if err != nil {
		return view, fmt.Errorf("no other member appeared; perhaps the only peer that was "+
			"reached is the agent itself: %w", err)
	}

	if wait == nil {
		return view, nil
	}
	view, _, err = wait.Until(ctx, r.agent.View, membership.Guard{}, everyone)
	return view, err
}

// reached returns the number of peers that were reached.
func reached(results []session.PeerResult) int64 {
	var n int64
	for _, r := range results {
		if r.Err == nil && !r.Self {
			n++
		}
	}
	return n
}

// peerLines returns a line for each peer.
func peerLines(results []session.PeerResult) string {
	var b strings.Builder
	for _, r := range results {
		switch {
		case r.Self:
			fmt.Fprintf(&b, "  - %s: is the agent itself\n", r.Peer)
		case r.Err != nil:
			fmt.Fprintf(&b, "  - %s: %v\n", r.Peer, r.Err)
		default:
			fmt.Fprintf(&b, "  - %s: reached\n", r.Peer)
		}
	}
	return b.String()
}
