package provider

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

const acceptAll = `, "guard": {"refuse_isolated": false}`

// startSite starts an agent with one instance of web, whose check has the ID c.
func startSite(t *testing.T, node, datacenter, address string, sites ...agent.Site) *agent.Agent {
	t.Helper()
	a := startOnlyHost(t, node, func(cfg *agent.Config) { cfg.Datacenter, cfg.Sites = datacenter, sites })
	definition := fmt.Sprintf(`{"name": "web", "address": %q, "port": 80, "check": {"id": "c", "ttl": "1h", "status": "passing"}}`, address)
	if _, err := a.ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
		t.Fatal(err)
	}
	return a
}

func siteAt(name, address string) agent.Site {
	return agent.Site{Name: name, Addresses: []string{address}}
}

func failWeb(t *testing.T, a *agent.Agent) {
	t.Helper()
	if err := agenttest.Client(t, a).CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "c", Status: service.Critical}); err != nil {
		t.Fatal(err)
	}
}

func setRule(t *testing.T, a *agent.Agent, name string, sites ...string) {
	t.Helper()
	if _, err := agenttest.Dial(t, a).FailoverSet(t.Context(), api.FailoverRule{Service: name, Sites: sites}); err != nil {
		t.Fatal(err)
	}
}

// place returns an instance as DATACENTER/NODE.
func place(t *testing.T, instance tftypes.Value) string {
	t.Helper()
	fields := valueAs[map[string]tftypes.Value](t, instance)
	return valueAs[string](t, fields["datacenter"]) + "/" + valueAs[string](t, fields["node"])
}

// web returns the places of the instances of web, their endpoints, and the diagnostics.
func (s served) web(arguments string) string {
	s.t.Helper()
	got, complaint := s.tryRead("gossip_service", `"name": "web", `+arguments)
	if got == nil {
		return "error: " + complaint
	}
	var places, endpoints []string
	for _, instance := range valueAs[[]tftypes.Value](s.t, got["instances"]) {
		places = append(places, place(s.t, instance))
	}
	for _, endpoint := range valueAs[[]tftypes.Value](s.t, got["endpoints"]) {
		endpoints = append(endpoints, valueAs[string](s.t, endpoint))
	}
	return strings.TrimSpace(fmt.Sprint(places, endpoints, " ", complaint))
}

func (s served) awaitWeb(arguments, want string) {
	s.t.Helper()
	var got string
	agenttest.Poll(s.t, want, func() bool {
		got = s.web(arguments)
		return strings.Contains(got, want)
	}, func() string { return got })
}

func (s served) expectWeb(arguments string, parts ...string) {
	s.t.Helper()
	got := s.web(arguments)
	for _, part := range parts {
		if !strings.Contains(got, part) {
			s.t.Errorf("with %s: got %q, want %q", arguments, got, part)
		}
	}
}

func TestDatacenter(t *testing.T) {
	t.Parallel()
	us := startSite(t, "us-1", "us", "10.1.0.1")
	eu := startSite(t, "eu-1", "eu", "10.0.0.1", siteAt("us", us.RPCAddr()), siteAt("ap", loopback.Addr(t)))
	s := serveAt(t, text(eu.RPCAddr()))
	const briefly = `, "wait": {"timeout": "50ms", "poll": "10ms"}`

	s.expectWeb(`"datacenter": "US", "wait": {"min": 1, "poll": "10ms"}`, "[us/us-1] [10.1.0.1:80]")
	s.expectWeb(`"datacenter": "eu", "wait": {"min": 1, "poll": "10ms"}`, "[eu/eu-1] [10.0.0.1:80]")
	s.expectWeb(`"datacenter": null`, "[eu/eu-1] [10.0.0.1:80]")
	s.expectWeb(`"datacenter": "us", "guard": {"min_alive": 2}`, "error: ", "it sees eu-1 (alive)")
	if !s.read("gossip_service", `"name": "web", "datacenter": "eu"`)["digest"].Equal(s.read("gossip_service", `"name": "web"`)["digest"]) {
		t.Error("the name of the agent's own site changes the digest")
	}
	all := s.read("gossip_services", `"datacenter": "us"`)
	if instances := valueAs[[]tftypes.Value](t, all["instances"]); len(instances) != 1 || place(t, instances[0]) != "us/us-1" {
		t.Errorf("instances = %v", instances)
	}
	if self := s.read("gossip_agent", ""); !self["datacenter"].Equal(text("eu")) || !strings.Contains(self["features"].String(), `"sites"`) {
		t.Errorf("agent = %v", self)
	}

	s.expectWeb(`"datacenter": "typo"`+acceptAll, "error: ", `there is no site "typo"`)
	s.expectWeb(`"datacenter": "typo"`+briefly, "error: ", "Gave up after", `there is no site "typo"`)

	s.awaitWeb(`"datacenter": "ap"`, "error: The service could not be read: The instances were rejected by guard: the site ap is unreachable")
	s.expectWeb(`"datacenter": "ap"`+briefly, "error: ", "Gave up after", "the site ap is unreachable", "gossip sites")
	s.expectWeb(`"datacenter": "ap"`+acceptAll, "[] [] The instances may be old or missing: The site ap is unreachable")

	agenttest.Stop(t, us)
	s.awaitWeb(`"datacenter": "us"`, "rejected by guard: the site us is unreachable")
	s.expectWeb(`"datacenter": "us"`+acceptAll, "The instances may be old or missing: The site us is unreachable")
	if got, complaint := s.tryRead("gossip_services", `"datacenter": "us"`); got != nil || !strings.Contains(complaint, "the site us is unreachable") {
		t.Errorf("services of a stale site: %v, %s", got, complaint)
	}
	if got, complaint := s.tryRead("gossip_services", `"datacenter": "us"`+acceptAll); got == nil || !strings.Contains(complaint, "may be old") {
		t.Errorf("accepted services of a stale site: %v, %s", got, complaint)
	}
	s.expectWeb(`"datacenter": "eu"`, "[eu/eu-1] [10.0.0.1:80]")
}

