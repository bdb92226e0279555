package provider

import (
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

func TestQuery(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(web(1), web(2))
	answering(agent, map[string]string{"web-1": "v1\n", "web-2": "\xff\x00"})
	c := newCore(t, "gossip_query", agent.Addr())
	const name = `"name": "version", `

	c.applyFails(name+`"min_responses": 3`, "2 of 3 members responded within 5s, but min_responses is 3; responded: web-1, web-2")
	c.applyFails(name+`"min_responses": 1, "filter_tags": {"role": "db"}`, "No alive member matches the filters, but min_responses is 1")

	c.applies(toCreate, name+`"payload": "app", "filter_tags": {"role": "web|api"}, "filter_nodes": ["web-2", "web-1"],
		"relay_factor": 2, "query_timeout": "1s"`)
	c.has(attributes{"responses.#": "1", "responses.web-1": "v1\n", "responses_base64.web-2": "/wA=", "responded.#": "2"})
	q := agent.Requests().Queries[1]
	if q.Name != "version" || string(q.Payload) != "app" || q.RelayFactor != 2 || q.Timeout != time.Second ||
		q.FilterTags["role"] != "^(?:web|api)$" || !slices.Equal(q.FilterNodes, []string{"web-1", "web-2"}) {
		t.Errorf("the query is %+v", q)
	}

	// Only a replacement sends the query again.
	const relaxed = name + `"triggers": {"release": "1"}, "min_responses": 1, "query_timeout": "2s"`
	c.applies(toReplace, name+`"triggers": {"release": "1"}`)
	c.applies(toUpdate, relaxed)
	if n := agent.Calls(api.CommandQuery); n != 3 {
		t.Errorf("got %d queries, want 3", n)
	}

	agent.Stop()
	c.plans(noChange, relaxed)
	c.destroys()
}

// Members may have run a query without responding, so the resource is saved as tainted.
func TestQueryWithoutResponsesIsSaved(t *testing.T) {
	t.Parallel()
	c := newCore(t, "gossip_query", newFakeAgent(t, "n1", "").Addr())
	const arguments = `"name": "install", "min_responses": 1`
	c.applyFails(arguments, "min_responses is 1")
	c.plans(toReplace, arguments)
}

// Another value sends the query again, and so does one that is known only after the apply.
func TestQueryIsSentAgain(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	answering(agent, map[string]string{"n1": "ok"})
	c := newCore(t, "gossip_query", agent.Addr())
	c.applies(toCreate, `"name": "q"`)
	c.plans(toReplace, `"name": "q", "relay_factor": 1`)

	nodes := tftypes.Set{ElementType: tftypes.String}
	for _, arguments := range []map[string]tftypes.Value{
		{"relay_factor": tftypes.NewValue(tftypes.Number, tftypes.UnknownValue)},
		{"filter_nodes": tftypes.NewValue(nodes, tftypes.UnknownValue)},
		{"filter_nodes": tftypes.NewValue(nodes, []tftypes.Value{tftypes.NewValue(tftypes.String, tftypes.UnknownValue)})},
	} {
		arguments["name"] = text("q")
		actions, errs := c.planAll(map[string]block{"this": {arguments: arguments}})
		if got := effectOf(actions); errs != "" || got != toReplace {
			t.Errorf("%v: the plan has %s and the errors %q", arguments, got, errs)
		}
	}
}
