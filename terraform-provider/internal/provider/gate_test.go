package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func web(n int) api.Member {
	return fakeMember(fmt.Sprintf("web-%d", n), "10.0.0.1", 7946, "alive", map[string]string{"role": "web"})
}

// gateWith returns the event deploy with a gate for the members of [web].
func gateWith(arguments string) string {
	return deployWith(`"gate": {"filter_tags": {"role": "web"}, ` + arguments + `}`)
}

// A gate fails the apply if too few members respond as expected. Failed members do not count.
func TestGateWithQuery(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	failed := web(4)
	failed.Status = "failed"
	agent.SetMembers(web(1), web(2), web(3), failed)
	answering(agent, map[string]string{"web-1": "ok\n", "web-2": "still v1"})
	const once = `"query": "deployed", "payload": "v2", "timeout": "1ms"`

	c.applyFails(gateWith(once), `1 of 3 members responded as expected, 3 required
		- web-2: responded differently
		- web-3: no response`)
	if q := agent.Requests().Queries[0]; q.Name != "deployed" || string(q.Payload) != "v2" {
		t.Errorf("the query is %+v", q)
	}

	// The next apply fires the event again. Now a third is enough.
	c.applies(toReplace, gateWith(once+`, "min_percent": 33`))
	c.has(attributes{"approved.#": "1", "approved.0": "web-1", "receipts.#": "0", "lamport_time": absent})

	// A change of the gate alone fires nothing.
	c.applies(toUpdate, gateWith(once+`, "min_responses": 3`))
	wantEvents(t, agent, "deploy:", "deploy:")
}

func TestGateRepeatsTheQuery(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	agent.SetMembers(web(1), web(2))
	answering(agent, map[string]string{"web-1": "ok"})
	agent.AfterCalls(api.CommandQuery, 3, func() {
		answering(agent, map[string]string{"web-1": "v3 is up", "web-2": "v3 is up"})
	})

	c.applies(toCreate, gateWith(`"query": "deployed", "expect_regex": "v3 is .*", "interval": "20ms"`))
	c.has(attributes{"approved.#": "2"})
	wantEvents(t, agent, "deploy:")
	if n := agent.Calls(api.CommandQuery); n != 3 {
		t.Errorf("got %d queries, want 3", n)
	}
}

// A query that fails is no response. A later query can still pass the gate.
func TestGateWhileQueriesFail(t *testing.T) {
	t.Parallel()
	agent, c := newGateCore(t, web(1))
	agent.Drop(api.CommandQuery, 1)
	c.applyFails(gateWith(`"query": "q", "timeout": "1ms"`), "the gate failed")

	agent.Drop(api.CommandQuery, 1)
	c.applies(toReplace, gateWith(`"query": "q", "interval": "20ms"`))
	c.has(attributes{"approved.0": "web-1"})
}

// expect is compared as text, not as a regular expression.
func TestGateExpectsText(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		expect, answer string
		passes         bool
	}{
		{"v1.4.2+build.7", "v1.4.2+build.7\n", true},
		{"1.1.1", "1.111", false},
		{"(1)", "1", false},
	} {
		agent, c := newEventCore(t)
		answering(agent, map[string]string{"n1": tc.answer})
		arguments := deployWith(fmt.Sprintf(`"gate": {"query": "release", "expect": %q, "timeout": "1ms"}`, tc.expect))
		if tc.passes {
			c.applies(toCreate, arguments)
		} else {
			c.applyFails(arguments, "the gate failed")
		}
	}
}