func TestFailover(t *testing.T) {
	t.Parallel()
	us, ap := startSite(t, "a", "us", "10.1.0.1"), startSite(t, "b@ap", "ap", "10.2.0.1")
	eu := startSite(t, "a", "eu", "10.0.0.1", siteAt("us", us.RPCAddr()), siteAt("ap", ap.RPCAddr()), siteAt("sa", loopback.Addr(t)))
	s := serveAt(t, text(eu.RPCAddr()))
	const failover = `"failover": true`
	expectByNode := func(want string) {
		t.Helper()
		nodes := valueAs[map[string]tftypes.Value](t, s.read("gossip_service", `"name": "web", "status": ["passing", "critical"], `+failover)["by_node"])
		if got := valueAs[map[string]tftypes.Value](t, nodes["a"])["address"]; !got.Equal(text(want)) {
			t.Errorf("by_node has %v, want %s", got, want)
		}
	}

	s.awaitWeb(failover, "[eu/a] [10.0.0.1:80]")
	setRule(t, eu, "*", "sa", "us", "ap")
	s.awaitWeb(failover, "[eu/a us/a] [10.0.0.1:80]")
	expectByNode("10.0.0.1")

	rule := api.FailoverRule{Service: "web", Sites: []string{"us", "ap"}, ReturnAfter: api.Duration(time.Hour)}
	if _, err := agenttest.Dial(t, eu).FailoverSet(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	failWeb(t, eu)
	s.awaitWeb(failover, "[us/a ap/b@ap] [10.1.0.1:80]")
	s.expectWeb(`"failover": false`, "[] []")
	expectByNode("10.1.0.1")
	if err := agenttest.Client(t, eu).CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "c", Status: service.Passing}); err != nil {
		t.Fatal(err)
	}
	s.awaitWeb(failover, "[eu/a us/a ap/b@ap] [10.1.0.1:80]")
	expectByNode("10.1.0.1")

	// An empty list is a result only if all sites of the rule are up.
	for _, a := range []*agent.Agent{eu, us, ap} {
		failWeb(t, a)
	}
	s.awaitWeb(failover, "[] []")
	setRule(t, eu, "web", "eu", "us", "typo")
	s.expectWeb(failover, "error: ", "no instance of web gets traffic, and no gateway follows the site typo.")
	setRule(t, eu, "web") // the nearest
	s.awaitWeb(failover, "rejected by guard: no instance of web gets traffic, and the site sa is unreachable")
	s.expectWeb(failover+`, "wait": {"timeout": "50ms"}`, "error: ", "Gave up after", "the site sa is unreachable")
	s.expectWeb(failover+acceptAll, "[] [] The instances may be old or missing")
	if got, complaint := s.tryRead("gossip_service", `"name": "db", `+failover); got != nil || !strings.Contains(complaint, "the site sa") {
		t.Errorf("with the rule for all services: %v, %s", got, complaint)
	}
}

// An agent that has not joined lacks the sites and the rules. A wait must outlast that.
func TestSitesBeforeTheJoin(t *testing.T) {
	t.Parallel()
	a := agenttest.Start(t, "eu-1", func(cfg *agent.Config) { cfg.RetryJoin = []string{loopback.Addr(t)} })
	s := serveAt(t, text(a.RPCAddr()))
	for _, argument := range []string{`"datacenter": "us"`, `"failover": true`} {
		s.expectWeb(argument, "error: ", "not joined")
		s.expectWeb(argument+`, "wait": {"timeout": "50ms"}`, "error: ", "Gave up after", "not joined")
	}
}

func TestSitesWithSerfAgent(t *testing.T) {
	t.Parallel()
	s := serve(t, newFakeAgent(t, "n1", ""))
	for _, argument := range []string{`"datacenter": "dc1"`, `"failover": true`} {
		s.expectWeb(argument+acceptAll+`, "wait": {}`, "error: The service could not be read: Could not", "Serf, which has no sites")
	}
	if self := s.read("gossip_agent", ""); !self["datacenter"].Equal(text("")) || strings.Contains(self["features"].String(), `"sites"`) {
		t.Errorf("agent = %v", self)
	}
}

func TestSiteArguments(t *testing.T) {
	t.Parallel()
	s := serve(t, newFakeAgent(t, "n1", ""))
	for arguments, want := range map[string]string{
		`"datacenter": "us", "failover": true`:  "cannot be specified when",
		`"datacenter": "us", "failover": false`: "",
		`"failover": true`:                      "",
		`"datacenter": ""`:                      "at least 1",
	} {
		resp, err := s.server.ValidateDataResourceConfig(t.Context(), &tfprotov6.ValidateDataResourceConfigRequest{
			TypeName: "gossip_service", Config: &tfprotov6.DynamicValue{JSON: []byte(`{"name": "web", ` + arguments + "}")},
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := said(resp.Diagnostics); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", arguments, got, want)
		}
	}
}
