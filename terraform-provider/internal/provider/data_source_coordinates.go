package provider

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

type coordinatesModel struct {
	Nodes types.Set    `tfsdk:"nodes"`
	From  types.String `tfsdk:"from"`
	readModel

	Observer types.String       `tfsdk:"observer"`
	RTTms    map[string]float64 `tfsdk:"rtt_ms"`
	Unknown  []string           `tfsdk:"unknown"`
	Nearest  []string           `tfsdk:"nearest"`
}

// newCoordinatesDataSource returns the data source gossip_coordinates.
func newCoordinatesDataSource() datasource.DataSource {
	return &dataSource[coordinatesModel]{
		name: "coordinates",
		description: "Estimates round-trip times between members from their network coordinates. " +
			"**The results differ in every run**: use them for outputs, not in arguments of " +
			"resources or in `triggers`.",
		attributes: map[string]schema.Attribute{
			"nodes": schema.SetAttribute{
				ElementType:         types.StringType,
				Optional:            true,
				MarkdownDescription: "Node names to estimate for. Defaults to all alive members.",
				Validators:          []validator.Set{setvalidator.ValueStringsAre(stringvalidator.LengthAtLeast(1))},
			},
			"from": optionalString("Node name to measure from. Defaults to the agent.", stringvalidator.LengthAtLeast(1)),

			"observer": computedString(descObserver),
			"rtt_ms": computedMap(types.Float64Type, "Estimated round-trip time in milliseconds, by "+
				"node name. Does not include `from`."),
			"nearest": computedStrings("Nodes of `rtt_ms`, nearest first."),
			"unknown": computedStrings("Nodes without a known coordinate, sorted."),
		},
		fetch: (*coordinatesModel).fetch,
	}
}

// fetch estimates the round-trip time from one node, by default the agent, to each of the nodes, by
// default all alive members.
func (m *coordinatesModel) fetch(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	if err := sh.admitRead(ctx, session.RequireMembers); err != nil {
		addError(diags, "The coordinates could not be read", err)
		return
	}

	nodes := elements(m.Nodes)
	if m.Nodes.IsNull() {
		view, err := sh.agent.View(ctx)
		if err != nil {
			addError(diags, "The members could not be read", err)
			return
		}
		for _, member := range aliveMembers(view) {
			nodes = append(nodes, member.Name)
		}
	}

	from := m.From.ValueString()
	asked := nodes
	if from != "" {
		asked = append([]string{from}, nodes...)
	}
	self, found, err := sh.agent.Coordinates(ctx, asked)
	if err != nil {
		addError(diags, "The coordinates could not be read", err)
		return
	}

	from = cmp.Or(from, self)
	origin, ok := found[from]
	if !ok {
		diags.AddAttributeError(path.Root("from"), "No network coordinate to measure from",
			"The agent has no network coordinate of "+from+". The member may not exist or "+
				"may have just started, or coordinates are disabled.")
		return
	}

	m.Observer = types.StringValue(self)
	m.RTTms = map[string]float64{}
	m.Unknown = []string{}
	for _, node := range nodes {
		if coordinate, ok := found[node]; !ok {
			m.Unknown = append(m.Unknown, node)
		} else if node != from {
			microseconds := math.Round(rtt(origin, coordinate).Seconds() * 1e6)
			m.RTTms[node] = microseconds / 1e3
		}
	}
	m.Unknown = sortedUnique(m.Unknown)

	m.Nearest = slices.SortedFunc(maps.Keys(m.RTTms), func(a, b string) int {
		return cmp.Or(cmp.Compare(m.RTTms[a], m.RTTms[b]), cmp.Compare(a, b))
	})
	if m.Nearest == nil {
		m.Nearest = []string{} // Terraform shows nil as null
	}
}

// rtt estimates the round-trip time between two network coordinates (Serf reference 2.12).
func rtt(a, b api.Coordinate) time.Duration {
	var squares float64
	for i := range min(len(a.Vec), len(b.Vec)) {
		squares += (a.Vec[i] - b.Vec[i]) * (a.Vec[i] - b.Vec[i])
	}
	seconds := math.Sqrt(squares) + a.Height + b.Height
	if adjusted := seconds + a.Adjustment + b.Adjustment; adjusted > 0 {
		seconds = adjusted
	}
	return time.Duration(seconds * float64(time.Second))
}