// web-1 is healthy, web-2 is draining, and the handler of web-3 fails. All respond to the query.
func TestGateForHealthAndHandlers(t *testing.T) {
	t.Parallel()
	serf, ofSerf := newEventCore(t)
	agent, c := newEventCore(t)
	members := []api.Member{web(1), web(2), web(3)}
	members[0].Tags["port"], members[1].Tags["svc:web"], members[2].Tags["port"] = "80", "80,drain", "80"
	for _, a := range []*fakeAgent{serf, agent} {
		a.SetMembers(members...)
		answering(a, map[string]string{"web-1": "ok", "web-2": "ok", "web-3": "ok"})
	}
	failed := []api.HandlerRun{{Command: "deploy", State: "failed", Error: "exit status 3"}}
	agent.BecomeOurs(
		api.EventReceipt{Node: "n1", Status: api.ReceiptFailed, Handlers: failed},
		api.EventReceipt{Node: "web-1", Status: api.ReceiptOK},
		api.EventReceipt{Node: "web-2", Status: api.ReceiptOK},
		api.EventReceipt{Node: "web-3", Status: api.ReceiptFailed, Handlers: failed},
	)
	once := func(arguments string) string { return gateWith(`"timeout": "1ms", ` + arguments) }

	c.planFails(once(`"min_percent": 1`), "At least one attribute out of")
	for _, tc := range []struct{ arguments, want string }{
		{
			`"query": "q", "check_handlers": true`,
			"1 of 3 members did not handle the event (accepted: 0): - web-3: the handler failed (deploy: exit status 3)",
		},
		{`"query": "q", "service": "web", "check_handlers": false`, "2 of 3 members passed, 3 required - web-2: web does not serve, because it is draining"},
		{`"query": "q", "service": "db", "check_handlers": false`, `web-1: has no service "db"`},
		{`"service": "web", "min_responses": 2`, "1 of 3 members passed, 2 required"},
		{`"service": "web", "min_responses": 1, "healthy_for": "1h"`, "web-1: web has not been healthy for 1h0m0s yet"},
	} {
		c.applyFails(once(tc.arguments), tc.want)
	}

	// A Serf agent has no receipts, so the gate needs a query.
	ofSerf.applyFails(once(`"service": "web"`), unsupported)
	ofSerf.applies(toCreate, once(`"query": "q", "service": "web", "check_handlers": true, "min_responses": 2`))
	ofSerf.has(attributes{"approved.#": "2"})
	wantEvents(t, serf, "deploy:")
}

// newGateCore returns a gossip agent with these members, and a core for its events. All members
// handle events, and respond to queries with ok.
func newGateCore(t *testing.T, members ...api.Member) (*fakeAgent, *core) {
	agent, c := newEventCore(t)
	agent.SetMembers(members...)
	var receipts []api.EventReceipt
	answers := map[string]string{}
	for _, m := range members {
		receipts = append(receipts, api.EventReceipt{Node: m.Name, Status: api.ReceiptOK})
		answers[m.Name] = "ok"
	}
	agent.BecomeOurs(receipts...)
	answering(agent, answers)
	return agent, c
}

// taggedMember returns a member with tags such as "a=1 b=2".
func taggedMember(name, status, tags string) api.Member {
	return fakeMember(name, "10.0.0.1", 7946, status, tagMap(tags))
}

// Without a query, only a receipt shows that a member has the event. With one, its response does.
func TestGateAndReceipts(t *testing.T) {
	t.Parallel()
	const byQuery, byService = `"query": "q", "check_handlers": true`, `"service": "web"`
	for _, tc := range []struct {
		gate, status string
		passes       bool
	}{
		{byQuery, api.ReceiptFailed, false},
		{byQuery, api.ReceiptSilent, true},
		{byQuery, api.ReceiptDied, true},
		{`"query": "q"`, api.ReceiptFailed, false},
		{`"query": "q"`, api.ReceiptDied, true},
		{`"query": "q", "check_handlers": false`, api.ReceiptFailed, true},
		{byService, api.ReceiptOK, true},
		{byService, api.ReceiptSilent, false},
		{byService, api.ReceiptDied, false},
	} {
		agent, c := newGateCore(t, taggedMember("web-1", "alive", "role=web port=80"))
		agent.BecomeOurs(api.EventReceipt{Node: "web-1", Status: tc.status})
		errs := c.applyPlan(c.plans(toCreate, gateWith(tc.gate+`, "timeout": "1ms"`)))
		if (errs == "") != tc.passes {
			t.Errorf("%+v: the errors are %q", tc, errs)
		}
		if queried := agent.Calls(api.CommandQuery) > 0; queried != (tc.passes && tc.gate != byService) {
			t.Errorf("%+v: only a gate that has a query and can pass must send it", tc)
		}
	}
}

