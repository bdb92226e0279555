package provider

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/plancheck"
	"github.com/hashicorp/terraform-plugin-testing/terraform"

	"github.com/gossip/gossip/agent/api"
)

// answering sets the responses of members to queries.
func answering(agent *fakeAgent, answers map[string]string) {
	agent.Answer(func(api.QueryRequest) map[string]string { return answers })
}

func TestAccQuery(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(web(1), web(2))
	answering(agent, map[string]string{"web-1": "v1\n", "web-2": "\xff\x00"})
	const address = "gossip_query.q"
	config := func(arguments string) string {
		return provided(agent, "resource \"gossip_query\" \"q\" {\n  name = \"version\"\n"+arguments+"\n}\n")
	}
	asked := func(times int) resource.TestCheckFunc {
		return func(*terraform.State) error {
			if n := len(agent.Requests().Queries); n != times {
				return errorf("%d queries were asked, want %d", n, times)
			}
			return nil
		}
	}
	apply(t,
		resource.TestStep{Config: config(`min_responses = 3`), ExpectError: saying("2 of 3 members responded within 5s, but min_responses is 3; responded: web-1, web-2")},
		resource.TestStep{
			Config:      config("min_responses = 1\n filter_tags = { role = \"db\" }"),
			ExpectError: saying("No alive member matches the filters, but min_responses is 1"),
		},
		resource.TestStep{
			Config: config("payload = \"app\"\n filter_tags = { role = \"web|api\" }\n filter_nodes = [\"web-2\", \"web-1\"]\n relay_factor = 2\n query_timeout = \"1s\""),
			Check: resource.ComposeAggregateTestCheckFunc(
				asked(2),
				resource.TestCheckResourceAttr(address, "responses.%", "1"),
				resource.TestCheckResourceAttr(address, "responses.web-1", "v1\n"),
				resource.TestCheckResourceAttr(address, "responses_base64.web-2", "/wA="),
				resource.TestCheckResourceAttr(address, "responded.#", "2"),
				func(*terraform.State) error {
					q := agent.Requests().Queries[1]
					if q.Name != "version" || string(q.Payload) != "app" || q.RelayFactor != 2 || q.Timeout.Seconds() != 1 ||
						q.FilterTags["role"] != "^(?:web|api)$" || !slices.Equal(q.FilterNodes, []string{"web-1", "web-2"}) {
						return errorf("the query is %+v", q)
					}
					return nil
				},
			),
		},
		resource.TestStep{Config: config(`triggers = { release = "1" }`), ConfigPlanChecks: planned(plancheck.ResourceActionReplace, address), Check: asked(3)},
		resource.TestStep{ // what needs no new question
			Config:           config("triggers = { release = \"1\" }\n min_responses = 1\n query_timeout = \"2s\""),
			ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, address), Check: asked(3),
		},
		resource.TestStep{
			PreConfig: agent.Stop, // neither reading nor destroying needs it
			Config:    config("triggers = { release = \"1\" }\n min_responses = 1\n query_timeout = \"2s\""), PlanOnly: true,
		},
	)
}

func web(n int) api.Member {
	return fakeMember(fmt.Sprintf("web-%d", n), "10.0.0.1", 7946, "alive", map[string]string{"role": "web"})
}

