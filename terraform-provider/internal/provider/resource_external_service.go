package provider

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

const defaultExternalTimeout = 30 * time.Second

// externalServiceResource is the resource gossip_external_service.
type externalServiceResource struct{ resourceBase }

func newExternalServiceResource() resource.Resource {
	return &externalServiceResource{resourceBase{name: "external_service"}}
}

type externalServiceModel struct {
	Node       types.String `tfsdk:"node"`
	Name       types.String `tfsdk:"name"`
	InstanceID types.String `tfsdk:"instance_id"`
	Address    types.String `tfsdk:"address"`
	Port       types.Int64  `tfsdk:"port"`
	Tags       types.List   `tfsdk:"service_tags"`
	Meta       types.Map    `tfsdk:"meta"`
	Weight     types.Int64  `tfsdk:"weight"`
	Timeouts   types.Object `tfsdk:"timeouts"`
	Endpoint   types.String `tfsdk:"endpoint"`
}

func (r *externalServiceResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	required := func(description string) schema.Attribute {
		return schema.StringAttribute{
			Required:            true,
			MarkdownDescription: description,
			Validators:          []validator.String{stringvalidator.LengthAtLeast(1)},
		}
	}
	number := func(description string) schema.Attribute {
		return schema.Int64Attribute{
			Optional:            true,
			MarkdownDescription: description,
			Validators:          []validator.Int64{int64validator.Between(1, math.MaxUint16)},
		}
	}

	resp.Schema = schema.Schema{
		MarkdownDescription: "Registers a service that runs on no member, such as a managed database. DNS, load " +
			"balancers and `gossip_service` list it like other instances. No agent checks it. Creating the resource " +
			"fails if a service with the same node and ID has other arguments; import that service instead. Destroying " +
			"the resource deregisters the service. If the service changes after the plan, an update or a destroy fails. " +
			"An update keeps the fields that have no argument, such as tagged addresses.",
		Attributes: replaceOnChange(map[string]schema.Attribute{
			"node":        required("Name for the host of the service. Must not be the name of a member."),
			"name":        required("Name of the service, such as `db`."),
			"instance_id": optionalString("ID of the instance, unique on the node. Defaults to `name`.", stringvalidator.LengthAtLeast(1)),
			"address":     required("IP address or host name."),
			"port":        number("Port of the service."),
			"service_tags": schema.ListAttribute{
				ElementType:         types.StringType,
				Optional:            true,
				MarkdownDescription: "Tags of the instance.",
			},
			"meta":   optionalMap("Metadata of the instance."),
			"weight": number("Share of the traffic, as in the definition of a service. Defaults to `1`, which data sources show as 100."),
			"timeouts": timeoutsAttribute(map[string]string{
				"create": "Timeout for registering the service. Defaults to 30s.",
				"update": "Timeout for changing the service. Defaults to 30s.",
				"delete": "Timeout for deregistering the service. Defaults to 30s.",
			}),

			"endpoint": computedString("`address` and `port` as `host:port`, with IPv6 in brackets. Empty without a port."),
		}, "node", "name", "instance_id"),
	}
}

func (m *externalServiceModel) id() string {
	return cmp.Or(m.InstanceID.ValueString(), m.Name.ValueString())
}

func (m *externalServiceModel) object(a *session.Agent) *session.Object {
	return a.ExternalObject(m.Node.ValueString(), m.id())
}

func (m *externalServiceModel) asset() asset {
	a := asset{kind: externalKind}
	if known(m.Node) && known(m.Name) && !m.InstanceID.IsUnknown() {
		a.name = strings.ToLower(m.Node.ValueString()) + "/" + m.id()
	}
	return a
}

func (m *externalServiceModel) weight() int64 { return cmp.Or(m.Weight.ValueInt64(), 1) }

func (m *externalServiceModel) endpoint() types.String {
	switch {
	case m.Address.IsUnknown() || m.Port.IsUnknown():
		return types.StringUnknown()
	case m.Port.IsNull():
		return types.StringValue("")
	}
	return types.StringValue(net.JoinHostPort(m.Address.ValueString(), strconv.FormatInt(m.Port.ValueInt64(), 10)))
}

