package provider

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

// Actions and list resources need a new version of Terraform. So these tests use the protocol
// directly.

// served is a provider that was configured for an agent.
type served struct {
	t       *testing.T
	server  tfprotov6.ProviderServer
	schemas *tfprotov6.GetProviderSchemaResponse
}

// newServed returns a provider that is not configured yet.
func newServed(t *testing.T) *served {
	return &served{t: t, server: providerserver.NewProtocol6(New("test")())()}
}

func serve(t *testing.T, agent *fakeAgent) served {
	t.Helper()
	return serveAt(t, text(agent.Addr()))
}

// serveAt is serve for an address that may be unknown.
func serveAt(t *testing.T, address tftypes.Value) served {
	t.Helper()
	s := newServed(t)
	s.configure(map[string]tftypes.Value{"address": address})
	return *s
}

// providerSchemas reads the schemas once for all tests.
var providerSchemas = sync.OnceValues(func() (*tfprotov6.GetProviderSchemaResponse, error) {
	server := providerserver.NewProtocol6(New("test")())()
	return server.GetProviderSchema(context.Background(), &tfprotov6.GetProviderSchemaRequest{})
})

func schemas(t *testing.T) *tfprotov6.GetProviderSchemaResponse {
	t.Helper()
	all, err := providerSchemas()
	succeeds(t, err)
	return all
}

// jsonConfig returns a configuration. The arguments are the fields of a JSON object.
func jsonConfig(arguments string) *tfprotov6.DynamicValue {
	return &tfprotov6.DynamicValue{JSON: []byte("{" + arguments + "}")}
}

// tryConfigure validates and applies a provider block of JSON fields, and returns the diagnostics.
func (s *served) tryConfigure(arguments string) (complaint string) {
	s.t.Helper()
	config := jsonConfig(arguments)
	checked, err := s.server.ValidateProviderConfig(s.t.Context(), &tfprotov6.ValidateProviderConfigRequest{Config: config})
	if err != nil {
		s.t.Fatal(err)
	}
	if len(checked.Diagnostics) > 0 {
		return said(checked.Diagnostics)
	}
	return s.setUp(config)
}

// setUp applies a provider block without the costly validation, and returns the diagnostics.
func (s *served) setUp(config *tfprotov6.DynamicValue) (complaint string) {
	s.t.Helper()
	s.schemas = schemas(s.t)
	resp, err := s.server.ConfigureProvider(s.t.Context(), &tfprotov6.ConfigureProviderRequest{Config: config})
	if err != nil {
		s.t.Fatal(err)
	}
	return said(resp.Diagnostics)
}

// configure configures the provider with these arguments.
func (s *served) configure(arguments map[string]tftypes.Value) {
	s.t.Helper()
	if complaint := s.setUp(s.value(schemas(s.t).Provider.Block, arguments)); complaint != "" {
		s.t.Fatal(complaint)
	}
}

// value returns a configuration with some attributes. The others are null.
func (s served) value(block *tfprotov6.SchemaBlock, set map[string]tftypes.Value) *tfprotov6.DynamicValue {
	s.t.Helper()
	object, ok := block.ValueType().(tftypes.Object)
	if !ok {
		s.t.Fatal("the schema is of no object")
	}
	values := map[string]tftypes.Value{}
	for name, kind := range object.AttributeTypes {
		values[name] = tftypes.NewValue(kind, nil)
	}
	maps.Copy(values, set)
	v, err := tfprotov6.NewDynamicValue(object, tftypes.NewValue(object, values))
	if err != nil {
		s.t.Fatal(err)
	}
	return &v
}

// action plans an action, and returns its configuration and the diagnostics.
func (s served) action(name string, set map[string]tftypes.Value) (
	actions tfprotov6.ProviderServerWithActions, config *tfprotov6.DynamicValue, complaint string, //nolint:staticcheck // the interface of this version of the library
) {
	s.t.Helper()
	actions, ok := s.server.(tfprotov6.ProviderServerWithActions) //nolint:staticcheck // as above
	if !ok {
		s.t.Fatal("the provider has no actions")
	}
	schema, ok := s.schemas.ActionSchemas[name]
	if !ok {
		s.t.Fatalf("there is no action %s", name)
	}
	config = s.value(schema.Schema.Block, set)
	plan, err := actions.PlanAction(s.t.Context(), &tfprotov6.PlanActionRequest{ActionType: name, Config: config})
	if err != nil {
		s.t.Fatal(err)
	}
	return actions, config, said(plan.Diagnostics)
}

