package provider

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// A barrier waits for its members once. Afterwards it needs no agent.
func TestBarrier(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "")
	agent.SetMembers(web(1))
	c := newCore(t, "gossip_barrier", agent.Addr())
	const two = `"tags": {"role": "web"}, "min_alive": 2`
	c.applyFails(two+`, "timeouts": {"create": "1ms"}`, "1 of 2 members after")

	agent.AfterCalls(api.CommandMembers, 2, func() { agent.SetMembers(web(1), web(2)) })
	c.applies(toCreate, two)
	c.has(attributes{"names.#": "2"})
	_, err := time.Parse(time.RFC3339, flatten(t, c.state["this"].value)["met_at"])
	succeeds(t, err)

	agent.Stop()
	c.plans(noChange, two)
	c.destroys()
}