// ModifyPlan plans the endpoint. It is unknown if the service must be registered again.
func (r *externalServiceResource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	r.seeCreation(req)
	if r.planDestroy(ctx, req, resp, &externalServiceModel{}) {
		r.refuseWhileAlone(ctx, &resp.Diagnostics)
		return
	}

	var plan, state externalServiceModel
	if !req.State.Raw.IsNull() {
		resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	}
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	// Note that the configuration has this service. If the resource was renamed, destroying the old
	// one must not deregister it. held means that this resource had the service before this run.
	identityKnown := known(plan.Node) && known(plan.Name) && !plan.InstanceID.IsUnknown()
	if r.shared != nil && identityKnown {
		object := plan.object(r.agent)
		held := object == state.object(r.agent)
		object.Plan(held)
	}
	r.planRename(req, state.asset(), plan.asset(), &resp.Diagnostics)

	endpoint := plan.endpoint()
	if loadSharing(ctx, req.Private, &resp.Diagnostics) == session.Renew {
		// Another resource with this service is probably destroyed. Cause an update that takes it
		// over.
		endpoint = types.StringUnknown()
	}
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("endpoint"), endpoint)...)

	if !resp.Plan.Raw.Equal(req.State.Raw) {
		r.refuseWhileAlone(ctx, &resp.Diagnostics)
	}
}

func (r *externalServiceResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	r.register(ctx, "create", req.Plan, &resp.State, &resp.Diagnostics)
}

func (r *externalServiceResource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	r.register(ctx, "update", req.Plan, &resp.State, &resp.Diagnostics)
	saveSharing(ctx, resp.Private, session.Alone, &resp.Diagnostics)
}

// register creates or updates the service, and saves the state. It fails if the cluster has a
// definition that the plan did not show.
func (r *externalServiceResource) register(
	ctx context.Context, operationName string, planned tfsdk.Plan, saved *tfsdk.State, diags *diag.Diagnostics,
) {
	var plan, state externalServiceModel
	if !saved.Raw.IsNull() {
		diags.Append(saved.Get(ctx, &state)...)
	}
	diags.Append(planned.Get(ctx, &plan)...)
	if diags.HasError() {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, operationName, defaultExternalTimeout))
	defer cancel()
	if err := r.admit(ctx, session.RequireEntries); err != nil {
		addError(diags, "The external service could not be registered", err)
		return
	}

	meta, _ := mapElements(plan.Meta)
	definition, err := json.Marshal(map[string]any{
		"id":      plan.id(),
		"name":    plan.Name.ValueString(),
		"address": plan.Address.ValueString(),
		"port":    plan.Port.ValueInt64(),
		"tags":    elements(plan.Tags),
		"meta":    meta,
		"weights": map[string]int64{"passing": plan.weight(), "warning": plan.weight()},
	})
	if err != nil {
		addError(diags, "The external service could not be registered", err)
		return
	}

	// The cluster may have the planned definition already. In an update, it may also have the one
	// in the state. checkCluster reports any other definition, just before the registration.
	creation := saved.Raw.IsNull()
	checkCluster := func() error {
		present := plan // a copy, which gets the values of the cluster
		found, err := present.load(ctx, r.agent, diags)
		switch {
		case err != nil:
			return err
		case creation && found && present.definition() != plan.definition():
			return &session.ExternalExistsError{Node: plan.Node.ValueString(), ID: plan.id(), Definition: present.definition()}
		case creation:
			return nil
		}

		expected := plan.expectation(diags)
		expected.values = append(expected.values, state.definition())
		if !found {
			return expected.check() // this warns that the service was deleted
		}
		return expected.check(present.definition())
	}

	request := api.ExternalRegisterRequest{Node: plan.Node.ValueString(), Definition: definition, KeepDetails: true}
	if err := r.agent.RegisterExternal(ctx, plan.id(), request, checkCluster); err != nil {
		addError(diags, "The external service could not be registered", err)
		return
	}
	plan.Endpoint = plan.endpoint()
	diags.Append(saved.Set(ctx, &plan)...)
}

// Read updates the state with the registered service, or removes the resource if the service is
// gone.
func (r *externalServiceResource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var state externalServiceModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() {
		return
	}
	importing := state.Name.IsNull()

	doneReading := state.object(r.agent).Reading()
	defer doneReading()
	found, err := state.load(ctx, r.agent, &resp.Diagnostics)
	if readFailed(&resp.Diagnostics, "The external service could not be read", err, importing) {
		return
	}
	if found {
		r.recordSharing(ctx, resp, &state)
		resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
		return
	}

	// The service may only seem to be gone: an isolated agent may not have received it, and the
	// scope of the token may hide it. An import has no name yet, so it requires the right to read
	// all services.
	err = checkGuard(ctx, r.agent, membership.Guard{RefuseIsolated: true})
	if err == nil {
		err = r.agent.RequireServices(ctx, cmp.Or(state.Name.ValueString(), "*"))
	}
	if readFailed(&resp.Diagnostics, "The external service could not be read", err, importing) {
		return
	}
	resp.State.RemoveResource(ctx)
}

