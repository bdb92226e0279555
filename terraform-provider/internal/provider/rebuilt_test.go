package provider

import "testing"

// The agent at the address has another node name. When the cluster reports the old node as gone,
// its resources are created again. Until then, an error explains what to do.
func TestRebuiltHost(t *testing.T) {
	t.Parallel()
	for kind, arguments := range map[string]string{"gossip_tags": `"tags": {"role": "web"}`, "gossip_join": onePeer} {
		for _, status := range []string{"forgotten", "left", "failed", "alive"} {
			t.Run(kind+"/"+status, func(t *testing.T) {
				t.Parallel()
				agent := newFakeAgent(t, "old", "")
				c := newCore(t, kind, agent.Addr())
				c.applies(toCreate, arguments)

				agent.Rebuild("new")
				if status != "forgotten" {
					agent.SetMembers(fakeMember("old", "10.0.0.9", 7946, status, nil))
				}
				if status == "alive" {
					c.planFails(arguments, "`terraform state rm`")
					agent.Rebuild("old")
					c.succeeds(c.fromJSON("{" + arguments + "}")["this"])
					return
				}

				c.applies(toCreate, arguments)
				c.has(attributes{"node": "new"})
				if kind == "gossip_tags" {
					succeeds(t, checkTags(agent, "role=web"))
				}
			})
		}
	}
}

// If an agent must leave when the resource is destroyed, this does not apply to another agent that
// now has its address.
func TestRebuiltHostDoesNotLeave(t *testing.T) {
	t.Parallel()
	agent, c := newJoinCore(t)
	c.applies(toCreate, onePeer+`, "on_destroy": "leave"`)
	agent.Rebuild("new")
	c.destroys()
	if agent.Requests().Left {
		t.Error("the new node had to leave")
	}
}