// A member that has failed while it handled the event is still required.
func TestGateRequiresAMemberThatDied(t *testing.T) {
	t.Parallel()
	agent, c := newGateCore(t, web(1), web(2))
	agent.BecomeOurs(api.EventReceipt{Node: "web-1", Status: api.ReceiptOK}, api.EventReceipt{Node: "web-2", Status: api.ReceiptDied})
	agent.AfterCalls(api.CommandEventReceipts, 1, func() { agent.SetMembers(web(1)) })
	c.applyFails(gateWith(`"query": "q", "check_handlers": true, "timeout": "1ms"`), "web-2")
}

// If the event restarts the agent, the query shows its result. A refusal of the event is an error.
func TestGateWithoutReceipts(t *testing.T) {
	t.Parallel()
	agent, c := newGateCore(t, web(1))
	arguments := gateWith(`"query": "q", "check_handlers": true`)
	agent.Drop(api.CommandEventReceipts, 1)
	c.applies(toCreate, arguments)
	wantEvents(t, agent, "deploy:")
	c.destroys()

	agent.Fail(api.CommandEventReceipts, "isolated")
	c.applyFails(arguments, "isolated")
}

// The members would pass with the former release, so an event that was not sent must be an error.
func TestGateWithEventThatWasNotSent(t *testing.T) {
	t.Parallel()
	agent, c := newGateCore(t, web(1))
	// The first request is for the members of the gate, and the second precedes the event.
	agent.AfterCalls(api.CommandStats, 2, func() { agent.Drop(api.CommandStats, 1) })
	c.applyFails(gateWith(`"query": "q", "check_handlers": true`), "could not be fired")
	wantEvents(t, agent)
}

// If no handler has failed, the gate also waits for members that join after the event.
func TestGateWaitsForFurtherMembers(t *testing.T) {
	t.Parallel()
	agent, c := newGateCore(t, web(1), web(2))
	agent.SetMembers(web(1))
	agent.AfterCalls(api.CommandQuery, 1, func() { agent.SetMembers(web(1), web(2)) })
	c.applies(toCreate, gateWith(`"query": "q", "check_handlers": true, "min_responses": 2, "interval": "20ms"`))
	c.has(attributes{"approved.#": "2"})
}

// A gate with a service fires nothing unless it can record the health before the event.
func TestGateFailsBeforeTheEvent(t *testing.T) {
	t.Parallel()
	agent, c := newGateCore(t, taggedMember("web-1", "alive", "role=web port=80"))
	for _, earlier := range []string{`rubbish`, `{}`} {
		c.applyFails(gateWith(fmt.Sprintf(`"service": "web", "earlier": [%q]`, earlier)), "was not fired")
	}

	agent.SetConfidence(api.Confidence{Synced: true, Isolated: true, Evidence: "3 of 3 failed at once"})
	c.applyFails(gateWith(`"service": "web"`), "was not fired")

	// The gate cannot select the members whose handlers it checks.
	agent.Fail(api.CommandMembers, "busy")
	c.applyFails(gateWith(`"query": "q", "check_handlers": true`), "busy")
	wantEvents(t, agent)
	c.plans(toCreate, deployWith(""))
}

