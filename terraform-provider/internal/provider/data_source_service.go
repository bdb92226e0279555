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
)

const descBackups = " Backups are listed only if no better priority serves."

type serviceModel struct {
	Name types.String `tfsdk:"name"`
	Wait types.Object `tfsdk:"wait"`
	instanceArguments
	readModel

	Observer  types.String             `tfsdk:"observer"`
	Instances []instanceModel          `tfsdk:"instances"`
	Endpoints []string                 `tfsdk:"endpoints"`
	Addresses []string                 `tfsdk:"addresses"`
	ByNode    map[string]instanceModel `tfsdk:"by_node"`
	Total     types.Int64              `tfsdk:"total"`
	Digest    types.String             `tfsdk:"digest"`
}

func newServiceDataSource() datasource.DataSource {
	attributes := instanceArgumentAttributes()
	attributes["name"] = schema.StringAttribute{
		Required:            true,
		MarkdownDescription: "Name of the service, such as `web`.",
		Validators:          []validator.String{stringvalidator.LengthAtLeast(1)},
	}
	attributes["wait"] = waitAttribute("Waits until the result meets these conditions. By default, "+
		"returns the first result.", "Minimum number of instances. Defaults to `0`.")

	attributes["observer"] = computedString(descObserver)
	attributes["instances"] = computedObjects("Instances, sorted by node name and ID.", instanceAttributes())
	attributes["endpoints"] = computedStrings("`endpoint` of each instance that has a port, in the order of `instances`." + descBackups)
	attributes["addresses"] = computedStrings("Addresses of the instances, in the order of `instances`." + descBackups)
	attributes["by_node"] = computedMap(objectType(instanceAttributes()), "Instances by node name, for "+
		"`for_each`. If a node has several, the first one that is available, as in DNS. The fields are "+
		"those of `instances`.")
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

func (m *serviceModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	filter := m.filter()
	filter.Instance.Name = m.Name.ValueString()
	view, selected, err := selectMembers(ctx, sh.agent, waitCondition(m.Wait), m.Guard.rule(), filter)
	if err != nil {
		addError(diags, "The service could not be read", err)
		return
	}
	m.Observer = types.StringValue(view.Observer)
	m.Instances = make([]instanceModel, 0, len(selected))
	m.Endpoints = make([]string, 0, len(selected))
	m.Addresses = make([]string, 0, len(selected))
	m.ByNode = make(map[string]instanceModel, len(selected))
	available := map[string]bool{}
	for _, one := range selected {
		shown := newInstanceModel(one)
		if one.Traffic != service.TrafficBackup {
			if shown.Endpoint != "" {
				m.Endpoints = append(m.Endpoints, shown.Endpoint)
			}
			m.Addresses = append(m.Addresses, shown.Address)
		}
		m.Instances = append(m.Instances, shown)
		usable := one.Traffic != service.TrafficNone
		if _, ok := m.ByNode[one.Name]; !ok || !available[one.Name] && usable {
			m.ByNode[one.Name], available[one.Name] = shown, usable
		}
	}
	m.Total = types.Int64Value(int64(len(selected)))
	m.Digest = types.StringValue(membership.Digest(selected))
}
