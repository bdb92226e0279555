package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

type servicesModel struct {
	instanceArguments
	readModel

	Observer  types.String        `tfsdk:"observer"`
	Names     []string            `tfsdk:"names"`
	Endpoints map[string][]string `tfsdk:"endpoints"`
	Instances []siteInstanceModel `tfsdk:"instances"`
}

func newServicesDataSource() datasource.DataSource {
	attributes := instanceArgumentAttributes()
	attributes["observer"] = computedString(descObserver)
	attributes["names"] = computedStrings("Names of all services on alive members, sorted. Includes " +
		"services without a selected instance.")
	attributes["endpoints"] = computedMap(types.ListType{ElemType: types.StringType}, "`endpoint` of each "+
		"selected instance that has a port, by name of the service. Has all `names`."+descBackups)
	attributes["instances"] = computedObjects("Selected instances, sorted by node name, service and ID.", siteInstanceAttributes())
	return &dataSource[servicesModel]{
		name: "services",
		description: "Lists all services with their instances. It selects instances as " +
			"`gossip_service` does: by default those that may get requests.",
		attributes: attributes,
		fetch:      (*servicesModel).fetch,
	}
}

// fetch lists the selected instances of all services, and their endpoints without those of backups.
func (m *servicesModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	filter := m.filter()
	view, selected, err := selectFrom(ctx, sh.agent, m.reader(sh.agent), nil, m.Guard.rule(), filter)
	err = sh.checkRead(view, err)
	if err != nil {
		addError(diags, "The services could not be read", err)
		return
	}
	warnOfSite(diags, view)
	m.Observer = types.StringValue(view.Observer)

	// Each service on an alive node is listed, also if none of its instances is selected.
	m.Endpoints = map[string][]string{}
	alive := membership.Filter{Statuses: []string{membership.Alive}, Tags: filter.Tags}
	for _, member := range alive.Select(view.Nodes()) {
		for _, name := range serviceNames(member) {
			m.Endpoints[name] = []string{}
		}
	}

	m.Instances = make([]siteInstanceModel, 0, len(selected))
	for _, instance := range selected {
		shown := newSiteInstanceModel(view, instance)
		m.Instances = append(m.Instances, shown)
		if shown.Endpoint != "" && instance.Traffic != service.TrafficBackup {
			m.Endpoints[shown.Service] = append(m.Endpoints[shown.Service], shown.Endpoint)
		}
	}
	m.Names = sortedUnique(slices.Collect(maps.Keys(m.Endpoints)))
}