// A wave is fired only while the members of the earlier ones are healthy, or have left.
func TestGateChecksEarlierWaves(t *testing.T) {
	t.Parallel()
	canary, rest := taggedMember("web-1", "alive", "wave=canary svc:web=80"), taggedMember("web-2", "alive", "wave=rest svc:web=80")
	wave := func(name, more string) string {
		return deployWith(fmt.Sprintf(`"payload": %q,
			"gate": {"service": "web", "timeout": "1ms", "filter_tags": {"wave": %[1]q}%s}`, name, more))
	}
	for status, fires := range map[string]bool{"alive": true, "left": true, "failed": false} {
		agent, first := newGateCore(t, canary, rest)
		first.applies(toCreate, wave("canary", ""))
		next := wave("rest", fmt.Sprintf(`, "earlier": [%q]`, flatten(t, first.state["this"].value)["baseline"]))

		agent.SetMembers(taggedMember("web-1", status, "wave=canary svc:web=80"), rest)
		second := newCore(t, "gossip_event", agent.Addr())
		if fires {
			second.applies(toCreate, next)
			wantEvents(t, agent, "deploy:canary", "deploy:rest")
		} else {
			second.applyFails(next, "An earlier wave is no longer healthy")
			wantEvents(t, agent, "deploy:canary")
		}
	}
}

// A wave names a further member that may miss the release, or may install it unchecked.
func TestGateWarnsOfOtherMembers(t *testing.T) {
	t.Parallel()
	const wave = `"gate": {"service": "web", "filter_tags": {"wave": "canary", "env": "a"}, "covered_tags": {"wave": "canary|rest"}}`
	for name, tc := range map[string]struct {
		status, tags, receipt string
		named                 bool
	}{
		"in a later wave":              {"alive", "wave=rest env=a svc:web=80", api.ReceiptOK, false},
		"in no wave, without service":  {"alive", "wave=typo env=a", api.ReceiptOK, false},
		"in no wave, elsewhere":        {"alive", "wave=typo env=b svc:web=80", api.ReceiptOK, false},
		"elsewhere, with a handler":    {"alive", "wave=canary env=b svc:web=80", api.ReceiptOK, true},
		"elsewhere, silent":            {"alive", "wave=canary env=b svc:web=80", api.ReceiptSilent, true},
		"elsewhere, without a handler": {"alive", "wave=canary env=b svc:web=80", api.ReceiptNoHandler, false},
		"left":                         {"left", "wave=canary env=a svc:web=80", api.ReceiptNoHandler, true},
		"left, services unknown":       {"left", "wave=canary env=a", api.ReceiptNoHandler, true},
		"left, with another service":   {"left", "wave=canary env=a svc:db=80", api.ReceiptNoHandler, false},
		"left, elsewhere":              {"left", "wave=canary env=b svc:web=80", api.ReceiptNoHandler, false},
	} {
		agent, c := newGateCore(t, taggedMember("web-1", "alive", "wave=canary env=a svc:web=80"), taggedMember("web-2", tc.status, tc.tags))
		agent.BecomeOurs(api.EventReceipt{Node: "web-1", Status: api.ReceiptOK}, api.EventReceipt{Node: "web-2", Status: tc.receipt})
		errs := c.applyPlan(c.plans(toCreate, deployWith(wave)))
		if got := c.warnings.String(); errs != "" || strings.Contains(got, "web-2") != tc.named {
			t.Errorf("%s: got the errors %q, and the warnings %q", name, errs, got)
		}
	}
}

// Without a service, a wave concerns all members with its tags. It warns only if one is missed.
func TestGateWithoutServiceWarnsOfOtherMembers(t *testing.T) {
	t.Parallel()
	const wave = `{"name": "deploy", "wait": {}, "gate": {
		"query": "q", "check_handlers": true,
		"filter_tags": {"role": "web", "wave": "canary"}, "covered_tags": {"wave": "canary|rest"}}}`
	for _, tc := range []struct{ status, tags, warning string }{
		{"alive", "role=web wave=rest", ""},
		{"left", "role=web wave=canary svc:db=80", "web-2"},
	} {
		_, c := newGateCore(t, taggedMember("web-1", "alive", "role=web wave=canary"), taggedMember("web-2", tc.status, tc.tags))
		c.wantWarning(c.fromJSON(wave), tc.warning)
	}
}