func TestAccEventGate(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	failed := web(4)
	failed.Status = "failed"
	agent.SetMembers(web(1), web(2), web(3), failed)
	gate := func(more string) string {
		return provided(agent, event("payload = \"v2\"\n gate = {\n query = \"deployed\"\n payload = \"v2\"\n filter_tags = { role = \"web\" }\n timeout = \"1ms\"\n interval = \"20ms\"\n"+more+"\n}"))
	}
	answering(agent, map[string]string{"web-1": "ok\n", "web-2": "still v1"})
	rounds := 0
	apply(t,
		resource.TestStep{
			Config: gate(""),
			ExpectError: saying("1 of 3 members responded as expected, 3 required " +
				"- web-2: responded \"still v1\" - web-3: no response"),
		},
		resource.TestStep{ // nothing was kept, so that it fires again; a third is enough now
			Config: gate(`min_percent = 33`),
			Check: resource.ComposeAggregateTestCheckFunc(
				fired(agent, 2, "v2"),
				resource.TestCheckResourceAttr(deploy, "approved.#", "1"),
				resource.TestCheckResourceAttr(deploy, "approved.0", "web-1"),
				resource.TestCheckResourceAttr(deploy, "receipts.%", "0"),
				resource.TestCheckNoResourceAttr(deploy, "lamport_time"),
			),
		},
		resource.TestStep{Config: gate(`min_percent = 33`), PlanOnly: true},
		resource.TestStep{ // the gate alone fires nothing
			Config: gate(`min_responses = 3`), ConfigPlanChecks: planned(plancheck.ResourceActionUpdate, deploy), Check: fired(agent, 2, "v2"),
		},
		resource.TestStep{ // it asks until they are ready
			PreConfig: func() {
				agent.Answer(func(api.QueryRequest) map[string]string {
					if rounds++; rounds < 3 {
						return map[string]string{"web-1": "ok"}
					}
					return map[string]string{"web-1": "v3 is up", "web-2": "v3 is up", "web-3": "v3 is up"}
				})
			},
			Config: strings.Replace(gate(`expect_regex = "v3 is .*"`), `timeout = "1ms"`, `timeout = "30s"`, 1) + "\n# again\n", Taint: []string{deploy},
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr(deploy, "approved.#", "3"),
				func(*terraform.State) error {
					if rounds != 3 {
						return errorf("asked %d times, want 3", rounds)
					}
					return nil
				},
			),
		},
	)
}

func TestAccEventReceipts(t *testing.T) {
	t.Parallel()
	serf, agent := newFakeAgent(t, "s1", ""), newFakeAgent(t, "n1", "")
	receipts := []api.EventReceipt{
		{Node: "n1", Status: api.ReceiptOK},
		{Node: "n2", Status: api.ReceiptFailed, Handlers: []api.HandlerRun{{Command: "deploy.sh", State: "failed", Exit: 3, Error: "exit status 3"}}},
		{Node: "s1", Status: api.ReceiptUnknown},
	}
	agent.BecomeOurs(receipts...)
	wait := func(to *fakeAgent, arguments string) string {
		return provided(to, event(`payload = "v1"`+"\n wait = { "+arguments+" }"))
	}
	apply(t,
		resource.TestStep{Config: wait(serf, ""), ExpectError: saying("Serf agents and older gossip agents do not support this")},
		resource.TestStep{Config: wait(agent, ""), ExpectError: saying("- n2: the handler failed (deploy.sh: exit status 3)")},
		resource.TestStep{
			Config: wait(agent, "accept_failures = 1"),
			Check: resource.ComposeAggregateTestCheckFunc(
				fired(agent, 2, "v1"),
				resource.TestCheckResourceAttr(deploy, "receipts.n2", "failed"),
				resource.TestCheckResourceAttr(deploy, "receipts.s1", "unknown"),
				resource.TestCheckResourceAttr(deploy, "lamport_time", "2"),
			),
		},
		resource.TestStep{Config: wait(agent, "accept_failures = 1"), PlanOnly: true},
	)
	if n := len(serf.Requests().Events); n != 0 {
		t.Errorf("stock Serf fired %d events, want none", n)
	}
}

func TestAccEventOnDestroy(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	apply(t, resource.TestStep{
		Config: provided(agent, event("on_destroy = {\n name = \"undeploy\"\n payload = \"v1\"\n}")),
		Check:  fired(agent, 1, ""),
	})
	events := agent.Requests().Events
	if last := events[len(events)-1]; len(events) != 2 || last.Name != "undeploy" || string(last.Payload) != "v1" {
		t.Errorf("the events are %+v", events)
	}
}

func TestAccBarrier(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(web(1))
	config := func(arguments string) string {
		return provided(agent, "resource \"gossip_barrier\" \"b\" {\n  tags = { role = \"web\" }\n"+arguments+"\n}\n")
	}
	apply(t,
		resource.TestStep{Config: config("min_alive = 2\n timeouts = { create = \"1ms\" }"), ExpectError: saying("1 of 2 members after")},
		resource.TestStep{
			PreConfig: func() { agent.AfterCalls("members", 2, func() { agent.SetMembers(web(1), web(2)) }) },
			Config:    config(`min_alive = 2`),
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr("gossip_barrier.b", "names.#", "2"),
				resource.TestCheckResourceAttrSet("gossip_barrier.b", "met_at"),
			),
		},
		resource.TestStep{PreConfig: agent.Stop, Config: config(`min_alive = 2`), PlanOnly: true},
	)
}

