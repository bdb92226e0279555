package provider

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
)

const onePeer = `"peers": ["10.0.0.2:7946"]`

// newJoinCore returns an agent, and a core that joins it.
func newJoinCore(t *testing.T) (*fakeAgent, *core) {
	agent := newFakeAgent(t, "n1", "")
	return agent, newCore(t, "gossip_join", agent.Addr())
}

// wantJoins expects the number of join requests so far. Each has one peer.
func wantJoins(t *testing.T, agent *fakeAgent, want int) {
	t.Helper()
	if joins := agent.Requests().Joins; len(joins) != want {
		t.Fatalf("the joins are %+v, want %d", joins, want)
	}
}

// The agent joins each peer apart from itself. By default, it stays a member after a destruction.
func TestJoin(t *testing.T) {
	t.Parallel()
	agent, c := newJoinCore(t)
	c.applies(toCreate, `"peers": ["10.0.0.2:7946", "10.0.0.3", "127.0.0.1:7946"],
		"wait": {"min": 3, "stable_for": "20ms", "poll": "10ms"}`)
	c.has(attributes{
		"node": "n1", "contacted": "2", "joined": "true", "min_contacted": "1", "replay_events": "false", "on_destroy": "none",
	})
	wantJoins(t, agent, 2)

	c.destroys()
	if requests := agent.Requests(); requests.Left || requests.Joins[0].Replay {
		t.Errorf("the requests are %+v, want neither a leave nor a replay", requests)
	}
}

func TestJoinDeadPeers(t *testing.T) {
	t.Parallel()
	agent, c := newJoinCore(t)
	agent.Kill("10.0.0.2:7946", "10.0.0.4:7946")
	const oneAlive = `"peers": ["10.0.0.2:7946", "10.0.0.3:7946"]`
	c.applyFails(`"peers": ["10.0.0.2:7946", "10.0.0.4:7946"], "min_contacted": 1`, "- 10.0.0.4:7946: Failed to join 10.0.0.4:7946: connection refused")
	c.applyFails(oneAlive+`, "min_contacted": 2`, "The agent reached 1 of 2 peers, but min_contacted is 2")
	c.applyFails(`"peers": ["127.0.0.1:7946"]`, "127.0.0.1:7946: is the agent itself")

	c.applies(toCreate, oneAlive+`, "min_contacted": 1`)
	c.has(attributes{"contacted": "1"})
}

// wait has its own timeout, which is much shorter than that of the operation.
func TestJoinWaitNotMet(t *testing.T) {
	t.Parallel()
	_, c := newJoinCore(t)
	c.applyFails(onePeer+`, "wait": {"min": 3, "poll": "10ms", "timeout": "100ms"}, "timeouts": {"create": "1h"}`, "2 of 3 members after")
}

// After a restart, the agent is alone. The next apply joins it again, and keeps the resource.
func TestJoinRepairsDrift(t *testing.T) {
	t.Parallel()
	agent, c := newJoinCore(t)
	c.applies(toCreate, onePeer)
	agent.Stop()
	agent.Restart(t)
	c.applies(toUpdate, onePeer)
	c.has(attributes{"joined": "true"})
	wantJoins(t, agent, 2)
}

// New triggers or peers cause a join, and on_destroy does not.
func TestJoinUpdatesInPlace(t *testing.T) {
	t.Parallel()
	agent, c := newJoinCore(t)
	c.applies(toCreate, onePeer)
	c.applies(toUpdate, onePeer+`, "triggers": {"boot": "2"}`)
	wantJoins(t, agent, 2)

	const twoPeers = `"peers": ["10.0.0.2:7946", "10.0.0.3:7946"]`
	c.applies(toUpdate, twoPeers)
	c.has(attributes{"contacted": "2"})
	c.applies(toUpdate, twoPeers+`, "on_destroy": "leave"`)
	wantJoins(t, agent, 4)

	c.destroys()
	if !agent.Requests().Left {
		t.Error("the agent has not left, although on_destroy is leave")
	}
}

func TestJoinReplaysEvents(t *testing.T) {
	t.Parallel()
	agent, c := newJoinCore(t)
	c.applies(toCreate, onePeer+`, "replay_events": true`)
	if joins := agent.Requests().Joins; len(joins) != 1 || !joins[0].Replay {
		t.Errorf("the joins are %+v, want one with replay", joins)
	}
}

// An address that leads to another cluster would otherwise give "No changes" for ever.
func TestRefreshOfAJoinInAnotherCluster(t *testing.T) {
	t.Parallel()
	_, c := newJoinCore(t)
	c.applies(toCreate, onePeer)
	c.settings = `"expected_cluster": "prod"`
	c.planFails(onePeer, "expected_cluster")
}

func TestJoinWithoutToken(t *testing.T) {
	t.Parallel()
	agent := newFakeAgent(t, "n1", "secret")
	newCore(t, "gossip_join", agent.Addr()).applyFails(onePeer, adviceToken)
	if n := agent.Calls(api.CommandJoin); n != 0 {
		t.Errorf("got %d joins without a token", n)
	}
}

func TestJoinRefusesArguments(t *testing.T) {
	t.Parallel()
	_, c := newJoinCore(t)
	for arguments, want := range map[string]string{
		`"peers": []`:                      "at least 1",
		`"peers": ["tcp://10.0.0.2:7946"]`: "write host or host:port",
		`"peers": ["10.0.0.2:gossip"]`:     "is not a number from 1 to 65535",
		onePeer + `, "min_contacted": 0`:   "at least 1",
		onePeer + `, "on_destroy": "stay"`: "value must be one of",
	} {
		c.planFails(arguments, want)
	}
}
