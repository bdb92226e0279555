package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

const descBackups = " Backups are listed only if no better priority serves."

type serviceModel struct {
	Name     types.String `tfsdk:"name"`
	Failover types.Bool   `tfsdk:"failover"`
	Wait     types.Object `tfsdk:"wait"`
	instanceArguments
	readModel

	Observer  types.String             `tfsdk:"observer"`
	Instances []siteInstanceModel      `tfsdk:"instances"`
	Endpoints []string                 `tfsdk:"endpoints"`
	Addresses []string                 `tfsdk:"addresses"`
	ByNode    map[string]instanceModel `tfsdk:"by_node"`
	Total     types.Int64              `tfsdk:"total"`
	Digest    types.String             `tfsdk:"digest"`
}

// newServiceDataSource returns the data source gossip_service.
func newServiceDataSource() datasource.DataSource {
	attributes := instanceArgumentAttributes()
	attributes["name"] = schema.StringAttribute{
		Required:            true,
		MarkdownDescription: "Name of the service, such as `web`. It is not case-sensitive.",
		Validators:          []validator.String{stringvalidator.LengthAtLeast(1)},
	}
	attributes["failover"] = schema.BoolAttribute{
		Optional: true,
		MarkdownDescription: "Whether to apply the failover rule of the service. The site that the rule " +
			"selects gets the traffic. Local instances and those of the next site are then backups, with a " +
			"higher `priority` value. Without a rule, the instances are the local ones. If no instance gets " +
			"traffic and a site of the rule is not up, the data source fails. `true` conflicts with " +
			"`datacenter`. Defaults to `false`.",
		Validators: []validator.Bool{validate.TrueConflictsWith("datacenter")},
	}
	attributes["wait"] = waitAttribute("Waits until the result meets these conditions. By default, "+
		"returns the first result.", "Minimum number of instances. Defaults to `0`.")

	attributes["observer"] = computedString(descObserver)
	attributes["instances"] = computedObjects("Instances, sorted by node name and ID.", siteInstanceAttributes())
	attributes["endpoints"] = computedStrings("`endpoint` of each instance that has a port, in the order of `instances`." + descBackups)
	attributes["addresses"] = computedStrings("Addresses of the instances, in the order of `instances`." + descBackups)
	attributes["by_node"] = computedMap(objectType(instanceAttributes()), "Instances by node name, for "+
		"`for_each`. If a node has several, the first one that is available, as in DNS. If two sites have "+
		"a node of that name, the one with the lower `priority` value. The fields are those of `instances`, "+
		"without `datacenter`.")
	attributes["total"] = computedInt64("Number of instances.")
	attributes["digest"] = computedString("SHA-256 of the instances, in hexadecimal. It changes only when " +
		"an instance changes. Use it in `triggers`.")

	return &dataSource[serviceModel]{
		name: "service",
		description: "Lists the instances of a service that get traffic by the same rule as in DNS, and " +
			"backups: on alive members, and not critical, draining or in maintenance. Agents publish services " +
			"with health checks from their configuration, and services without checks in tags: " +
			"`svc:NAME=PORT`, or `role=NAME` with an optional `port`, as in Serf. Without instances, " +
			"the result is an empty list. If the agent cannot be reached or is isolated, the data " +
			"source fails and never returns an empty list.",
		attributes: attributes,
		fetch:      (*serviceModel).fetch,
	}
}

// fetch lists the instances of the service: in the agent's own site, in the site datacenter, or as
// the failover rule selects them.
func (m *serviceModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	filter := m.filter()
	filter.Instance.Name = m.Name.ValueString()
	read := m.reader(sh.agent)
	if m.Failover.ValueBool() {
		read = sh.agent.FailoverView
	}

	view, selected, err := selectFrom(ctx, sh.agent, read, waitCondition(m.Wait), m.Guard.rule(), filter)
	err = sh.checkRead(view, err)
	if err != nil {
		addError(diags, "The service could not be read", err)
		return
	}
	warnOfSite(diags, view)

	m.Observer = types.StringValue(view.Observer)
	m.Instances = make([]siteInstanceModel, 0, len(selected))
	m.Endpoints = make([]string, 0, len(selected))
	m.Addresses = make([]string, 0, len(selected))
	m.ByNode = make(map[string]instanceModel, len(selected))
	chosen := map[string]membership.Member{} // the instance of each node in by_node
	for _, instance := range selected {
		shown := newSiteInstanceModel(view, instance)
		m.Instances = append(m.Instances, shown)

		// The lists endpoints and addresses omit backups.
		if instance.Traffic != service.TrafficBackup {
			if shown.Endpoint != "" {
				m.Endpoints = append(m.Endpoints, shown.Endpoint)
			}
			m.Addresses = append(m.Addresses, shown.Address)
		}

		if earlier, ok := chosen[instance.Name]; !ok || replaces(instance, earlier) {
			m.ByNode[instance.Name] = shown.instanceModel
			chosen[instance.Name] = instance
		}
	}
	m.Total = types.Int64Value(int64(len(selected)))
	m.Digest = types.StringValue(membership.Digest(selected))
}

// replaces reports whether by_node has an instance instead of an earlier one with the same node name.
func replaces(one, earlier membership.Member) bool {
	if one.Traffic == service.TrafficNone {
		return false
	}
	if earlier.Traffic == service.TrafficNone {
		return true
	}

	// Both are available. If two sites have a node of this name, the lower priority value wins.
	return one.Site != earlier.Site && one.Instance.Priority < earlier.Instance.Priority
}