func TestAccService(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	m := func(name, ip, status string, tags ...string) api.Member {
		all := map[string]string{}
		for _, tag := range tags {
			key, value, _ := strings.Cut(tag, "=")
			all[key] = value
		}
		return fakeMember(name, ip, 7946, status, all)
	}
	damped := m("web-5", "10.0.0.5", "alive", "svc:web=8080")
	damped.Damped = true
	agent.SetMembers(
		m("web-2", "10.0.0.2", "alive", "role=web", "port=8080"),
		m("web-1", "2001:db8::1", "alive", "svc:web=8081,w=50,p=1"),
		m("web-3", "10.0.0.3", "alive", "svc:web=8080,drain"),
		m("web-4", "10.0.0.4", "failed", "svc:web=8080"),
		damped,
		m("web-6", "10.0.0.6", "alive", "svc:web=no-port"),
		m("web-7", "10.0.0.7", "alive", "role=web", "dc=east"),
	)
	const address = "data.gossip_service.web"
	config := func(arguments string) string {
		return provided(agent, "data \"gossip_service\" \"web\" {\n  name = \"web\"\n"+arguments+"\n}\n")
	}
	apply(t,
		resource.TestStep{
			Config: config(""),
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr(address, "total", "3"),
				resource.TestCheckResourceAttr(address, "endpoints.#", "1"),
				resource.TestCheckResourceAttr(address, "instances.0.endpoint", "[2001:db8::1]:8081"),
				resource.TestCheckResourceAttr(address, "endpoints.0", "10.0.0.2:8080"),
				resource.TestCheckResourceAttr(address, "instances.0.weight", "50"),
				resource.TestCheckResourceAttr(address, "instances.0.priority", "1"),
				resource.TestCheckResourceAttr(address, "by_node.web-7.port", "0"),
				resource.TestCheckResourceAttr(address, "by_node.web-7.endpoint", ""),
				resource.TestCheckResourceAttr(address, "addresses.1", "10.0.0.7"),
			),
		},
		resource.TestStep{Config: config(`include_draining = true`), Check: resource.TestCheckResourceAttr(address, "total", "4")},
		resource.TestStep{Config: config(`tags = { dc = "east" }`), Check: resource.TestCheckResourceAttr(address, "instances.0.node", "web-7")},
		resource.TestStep{
			Config: config("wait = { min = 9 }\n timeouts = { read = \"1ms\" }"), ExpectError: saying("3 of 9 instances after"),
		},
		resource.TestStep{
			PreConfig: func() { agent.SetMembers() }, Config: config(""),
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr(address, "total", "0"),
				resource.TestCheckResourceAttr(address, "endpoints.#", "0"),
				resource.TestCheckResourceAttr(address, "by_node.%", "0"),
			),
		},
		resource.TestStep{
			PreConfig: func() {
				agent.SetConfidence(api.Confidence{Synced: true, Isolated: true, Evidence: "3 of 3 failed at once"})
			},
			Config:      config(""),
			ExpectError: saying("n1 reports: the agent appears isolated: 3 of 3 failed at once"),
		},
		resource.TestStep{Config: config(`guard = { refuse_isolated = false }`), Check: resource.TestCheckResourceAttr(address, "total", "0")},
		resource.TestStep{
			PreConfig:   func() { agent.BecomeOurs() },
			Config:      config("guard = {\n refuse_isolated = false\n max_view_age = \"1m\"\n}"),
			ExpectError: saying("with another member was 1m30s ago, but guard.max_view_age is 1m0s"),
		},
	)
}

