package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

type agentModel struct {
	IncludeStats types.Bool `tfsdk:"include_stats"`
	readModel

	Name       types.String      `tfsdk:"name"`
	Address    types.String      `tfsdk:"address"`
	Port       types.Int64       `tfsdk:"port"`
	Endpoint   types.String      `tfsdk:"endpoint"`
	Status     types.String      `tfsdk:"status"`
	Tags       map[string]string `tfsdk:"tags"`
	Protocol   types.Int64       `tfsdk:"protocol"`
	Services   []string          `tfsdk:"services"`
	Encrypted  types.Bool        `tfsdk:"encrypted"`
	Isolated   types.Bool        `tfsdk:"isolated"`
	Doubt      types.String      `tfsdk:"doubt"`
	Version    types.String      `tfsdk:"version"`
	Cluster    types.String      `tfsdk:"cluster"`
	Datacenter types.String      `tfsdk:"datacenter"`
	Features   []string          `tfsdk:"features"`
	Counts     map[string]int64  `tfsdk:"counts"`
	Stats      map[string]string `tfsdk:"stats"`
}

// newAgentDataSource returns the data source gossip_agent.
func newAgentDataSource() datasource.DataSource {
	attributes := memberAttributes()
	attributes["include_stats"] = optionalBool("Whether to return `stats`. They change in nearly " +
		"every run. Defaults to `false`.")

	attributes["endpoint"] = computedString("Gossip address as `host:port`, with IPv6 in brackets. " +
		"Other agents can join it.")
	attributes["encrypted"] = computedBool("Whether gossip is encrypted.")
	attributes["isolated"] = computedBool("Whether the agent is probably isolated: it reports so, " +
		"or it sees at least one member as failed and no other member as alive.")
	attributes["doubt"] = computedString("Reason why the agent does not trust its own member list, " +
		"or empty. Serf agents report none.")
	attributes["version"] = computedString("Version of the gossip agent. Empty for Serf agents.")
	attributes["cluster"] = computedString("Name of the cluster, as set by `cluster` of the agent. " +
		"Empty without a name and for Serf agents.")
	attributes["datacenter"] = computedString("Site of the agent, as set by its `datacenter`. Empty for Serf agents.")
	attributes["features"] = schema.SetAttribute{
		ElementType: types.StringType,
		Computed:    true,
		MarkdownDescription: "Features that Serf agents do not have: `receipts` (for `wait` of " +
			"`gossip_event`), `confidence` (for all checks of `guard`), `entries` (for `gossip_entry`), " +
			"`rollouts` (for its `rollout`), `sites` (for `datacenter` and `failover` of services) " +
			"and `primary_keys` (for `primary_id` of `gossip_keyring`). Empty for Serf agents.",
	}
	attributes["counts"] = computedMap(types.Int64Type, "Number of members by status: `alive`, "+
		"`leaving`, `left` and `failed`.")
	attributes["stats"] = computedMap(types.StringType, "Statistics of the agent as `section.key`, "+
		"such as `serf.event_time`. Empty unless `include_stats` is `true`. Do not use them in "+
		"`triggers`, since they change all the time.")

	return &dataSource[agentModel]{
		name: "agent",
		description: "Reads the state of the agent: its name, addresses and tags, and how it sees " +
			"the cluster.",
		attributes: attributes,
		fetch:      (*agentModel).fetch,
	}
}

// fetch reads the statistics of the agent, and its own entry in the member list.
func (m *agentModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	status, view, err := sh.agent.Status(ctx)
	if err != nil {
		addError(diags, "The agent could not be read", err)
		return
	}
	self, ok := view.Member(view.Observer)
	if !ok {
		diags.AddError("The agent does not list itself",
			"The agent "+view.Observer+" lists only these members: "+
				membership.Summary(view.Members)+". It may be starting or leaving. Try again.")
		return
	}

	warnOfScope(diags, view)
	m.setResults(status, view, self)
}

// setResults sets the computed attributes.
func (m *agentModel) setResults(status agentstatus.Status, view membership.View, self membership.Member) {
	m.Name = types.StringValue(self.Name)
	m.Address = types.StringValue(self.Endpoint.Addr().String())
	m.Port = types.Int64Value(int64(self.Endpoint.Port()))
	m.Endpoint = types.StringValue(self.Endpoint.String())
	m.Status = types.StringValue(self.Status)
	m.Tags = self.Tags
	m.Protocol = types.Int64Value(self.Protocol)
	m.Services = serviceNames(self)

	m.Encrypted = types.BoolValue(status.Encrypted)
	m.Isolated = types.BoolValue(view.Isolated() || status.Isolated)
	m.Doubt = types.StringValue(view.Distrust)
	m.Version = types.StringValue(status.Version)
	m.Cluster = types.StringValue(status.Cluster)

	m.Features = []string{}
	if status.Gossip {
		m.Features = []string{"confidence", "entries", "primary_keys", "receipts", "rollouts", "sites"}
	}
	m.Datacenter = types.StringValue(view.Datacenter)

	m.Counts = view.Counts()
	m.Stats = map[string]string{}
	if !m.IncludeStats.ValueBool() {
		return
	}
	for section, values := range status.Raw {
		for key, value := range values {
			m.Stats[section+"."+key] = value
		}
	}
}