// invoke plans and runs an action, and returns its progress messages, sorted, and the diagnostics.
func (s served) invoke(name string, set map[string]tftypes.Value) (progress []string, complaint string) {
	s.t.Helper()
	actions, config, complaint := s.action(name, set)
	if complaint != "" {
		return nil, complaint
	}
	resp, err := actions.InvokeAction(s.t.Context(), &tfprotov6.InvokeActionRequest{ActionType: name, Config: config})
	if err != nil {
		s.t.Fatal(err)
	}
	for event := range resp.Events {
		switch e := event.Type.(type) {
		case tfprotov6.ProgressInvokeActionEventType:
			progress = append(progress, e.Message)
		case tfprotov6.CompletedInvokeActionEventType:
			complaint = said(e.Diagnostics)
		}
	}
	slices.Sort(progress)
	return progress, complaint
}

func hasError(diagnostics []*tfprotov6.Diagnostic) bool {
	return slices.ContainsFunc(diagnostics, func(d *tfprotov6.Diagnostic) bool {
		return d.Severity == tfprotov6.DiagnosticSeverityError
	})
}

func said(diagnostics []*tfprotov6.Diagnostic) string {
	var b strings.Builder
	for _, d := range diagnostics {
		fmt.Fprintf(&b, "%s: %s\n", d.Summary, d.Detail)
	}
	return b.String()
}

func text(s string) tftypes.Value { return tftypes.NewValue(tftypes.String, s) }

func TestActionEvent(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	s := serve(t, agent)
	progress, complaint := s.invoke("gossip_event", map[string]tftypes.Value{"name": text("deploy"), "payload": text("v1")})
	if complaint != "" || !slices.Equal(progress, []string{"fired deploy at n1"}) {
		t.Errorf("progress %q, complaint %q", progress, complaint)
	}
	if err := checkFired(agent, 1, "v1"); err != nil {
		t.Error(err)
	}
	_, complaint = s.invoke("gossip_event", map[string]tftypes.Value{"name": text("deploy"), "payload": text(strings.Repeat("x", 600))})
	if !strings.Contains(complaint, "has 640 bytes, but agents accept at most 512") {
		t.Errorf("too large an event: %q", complaint)
	}
	agent.BecomeOurs(api.EventReceipt{Node: "n2", Status: api.ReceiptMissing})
	progress, complaint = s.invoke("gossip_event", map[string]tftypes.Value{"name": text("deploy"), "wait_timeout": text("1s")})
	if !slices.Contains(progress, "n2: missing") || !strings.Contains(complaint, "n2: did not receive the event in time") {
		t.Errorf("progress %q, complaint %q", progress, complaint)
	}
}

func TestActionQuery(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	answering(agent, map[string]string{"a": "up 3 days\n", "b": "\xff"})
	s := serve(t, agent)
	progress, complaint := s.invoke("gossip_query", map[string]tftypes.Value{"name": text("uptime"), "min_responses": tftypes.NewValue(tftypes.Number, 3)})
	if want := []string{"a: up 3 days", "b: 1 bytes of binary data"}; !slices.Equal(progress, want) {
		t.Errorf("progress %q, want %q", progress, want)
	}
	if !strings.Contains(complaint, "min_responses is 3; responded: a, b") {
		t.Errorf("complaint %q", complaint)
	}
}

