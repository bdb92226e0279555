package provider

import (
	"cmp"
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// This file has what the data sources gossip_service and gossip_services share.

// instanceArguments select instances of services.
type instanceArguments struct {
	Datacenter      types.String `tfsdk:"datacenter"`
	Tags            types.Map    `tfsdk:"tags"`
	ServiceTags     types.Set    `tfsdk:"service_tags"`
	Status          types.Set    `tfsdk:"status"`
	IncludeDraining types.Bool   `tfsdk:"include_draining"`
	Guard           *guardModel  `tfsdk:"guard"`
}

// instanceArgumentAttributes returns the schema of instanceArguments.
func instanceArgumentAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"datacenter": optionalString("Site whose instances to list. Another site has only the services "+
			"that it exports. If it is stale or down, the data source fails. Defaults to the site of the agent.",
			stringvalidator.LengthAtLeast(1)),
		"tags": optionalMap("Required tags of the member with their exact values."),
		"service_tags": schema.SetAttribute{
			ElementType:         types.StringType,
			Optional:            true,
			MarkdownDescription: "Required tags of the instance, such as `[\"v2\"]`.",
		},
		"status": schema.SetAttribute{
			ElementType: types.StringType,
			Optional:    true,
			MarkdownDescription: "Statuses of instances to select: `passing`, `warning`, `critical`, " +
				"`maintenance`. By default, selects the instances that get traffic, and backups.",
			Validators: []validator.Set{validate.NotEmpty(), setvalidator.ValueStringsAre(stringvalidator.OneOf(
				string(service.Passing), string(service.Warning), string(service.Critical), string(service.Maintenance)))},
		},
		"include_draining": optionalBool("Whether to include instances that drain or have weight 0. Defaults to `false`."),
		"guard":            guardAttribute(),
	}
}

// filter returns a filter for instances of all services.
func (a *instanceArguments) filter() membership.Filter {
	instance := &membership.InstanceFilter{
		Draining: a.IncludeDraining.ValueBool(),
		Selector: service.Selector{Tags: elements(a.ServiceTags)},
	}
	for _, status := range elements(a.Status) {
		instance.Statuses = append(instance.Statuses, service.Status(status))
	}
	filter := membership.Filter{Instance: instance}
	filter.Tags, _ = mapElements(a.Tags)
	return filter
}

// reader returns how to read the datacenter.
func (a *instanceArguments) reader(agent *session.Agent) viewReader {
	if a.Datacenter.IsNull() {
		return agent.Select
	}
	return func(ctx context.Context, filter membership.Filter) (membership.View, error) {
		return agent.SiteView(ctx, a.Datacenter.ValueString(), filter)
	}
}

// warnOfSite reports the problem of a site that guard has accepted.
func warnOfSite(diags *diag.Diagnostics, view membership.View) {
	if view.SiteProblem != "" {
		diags.AddWarning("The instances may be old or missing", explain(errors.New(view.SiteProblem)))
	}
}

// instanceModel is an instance of a service in results.
type instanceModel struct {
	Node        string            `tfsdk:"node"`
	Service     string            `tfsdk:"service"`
	ID          string            `tfsdk:"id"`
	Address     string            `tfsdk:"address"`
	Port        int64             `tfsdk:"port"`
	Endpoint    string            `tfsdk:"endpoint"`
	Status      string            `tfsdk:"status"`
	Draining    bool              `tfsdk:"draining"`
	Weight      int64             `tfsdk:"weight"`
	Priority    int64             `tfsdk:"priority"`
	ServiceTags []string          `tfsdk:"service_tags"`
	Meta        map[string]string `tfsdk:"meta"`
	Tags        map[string]string `tfsdk:"tags"`
}

func instanceAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"node":    computedString(descName),
		"service": computedString("Name of the service."),
		"id":      computedString("ID of the instance, unique on the node. By default the name of the service."),
		"address": computedString("Address of the service: that of the member, unless the service defines another one."),
		"port":    computedInt64("Port of the service, or 0 without a port."),
		"endpoint": computedString("`address` and `port` as `host:port`, with IPv6 in brackets. " +
			"Empty without a port."),
		"status": computedString("Result of the health checks: `passing`, `warning` or `critical`; or " +
			"`maintenance`. Services in tags are `passing`, unless their node is out of traffic."),
		"draining":     computedBool("Whether the instance is draining and must not receive new connections."),
		"weight":       computedInt64("Share of the traffic, relative to other instances with the same priority."),
		"priority":     computedInt64("Priority. Clients use the instances with the lowest value first."),
		"service_tags": computedStrings("Tags of the instance."),
		"meta":         computedMap(types.StringType, "Metadata of the instance."),
		"tags":         computedMap(types.StringType, "Tags of the member."),
	}
}

// newInstanceModel converts the selected instance of a member. Its lists and maps are never nil,
// which Terraform would show as null.
func newInstanceModel(m membership.Member) instanceModel {
	i := m.Instance
	shown := instanceModel{
		Node:        m.Name,
		Service:     i.Name,
		ID:          i.ID,
		Address:     m.InstanceAddress(),
		Port:        int64(i.Port),
		Status:      string(i.Status),
		Draining:    i.Drain || i.Weight == 0,
		Weight:      int64(i.Share()),
		Priority:    int64(i.Priority),
		ServiceTags: append([]string{}, i.Tags...),
		Meta:        i.Meta,
		Tags:        m.Tags,
	}
	if shown.Meta == nil {
		shown.Meta = map[string]string{}
	}
	if i.Port != 0 {
		shown.Endpoint = m.InstanceEndpoint()
	}
	return shown
}

// siteInstanceModel is an element of instances. by_node does not get the datacenter: tests of modules
// mock it, and a mock must have every field.
type siteInstanceModel struct {
	instanceModel
	Datacenter string `tfsdk:"datacenter"`
}

func siteInstanceAttributes() map[string]schema.Attribute {
	attributes := instanceAttributes()
	attributes["datacenter"] = computedString("Site of the instance. Empty if the agent does not know sites.")
	return attributes
}

func newSiteInstanceModel(view membership.View, m membership.Member) siteInstanceModel {
	return siteInstanceModel{newInstanceModel(m), cmp.Or(m.Site, view.Datacenter)}
}
