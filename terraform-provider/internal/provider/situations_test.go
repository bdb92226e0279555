package provider

import (
	"cmp"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/agenttest/situation"
	"github.com/gossip/gossip/agent/service"
)

// TestSituations reads both data sources by Terraform's protocol.
func TestSituations(t *testing.T) {
	t.Parallel()
	for _, s := range situation.All() {
		t.Run(s.Name, func(t *testing.T) {
			t.Parallel()
			agent := newFakeAgent(t, "observer", "")
			agent.SetMembers(s.Members...)
			agent.SetConfidence(s.Confidence)
			provider := serve(t, agent)
			arguments := `"guard": {"refuse_isolated": false}, "service_tags": ` + fmt.Sprintf("%q", strings.Fields(s.Tag))
			one, all := provider.read("gossip_service", `"name": "web", `+arguments), provider.read("gossip_services", arguments)

			var want []tftypes.Value
			for _, w := range s.With(service.TrafficActive) {
				want = append(want, text(fmt.Sprint(cmp.Or(w.Host, w.Addr.Addr().String()), ":", w.Addr.Port())))
			}
			for _, got := range []tftypes.Value{one["endpoints"], valueAs[map[string]tftypes.Value](t, all["endpoints"])["web"]} {
				if !slices.EqualFunc(valueAs[[]tftypes.Value](t, got), want, tftypes.Value.Equal) {
					t.Errorf("endpoints = %v, want %v", got, want)
				}
			}

			listed, instances := s.With(service.TrafficActive, service.TrafficBackup), valueAs[[]tftypes.Value](t, one["instances"])
			if len(instances) != len(listed) || !one["instances"].Equal(all["instances"]) {
				t.Fatalf("instances = %v and %v, want %+v", instances, all["instances"], listed)
			}
			var unit float64
			for i, w := range listed {
				got := valueAs[map[string]tftypes.Value](t, instances[i])
				weight, _ := valueAs[*big.Float](t, got["weight"]).Float64()
				unit = cmp.Or(unit, weight/float64(w.Share))
				if !got["node"].Equal(text(w.Node)) || !got["id"].Equal(text(w.ID)) || weight != unit*float64(w.Share) {
					t.Errorf("instance %d = %v, want %+v", i, got, w)
				}
			}
		})
	}
}

// read returns the attributes of a data source. The arguments are the fields of a JSON object.
func (s served) read(name, arguments string) map[string]tftypes.Value {
	s.t.Helper()
	attributes, complaint := s.tryRead(name, arguments)
	if complaint != "" {
		s.t.Fatalf("read %s: %s", name, complaint)
	}
	return attributes
}

// tryRead is read with the diagnostics. After an error, the attributes are nil.
func (s served) tryRead(name, arguments string) (_ map[string]tftypes.Value, complaint string) {
	s.t.Helper()
	config := jsonConfig(arguments)
	checked, err := s.server.ValidateDataResourceConfig(s.t.Context(), &tfprotov6.ValidateDataResourceConfigRequest{TypeName: name, Config: config})
	if err != nil {
		s.t.Fatalf("validate %s: %v", name, err)
	}
	if hasError(checked.Diagnostics) {
		return nil, said(checked.Diagnostics)
	}

	resp, err := s.server.ReadDataSource(s.t.Context(), &tfprotov6.ReadDataSourceRequest{TypeName: name, Config: config})
	if err != nil {
		s.t.Fatalf("read %s: %v", name, err)
	}
	if hasError(resp.Diagnostics) {
		return nil, said(resp.Diagnostics)
	}
	state, err := resp.State.Unmarshal(s.schemas.DataSourceSchemas[name].ValueType())
	if err != nil {
		s.t.Fatal(err)
	}
	return valueAs[map[string]tftypes.Value](s.t, state), said(resp.Diagnostics)
}

func valueAs[T any](t *testing.T, v tftypes.Value) (out T) {
	t.Helper()
	if err := v.As(&out); err != nil {
		t.Fatal(err)
	}
	return out
}
