package members

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

// kinds returns the kinds of entries in an agent's history of a member.
func kinds(resp api.WhyResponse, by string) string {
	var out []string
	for _, e := range resp.Entries {
		if e.By == by {
			out = append(out, e.Kind)
		}
	}
	return strings.Join(out, " ")
}

func TestWhy(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "w", 3, nil)
	c := nodetest.Dial(t, agents[0])
	for i := range 12 { // so that the history does not fit into a packet
		tags := map[string]string{"role": "db", "note": strings.Repeat(string(rune('a'+i)), 100)}
		if err := agents[2].Session().UpdateTags(t.Context(), tags, nil); err != nil {
			t.Fatal(err)
		}
	}
	nodetest.WaitFor(t, agents[0], "the new tag", func(m []api.Member) bool { return clustertest.Member(m, "w-3").Tags["role"] == "db" })
	nodetest.Stop(t, agents[2])
	for _, a := range agents[:2] {
		nodetest.WaitFor(t, a, "w-3 failed", func(m []api.Member) bool { return clustertest.Member(m, "w-3").Status == "failed" })
	}
	if err := c.ForceLeave(t.Context(), "w-3", false); err != nil {
		t.Fatal(err)
	}
	for _, a := range agents[:2] {
		nodetest.WaitFor(t, a, "w-3 left", func(m []api.Member) bool { return clustertest.Member(m, "w-3").Status == "left" })
	}
	var resp api.WhyResponse
	agenttest.Poll(t, "all of the story", func() bool {
		var err error
		if resp, err = c.Why(t.Context(), api.WhyRequest{Node: "w-3", All: true}); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(kinds(resp, "w-2"), "leave-intent")
	}, func() string { return kinds(resp, "w-2") })
	first, second := kinds(resp, "w-1"), kinds(resp, "w-2")
	for _, want := range []string{"join", "update", "failed", "force-leave", "leave-intent", "leave"} {
		if !strings.Contains(first, want) {
			t.Errorf("w-1 does not tell of %s: %s", want, first)
		}
	}
	if strings.Contains(second, "force-leave") || !strings.Contains(second, "failed") {
		t.Errorf("w-2 tells of %s", second)
	}
	if both := first + second; !strings.Contains(both, "declared-failed") {
		t.Errorf("no agent reports how it detected the failure: %s", both)
	}
	if !resp.Known || resp.Status != "left" || resp.Serf || len(resp.Observers) != 2 || resp.Observers[1].Error != "" {
		t.Errorf("got %+v", resp)
	}
	if skew := time.Duration(resp.Observers[1].Skew); skew.Abs() > time.Second {
		t.Errorf("one clock differs by %v from itself", skew)
	}
	resp, err := c.Why(t.Context(), api.WhyRequest{Node: "nobody", All: true})
	if err != nil || resp.Known || len(resp.Entries) > 0 {
		t.Errorf("nobody: got %+v, %v", resp, err)
	}
	// An agent also has a history of itself, with its own announcements.
	resp, err = c.Why(t.Context(), api.WhyRequest{Node: "w-1"})
	if err != nil || !strings.Contains(kinds(resp, "w-1"), "join") || len(resp.Observers) != 1 {
		t.Errorf("itself: got %+v, %v", resp, err)
	}
}

// A Serf agent has no history, but other members have one about it.
func TestWhyWithSerf(t *testing.T) {
	t.Parallel()
	a := withSerf(t, func(cfg *agent.Config) { cfg.EncryptKey = "" })
	resp, err := nodetest.Dial(t, a).Why(t.Context(), api.WhyRequest{Node: "stock", All: true})
	if err != nil || !resp.Serf || !strings.Contains(kinds(resp, "ours"), "join") {
		t.Fatalf("got %+v, %v", resp, err)
	}
	if len(resp.Observers) != 2 || !strings.Contains(resp.Observers[1].Error, "Serf") {
		t.Errorf("observers: %+v", resp.Observers)
	}
}
