package provider

import (
	"maps"
	"slices"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

// withNull adds a null element to each collection of strings in the arguments, also to nested ones.
// It creates missing collections.
func withNull(block *tfprotov6.SchemaBlock, given map[string]tftypes.Value) (map[string]tftypes.Value, int) {
	result, n := maps.Clone(given), 0
	null := tftypes.NewValue(tftypes.String, nil)
	for _, attribute := range block.Attributes {
		if !attribute.Optional && !attribute.Required {
			continue
		}
		var list []tftypes.Value
		var set map[string]tftypes.Value
		switch kind := attribute.ValueType(); {
		case kind.Is(tftypes.Map{ElementType: tftypes.String}):
			set = map[string]tftypes.Value{}
			if value, ok := given[attribute.Name]; ok {
				_ = value.As(&set) // it is a map
			}
			set = maps.Clone(set)
			set["nothing"] = null
			result[attribute.Name] = tftypes.NewValue(kind, set)
			n++
		case kind.Is(tftypes.Set{ElementType: tftypes.String}), kind.Is(tftypes.List{ElementType: tftypes.String}):
			value, ok := given[attribute.Name]
			if !ok {
				continue // some must not be empty
			}
			_ = value.As(&list) // it is a list or a set
			result[attribute.Name] = tftypes.NewValue(kind, append(slices.Clone(list), null))
			n++
		}
	}
	return result, n
}

func stringSet(values ...string) tftypes.Value {
	var list []tftypes.Value
	for _, value := range values {
		list = append(list, text(value))
	}
	return tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, list)
}

// Null elements of maps, lists and sets count as absent. These tests use the protocol, for all
// schemas with such an argument.
func TestNullElements(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetTags(map[string]string{"role": "web"})
	agent.Answer(func(api.QueryRequest) map[string]string { return map[string]string{"n1": "ok"} })
	agent.SetCoordinates(map[string]api.Coordinate{"n1": {Vec: make([]float64, 8)}})
	s := serve(t, agent)

	given := map[string]map[string]tftypes.Value{
		"gossip_members":     {"status": stringSet("alive")},
		"gossip_coordinates": {"nodes": stringSet("n1")},
		"gossip_service":     {"name": text("web")},
		"gossip_services":    {"service_tags": stringSet("v2")},
		"gossip_event":       {"name": text("deploy")},
		"gossip_query":       {"name": text("uptime"), "filter_nodes": stringSet("n1"), "min_responses": tftypes.NewValue(tftypes.Number, 1)},
		"gossip_barrier":     {"min_alive": tftypes.NewValue(tftypes.Number, 1)},
		"gossip_join":        {"peers": stringSet("10.0.0.2:7946")},
		"gossip_rejoin":      {"peers": stringSet("10.0.0.2:7946")},
		"gossip_tags":        {"tags": tftypes.NewValue(tftypes.Map{ElementType: tftypes.String}, map[string]tftypes.Value{"zone": text("a")})},
	}
	var seen []string
	for name, schema := range s.schemas.DataSourceSchemas {
		arguments, n := withNull(schema.Block, given[name])
		if n == 0 {
			continue
		}
		seen = append(seen, "data."+name)
		resp, err := s.server.ReadDataSource(t.Context(), &tfprotov6.ReadDataSourceRequest{TypeName: name, Config: s.value(schema.Block, arguments)})
		if err != nil || len(resp.Diagnostics) > 0 {
			t.Errorf("data source %s: %v %s", name, err, said(resp.Diagnostics))
		}
	}
	for name, schema := range s.schemas.ActionSchemas {
		arguments, n := withNull(schema.Schema.Block, given[name])
		if n == 0 {
			continue
		}
		seen = append(seen, "action."+name)
		if _, complaint := s.invoke(name, arguments); complaint != "" {
			t.Errorf("action %s: %s", name, complaint)
		}
	}
	for name, schema := range s.schemas.ResourceSchemas {
		if name == "gossip_external_service" {
			continue // it needs a real agent: TestExternalService has its null elements
		}
		arguments, n := withNull(schema.Block, given[name])
		if n == 0 {
			continue
		}
		seen = append(seen, name)
		s := serve(t, agent) // a join refuses the blocks that its provider has seen
		config, none := s.value(schema.Block, arguments), tftypes.NewValue(schema.ValueType(), nil)
		prior, err := tfprotov6.NewDynamicValue(schema.ValueType(), none)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := s.server.PlanResourceChange(t.Context(), &tfprotov6.PlanResourceChangeRequest{
			TypeName: name, PriorState: &prior, ProposedNewState: config, Config: config,
		})
		if err != nil || len(plan.Diagnostics) > 0 {
			t.Errorf("planning %s: %v %s", name, err, said(plan.Diagnostics))
			continue
		}
		resp, err := s.server.ApplyResourceChange(t.Context(), &tfprotov6.ApplyResourceChangeRequest{
			TypeName: name, PriorState: &prior, PlannedState: plan.PlannedState, PlannedPrivate: plan.PlannedPrivate, Config: config,
		})
		if err != nil || len(resp.Diagnostics) > 0 {
			t.Errorf("creating %s: %v %s", name, err, said(resp.Diagnostics))
		}
	}
	if len(seen) != 11 {
		t.Errorf("only these have collections of strings: %v", seen)
	}
	if err := checkTags(agent, "role=web zone=a"); err != nil {
		t.Error(err)
	}
	for _, query := range agent.Requests().Queries {
		if len(query.FilterTags) > 0 || len(query.FilterNodes) > 1 {
			t.Errorf("a null element is a filter: %+v", query)
		}
	}
}