// load reports whether the agent lists the service, and if so, updates the model with it.
func (m *externalServiceModel) load(ctx context.Context, agent *session.Agent, diags *diag.Diagnostics) (bool, error) {
	node, found, err := agent.ExternalInstance(ctx, m.Node.ValueString(), m.id(), m.Name.ValueString())
	if found {
		m.refresh(ctx, node, diags)
	}
	return found, err
}

// definition describes all that the resource registers. Tags and metadata can be long or sensitive,
// so it has only their checksum.
func (m *externalServiceModel) definition() string {
	meta, _ := mapElements(m.Meta)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", elements(m.Tags), meta))
	return fmt.Sprintf("%s at %s (weight %d, checksum of tags and metadata %x)", m.Name.ValueString(),
		cmp.Or(m.endpoint().ValueString(), m.Address.ValueString()), m.weight(), sum[:4])
}

func (m *externalServiceModel) expectation(diags *diag.Diagnostics) expectation {
	return expectation{
		object: fmt.Sprintf("the external service %q", m.asset().name),
		values: []string{m.definition()},
		diags:  diags,
	}
}

// refresh updates the state with the selected instance of a node. Equal values keep their form,
// such as null for the default, so that the plan shows no change.
func (m *externalServiceModel) refresh(ctx context.Context, node membership.Member, diags *diag.Diagnostics) {
	i := node.Instance
	imported := m.Name.IsNull()
	if i.ID != i.Name {
		m.InstanceID = types.StringValue(i.ID)
	} else if imported {
		m.InstanceID = types.StringNull() // it defaults to the name
	}

	m.Name = types.StringValue(i.Name)
	m.Address = types.StringValue(node.InstanceAddress())
	m.Port = types.Int64Null()
	if i.Port != 0 {
		m.Port = types.Int64Value(int64(i.Port))
	}

	weight := int64(1)
	if i.Weights != nil {
		weight = int64(i.Weights.Passing)
	}
	if weight != m.weight() {
		m.Weight = types.Int64Value(weight)
	}

	var problems diag.Diagnostics
	if !slices.Equal(elements(m.Tags), i.Tags) {
		m.Tags, problems = types.ListValueFrom(ctx, types.StringType, i.Tags)
		diags.Append(problems...)
	}
	if meta, _ := mapElements(m.Meta); !maps.Equal(meta, i.Meta) {
		m.Meta, problems = types.MapValueFrom(ctx, types.StringType, i.Meta)
		diags.Append(problems...)
	}
	m.Endpoint = m.endpoint()
}

// Delete deregisters the service, unless another resource has it, too. It fails if the definition
// in the cluster differs from that of the state.
func (r *externalServiceResource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var state externalServiceModel
	resp.Diagnostics.Append(req.State.Get(ctx, &state)...)
	if resp.Diagnostics.HasError() || loadSharing(ctx, req.Private, &resp.Diagnostics) != session.Alone {
		return
	}

	ctx, cancel := operation(ctx, objectDuration(state.Timeouts, "delete", defaultExternalTimeout))
	defer cancel()
	expected := state.expectation(&resp.Diagnostics)
	err := r.agent.DeregisterExternal(ctx, state.Node.ValueString(), state.id(), func() error {
		if err := r.admitDestroy(ctx); err != nil {
			return err
		}
		// From here on, state has the values of the cluster.
		if found, err := state.load(ctx, r.agent, &resp.Diagnostics); !found {
			return err
		}
		return expected.check(state.definition())
	})
	if err != nil {
		// Save these values: Terraform can plan the next destroy from this state, without the
		// result of the refresh.
		resp.Diagnostics.Append(resp.State.Set(ctx, &state)...)
		addError(&resp.Diagnostics, "The external service could not be deregistered", err)
	}
}

// ImportState imports a service by NODE/ID.
func (r *externalServiceResource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	node, id, _ := strings.Cut(req.ID, "/")
	if node == "" || id == "" {
		resp.Diagnostics.AddError("The import ID is not valid", "Write NODE/ID, such as rds-1/db. `"+
			suggest.Command("gossip service ls -all")+"` lists both.")
		return
	}
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("node"), node)...)
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("instance_id"), id)...)
}