func TestAccCoordinates(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(web(1), web(2), web(3))
	at := func(x float64) api.Coordinate { return api.Coordinate{Vec: []float64{x, 0}, Height: 0.001} }
	agent.SetCoordinates(map[string]api.Coordinate{"n1": at(0), "web-1": at(0.01), "web-2": at(0.004)})
	const address = "data.gossip_coordinates.c"
	config := func(arguments string) string {
		return provided(agent, "data \"gossip_coordinates\" \"c\" {\n"+arguments+"\n}\n")
	}
	apply(t,
		resource.TestStep{
			Config: config(""),
			Check: resource.ComposeAggregateTestCheckFunc(
				resource.TestCheckResourceAttr(address, "rtt_ms.web-1", "12"),
				resource.TestCheckResourceAttr(address, "rtt_ms.web-2", "6"),
				resource.TestCheckResourceAttr(address, "nearest.0", "web-2"),
				resource.TestCheckResourceAttr(address, "unknown.0", "web-3"),
			),
		},
		resource.TestStep{
			Config: config("from = \"web-1\"\n nodes = [\"web-2\"]"),
			Check:  resource.TestCheckResourceAttr(address, "rtt_ms.web-2", "8"),
		},
		resource.TestStep{Config: config(`from = "web-3"`), ExpectError: saying("no network coordinate of web-3")},
	)
}

// expect is compared as text, not as a regular expression.
func TestAccGateExpectsText(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		expect, answer string
		passes         bool
	}{
		{"v1.4.2+build.7", "v1.4.2+build.7\n", true},
		{"1.1.1", "1.111", false},
		{"(1)", "1", false},
	} {
		t.Run(tt.expect+" "+tt.answer, func(t *testing.T) {
			t.Parallel()
			agent := newFakeAgent(t, "n1", "")
			answering(agent, map[string]string{"n1": tt.answer})
			step := resource.TestStep{Config: provided(agent, event(fmt.Sprintf("gate = { query = \"release\", expect = %q, timeout = \"1ms\" }", tt.expect)))}
			if !tt.passes {
				step.ExpectError = saying("the gate failed")
			}
			apply(t, step)
		})
	}
}

func TestAccGateForHealthAndHandlers(t *testing.T) {
	t.Parallel()
	serf, agent := newFakeAgent(t, "s1", ""), newFakeAgent(t, "n1", "")
	members := []api.Member{web(1), web(2), web(3)}
	members[0].Tags["port"], members[2].Tags["port"], members[1].Tags["svc:web"] = "80", "80", "80,drain"
	for _, a := range []*fakeAgent{serf, agent} {
		a.SetMembers(members...)
		answering(a, map[string]string{"web-1": "ok", "web-2": "ok", "web-3": "ok"})
	}
	failed := []api.HandlerRun{{Command: "deploy", State: "failed", Error: "exit status 3"}}
	agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptFailed, Handlers: failed}, api.EventReceipt{Node: "web-1", Status: api.ReceiptOK},
		api.EventReceipt{Node: "web-2", Status: api.ReceiptOK}, api.EventReceipt{Node: "web-3", Status: api.ReceiptFailed, Handlers: failed})
	gate := func(to *fakeAgent, arguments string) string {
		return provided(to, event("gate = { filter_tags = { role = \"web\" }, timeout = \"1ms\", "+arguments+" }"))
	}
	apply(t,
		resource.TestStep{Config: gate(agent, `min_percent = 1`), ExpectError: saying("At least one attribute out of")},
		resource.TestStep{
			Config:      gate(agent, `query = "q", check_handlers = true`),
			ExpectError: saying("1 of 3 members did not handle the event (accepted: 0): - web-3: the handler failed (deploy: exit status 3)"),
		},
		resource.TestStep{
			Config:      gate(agent, `query = "q", service = "web"`),
			ExpectError: saying("2 of 3 members passed, 3 required - web-2: web does not serve, because it is draining"),
		},
		resource.TestStep{Config: gate(agent, `query = "q", service = "db"`), ExpectError: saying(`web-1: has no service "db"`)},
		resource.TestStep{Config: gate(agent, `service = "web", min_responses = 2`), ExpectError: saying("1 of 3 members passed, 2 required")},
		resource.TestStep{
			Config:      gate(agent, `service = "web", min_responses = 1, healthy_for = "1h"`),
			ExpectError: saying("web-1: web has not been healthy for 1h0m0s yet"),
		},
		resource.TestStep{Config: gate(serf, `service = "web"`), ExpectError: saying("Serf agents and older gossip agents do not support this")},
		resource.TestStep{
			Config: gate(serf, `query = "q", service = "web", check_handlers = true, min_responses = 2`),
			Check:  resource.ComposeAggregateTestCheckFunc(fired(serf, 1, ""), resource.TestCheckResourceAttr(deploy, "approved.#", "2")),
		},
	)
}
