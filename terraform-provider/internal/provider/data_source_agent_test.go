package provider

import "testing"

func TestAgent(t *testing.T) {
	t.Parallel()
	s := serve(t, fleet(t))
	s.reads("gossip_agent", "", attributes{
		"name": "n1", "endpoint": "127.0.0.1:7946", "status": "alive", "encrypted": "false", "isolated": "false",
		"counts.alive": "3", "counts.leaving": "0", "counts.failed": "1", "counts.left": "1", "stats.#": "0",
	})
	s.reads("gossip_agent", `"include_stats": true`, attributes{"stats.agent.name": "n1"})
}
