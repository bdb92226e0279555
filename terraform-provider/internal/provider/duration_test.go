package provider

import (
	"strings"
	"testing"
)

// Two texts for the same duration are equal, in all arguments.
func TestDurationsWrittenOtherwise(t *testing.T) {
	t.Parallel()
	for kind, arguments := range map[string]string{
		"gossip_event": `"name": "deploy", "timeouts": {"create": "1m", "delete": "1m"},
			"gate": {"query": "q", "min_responses": 1, "timeout": "1m", "query_timeout": "1m", "interval": "1m"}`,
		"gossip_query":   `"name": "q", "query_timeout": "1m", "timeouts": {"create": "1m"}`,
		"gossip_barrier": `"min_alive": 1, "stable_for": "0s", "timeouts": {"create": "1m"}`,
		"gossip_join":    `"peers": ["10.0.0.2:7946"], "wait": {"min": 1, "poll": "1m"}, "timeouts": {"create": "1m"}`,
	} {
		agent := newFakeAgent(t, "n1", "")
		answering(agent, map[string]string{"n1": "ok"})
		c := newCore(t, kind, agent.Addr())
		c.applies(toCreate, arguments)
		c.plans(noChange, strings.ReplaceAll(arguments, "1m", "60s"))
		c.applies(toUpdate, strings.ReplaceAll(arguments, "1m", "61s"))
	}
}
