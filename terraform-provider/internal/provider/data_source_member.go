package provider

import (
	"context"
	"fmt"
	"regexp"

	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

type oneMemberModel struct {
	Name   types.String `tfsdk:"name"`
	Status types.String `tfsdk:"status"`
	Wait   types.Object `tfsdk:"wait"`
	Guard  *guardModel  `tfsdk:"guard"`
	readModel

	Observer types.String      `tfsdk:"observer"`
	Address  types.String      `tfsdk:"address"`
	Port     types.Int64       `tfsdk:"port"`
	Endpoint types.String      `tfsdk:"endpoint"`
	Tags     map[string]string `tfsdk:"tags"`
	Protocol types.Int64       `tfsdk:"protocol"`
	Services []string          `tfsdk:"services"`
}

// newMemberDataSource returns the data source gossip_member.
func newMemberDataSource() datasource.DataSource {
	attributes := memberAttributes()
	attributes["name"] = schema.StringAttribute{
		Required:            true,
		MarkdownDescription: descName,
		Validators:          []validator.String{stringvalidator.LengthAtLeast(1)},
	}
	attributes["status"] = schema.StringAttribute{
		Optional:            true,
		Computed:            true,
		MarkdownDescription: "Required status: `alive`, `leaving`, `left` or `failed`. Defaults to `alive`.",
		Validators:          []validator.String{stringvalidator.OneOf(membership.Statuses()...)},
	}
	attributes["wait"] = waitAttribute("Waits until the member exists and has the status. `wait = "+
		"{}` waits without further conditions.", "")
	attributes["guard"] = guardAttribute()
	attributes["observer"] = computedString(descObserver)
	attributes["endpoint"] = computedString("Gossip address as `host:port`, with IPv6 in brackets.")

	return &dataSource[oneMemberModel]{
		name: "member",
		description: "Reads one member of the agent's own site by name. " +
			"Fails if the member does not exist or has another " +
			"status. With `wait`, it fails only after the timeout.",
		attributes: attributes,
		fetch:      (*oneMemberModel).fetch,
	}
}

// fetch reads the member with the name and the status, by default alive. With wait, it waits for
// it.
func (m *oneMemberModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	name := m.Name.ValueString()
	status := membership.Alive
	if known(m.Status) {
		status = m.Status.ValueString()
	}
	filter := membership.Filter{
		Name:     regexp.MustCompile("^" + regexp.QuoteMeta(name) + "$"),
		Statuses: []string{status},
	}
	wait := waitCondition(m.Wait)
	if wait != nil {
		wait.Min = 1
	}

	view, selected, err := selectFrom(ctx, sh.agent, sh.agent.Select, wait, m.Guard.rule(), filter)
	err = sh.checkRead(view, err)
	if err != nil {
		addError(diags, fmt.Sprintf("The member %q could not be read", name), err)
		return
	}
	if len(selected) == 0 {
		detail := fmt.Sprintf("%s does not know a member with this name. It sees: %s.",
			view.Observer, membership.Summary(view.Members))
		if found, ok := view.Member(name); ok { // it exists, with another status
			detail = fmt.Sprintf("%s sees it as %s. Set `status` to this value, or use `wait` to "+
				"wait for the change.", view.Observer, found.Status)
		}
		diags.AddAttributeError(path.Root("name"), fmt.Sprintf("No member %q with status %s", name, status), detail)
		return
	}

	member := selected[0]
	warnOfScope(diags, view)
	m.Observer = types.StringValue(view.Observer)
	m.Address = types.StringValue(member.Endpoint.Addr().String())
	m.Port = types.Int64Value(int64(member.Endpoint.Port()))
	m.Endpoint = types.StringValue(member.Endpoint.String())
	m.Status = types.StringValue(member.Status)
	m.Tags = member.Tags
	m.Protocol = types.Int64Value(member.Protocol)
	m.Services = serviceNames(member)
}