func TestActionForceLeaveAndRejoin(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.Kill("10.0.0.9:7946")
	agent.SetMembers(fakeMember("gone", "10.0.0.7", 7946, "failed", nil))
	s := serve(t, agent)
	if _, complaint := s.invoke("gossip_force_leave", map[string]tftypes.Value{"name": text("gone"), "prune": tftypes.NewValue(tftypes.Bool, true)}); complaint != "" {
		t.Error(complaint)
	}
	if forced := agent.Requests().Forced; len(forced) != 1 || forced[0] != (api.ForceLeaveRequest{Node: "gone", Prune: true}) {
		t.Errorf("forced %+v", forced)
	}
	peers := func(addrs ...string) map[string]tftypes.Value {
		var values []tftypes.Value
		for _, a := range addrs {
			values = append(values, text(a))
		}
		return map[string]tftypes.Value{"peers": tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, values)}
	}
	progress, complaint := s.invoke("gossip_rejoin", peers("10.0.0.8:7946", "10.0.0.9:7946"))
	if !strings.Contains(complaint, "- 10.0.0.9:7946:") || !slices.Equal(progress, []string{"reached 1 of 2 peers"}) {
		t.Errorf("progress %q, complaint %q", progress, complaint)
	}
	if _, complaint := s.invoke("gossip_rejoin", peers("10.0.0.9:7946")); !strings.Contains(complaint, "No peer could be reached") {
		t.Errorf("complaint %q", complaint)
	}
}

// Only with preflight, the plan fails if the agent is down or rejects requests. If the address is
// not known yet, the plan does not wait for it.
func TestActionPreflight(t *testing.T) {
	t.Parallel()
	gone, shut := newFakeAgent(t, "n1", ""), newFakeAgent(t, "n2", "open-sesame")
	gone.Stop()
	down, refusing, well := serve(t, gone), serve(t, shut), serve(t, newFakeAgent(t, "n3", ""))
	unknown := serveAt(t, tftypes.NewValue(tftypes.String, tftypes.UnknownValue))
	for name, arguments := range map[string]map[string]tftypes.Value{
		"gossip_event":       {"name": text("deploy")},
		"gossip_query":       {"name": text("uptime")},
		"gossip_force_leave": {"name": text("gone")},
		"gossip_rejoin":      {"peers": tftypes.NewValue(tftypes.Set{ElementType: tftypes.String}, []tftypes.Value{text("10.0.0.8")})},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for what, tt := range map[string]struct {
				served served
				want   string
			}{
				"down":     {down, "Check that the agent is running"},
				"refusing": {refusing, "GOSSIP_RPC_AUTH"},
				"well":     {well, ""},
				"unknown":  {unknown, ""},
			} {
				tt.served.t = t
				for _, asked := range []bool{false, true} {
					set := maps.Clone(arguments)
					want := ""
					if asked {
						set["preflight"], want = tftypes.NewValue(tftypes.Bool, true), tt.want
					}
					_, _, complaint := tt.served.action(name, set)
					if (complaint == "") != (want == "") || !strings.Contains(complaint, want) {
						t.Errorf("agent %s, preflight %v: the plan says %q, want %q", what, asked, complaint, want)
					}
				}
			}
		})
	}
}

func TestListKeys(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetKeys(3, firstKey, map[string]int{firstKey: 3, secondKey: 2})
	s := serve(t, agent)
	lists, ok := s.server.(tfprotov6.ProviderServerWithListResource) //nolint:staticcheck // as above
	if !ok {
		t.Fatal("the provider has no lists")
	}
	ids := []string{fingerprint(t, firstKey), fingerprint(t, secondKey)}
	slices.Sort(ids)
	for _, limit := range []int64{1, 100} {
		stream, err := lists.ListResource(t.Context(), &tfprotov6.ListResourceRequest{
			TypeName: "gossip_key", Limit: limit, IncludeResource: true,
			Config: s.value(s.schemas.ListResourceSchemas["gossip_key"].Block, nil),
		})
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for result := range stream.Results {
			if len(result.Diagnostics) > 0 {
				t.Error(said(result.Diagnostics))
			}
			if result.Identity == nil || result.Resource == nil {
				t.Errorf("%s has no identity or no resource", result.DisplayName)
			}
			names = append(names, result.DisplayName)
		}
		if want := ids[:min(int(limit), 2)]; !slices.Equal(names, want) {
			t.Errorf("with limit %d: %v, want %v", limit, names, want)
		}
	}
}
