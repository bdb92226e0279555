package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

type membersModel struct {
	Status    types.Set    `tfsdk:"status"`
	NameRegex types.String `tfsdk:"name_regex"`
	Tags      types.Map    `tfsdk:"tags"`
	Wait      types.Object `tfsdk:"wait"`
	Guard     *guardModel  `tfsdk:"guard"`
	readModel

	Observer  types.String           `tfsdk:"observer"`
	Members   []memberModel          `tfsdk:"members"`
	Names     []string               `tfsdk:"names"`
	Endpoints []string               `tfsdk:"endpoints"`
	ByName    map[string]memberModel `tfsdk:"by_name"`
	Total     types.Int64            `tfsdk:"total"`
	Digest    types.String           `tfsdk:"digest"`
}

// newMembersDataSource returns the data source gossip_members.
func newMembersDataSource() datasource.DataSource {
	return &dataSource[membersModel]{
		name: "members",
		description: "Lists the members of the agent's own site, by default the alive ones. " +
			"If no member matches, the result is " +
			"an empty list. If the agent cannot be reached or is isolated, the data source fails " +
			"and never returns an empty list.",
		attributes: map[string]schema.Attribute{
			"status": schema.SetAttribute{
				ElementType:         types.StringType,
				Optional:            true,
				MarkdownDescription: "Statuses to select: `alive`, `leaving`, `left`, `failed`. Defaults to `[\"alive\"]`.",
				Validators: []validator.Set{
					validate.NotEmpty(),
					setvalidator.ValueStringsAre(stringvalidator.OneOf(membership.Statuses()...)),
				},
			},
			"name_regex": optionalString("Regular expression (RE2) that must match the whole node "+
				"name: `web-.*` matches `web-1`, but not `my-web-1`. Defaults to any name.", validate.NameRegex()),
			"tags": optionalMap(descRequiredTags),
			"wait": waitAttribute("Waits until the result meets these conditions. By default, "+
				"returns the first result.", "Minimum number of selected members. Defaults to `0`."),
			"guard": guardAttribute(),

			"observer": computedString(descObserver),
			"members":  computedObjects("Selected members, sorted by name.", memberAttributes()),
			"names":    computedStrings("Node names of the selected members, in the order of `members`."),
			"endpoints": computedStrings("Gossip addresses of the selected members as `host:port`, " +
				"with IPv6 in brackets, in the order of `members`. `gossip_join` accepts them as " +
				"`peers`."),
			"by_name": computedMap(objectType(memberAttributes()), "Selected members by node name, "+
				"for `for_each`. The fields are those of `members`."),
			"total": computedInt64("Number of selected members."),
			"digest": computedString("SHA-256 of names, addresses, statuses and tags of the " +
				"selected members, in hexadecimal. It changes only when one of these changes. Use " +
				"it in `triggers`."),
		},
		fetch: (*membersModel).fetch,
	}
}

// fetch lists the members that match the arguments, by default all alive ones.
func (m *membersModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	filter := membership.Filter{Statuses: elements(m.Status)}
	if filter.Statuses == nil {
		filter.Statuses = []string{membership.Alive}
	}
	filter.Tags, _ = mapElements(m.Tags)
	if !m.NameRegex.IsNull() {
		expr, err := membership.CompileName(m.NameRegex.ValueString())
		if err != nil {
			diags.AddAttributeError(path.Root("name_regex"), "The value must be a regular expression", sentence(err.Error()))
			return
		}
		filter.Name = expr
	}

	view, selected, err := selectFrom(ctx, sh.agent, sh.agent.Select, waitCondition(m.Wait), m.Guard.rule(), filter)
	err = sh.checkRead(view, err)
	if err != nil {
		addError(diags, "The members could not be read", err)
		return
	}
	warnOfScope(diags, view)

	m.Observer = types.StringValue(view.Observer)
	m.Members = make([]memberModel, 0, len(selected))
	m.Names = make([]string, 0, len(selected))
	m.Endpoints = make([]string, 0, len(selected))
	m.ByName = make(map[string]memberModel, len(selected))
	for _, member := range selected {
		shown := newMemberModel(member)
		m.Members = append(m.Members, shown)
		m.Names = append(m.Names, member.Name)
		m.Endpoints = append(m.Endpoints, member.Endpoint.String())
		m.ByName[member.Name] = shown
	}
	m.Total = types.Int64Value(int64(len(selected)))
	m.Digest = types.StringValue(membership.Digest(selected))
}
