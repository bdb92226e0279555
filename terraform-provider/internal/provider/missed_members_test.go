package provider

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// These applies succeed, and must name the members that they have missed.

func TestMissedByEvent(t *testing.T) {
	t.Parallel()
	const halfGate = `"gate": {"query": "q", "min_percent": 50}`
	const otherGate = `"gate": {"query": "q", "check_handlers": true, "filter_tags": {"role": ""}}`
	for name, tc := range map[string]struct{ arguments, status, want string }{
		"handled":             {`"wait": {}`, api.ReceiptOK, ""},
		"another role":        {`"wait": {}`, api.ReceiptNoHandler, ""},
		"replaced":            {`"wait": {}`, api.ReceiptSuperseded, "n2: a newer event"},
		"left":                {`"wait": {}`, api.ReceiptGone, "n2: left"},
		"accepted failure":    {`"wait": {"accept_failures": 1}`, api.ReceiptFailed, "n2: the handler failed"},
		"tolerated by a gate": {halfGate, api.ReceiptOK, "n2: responded differently"},
		"outside of the gate": {otherGate, api.ReceiptFailed, "n2: the handler failed"},
		"gate, no handler":    {`"gate": {"service": "web"}`, api.ReceiptNoHandler, "no handler for the event: n2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newFakeAgent(t, "n1", "")
			a.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", map[string]string{"role": "web", "svc:web": "80"}))
			a.BecomeOurs(
				api.EventReceipt{Node: "n1", Status: api.ReceiptOK},
				api.EventReceipt{Node: "n2", Status: tc.status, Handlers: []api.HandlerRun{{Output: "hunter"}}},
			)
			answering(a, map[string]string{"n1": "ok", "n2": "hunter"})

			c := newCore(t, "gossip_event", a.Addr())
			c.wantWarning(c.fromJSON(`{"name": "deploy", `+tc.arguments+`}`), tc.want)
			if strings.Contains(c.warnings.String(), "hunter") {
				t.Errorf("a warning has the output of a handler: %s", &c.warnings)
			}
		})
	}
}

func TestMissedByQuery(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	a.SetMembers(
		fakeMember("mute", "10.0.0.2", 7946, "alive", map[string]string{"role": "db"}),
		fakeMember("down", "10.0.0.3", 7946, "failed", map[string]string{"role": "web"}),
		fakeMember("gone", "10.0.0.4", 7946, "left", nil),
	)
	answering(a, map[string]string{"n1": "ok"})
	for filter, want := range map[string]string{
		`"filter_nodes": ["n1"]`:         "",
		`"filter_tags": {"role": ""}`:    "",
		`"filter_nodes": ["n1", "typo"]`: "typo: not a member",
		`"filter_nodes": ["n1", "gone"]`: "gone: left",
		`"filter_tags": {"role": "db"}`:  "mute: no response",
		`"filter_tags": {"role": "web"}`: "down: failed",
		`"filter_tags": {"role": "wbe"}`: "No alive member matches",
	} {
		c := newCore(t, "gossip_query", a.Addr())
		c.wantWarning(c.fromJSON(`{"name": "q", "min_responses": 0, `+filter+`}`), want)
	}
	if _, got := serve(t, a).invoke("gossip_query", map[string]tftypes.Value{"name": text("q")}); !strings.Contains(got, "down: failed") {
		t.Errorf("the action says %q", got)
	}
}

func TestMissedByForceLeave(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	listPeers(a, "failed")
	for name, want := range map[string]string{"web-1": "was listed as alive", "web-2": "", "typo": "no member"} {
		_, got := serve(t, a).invoke("gossip_force_leave", map[string]tftypes.Value{"name": text(name)})
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if n := a.Calls(api.CommandForceLeave); n != 3 {
		t.Errorf("got %d requests, want 3", n)
	}
}

func TestMissedFailedMember(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits until a member has failed")
	}
	agents := agenttest.Cluster(t, "web", 3, func(_ int, cfg *agent.Config) { cfg.EventHandlers = []string{"user=exit 0"} })
	agenttest.Stop(t, agents[2])
	agenttest.WaitMembers(t, agents[0], 1, "failed")

	event := newCore(t, "gossip_event", agents[0].RPCAddr())
	event.wantWarning(event.fromJSON(`{"name": "deploy", "on_destroy": {"name": "end"}}`), "web-3")
	event.wantWarning(nil, "web-3")

	for _, arguments := range []string{`{"key": "a", "value": "1"}`, `{"key": "b", "value": "1", "wait": {}}`} {
		entry := newCore(t, "gossip_entry", agents[0].RPCAddr())
		entry.wantWarning(entry.fromJSON(arguments), "web-3: is down")
	}
}

func TestMissedByEntry(t *testing.T) {
	t.Parallel()
	written := &api.Entry{Version: 1}
	slow := api.KVMember{Name: "n2", Status: api.KVSame, Handlers: []api.KVHandler{{State: "running"}}}
	for want, status := range map[string]api.KVStatusResponse{
		"":                    {Entry: written, Members: []api.KVMember{slow}},
		"n2: did not respond": {Entry: written, Members: []api.KVMember{{Name: "n2", Status: api.KVSilent}}},
		"n2: has another":     {Entry: written, Members: []api.KVMember{{Name: "n2", Status: api.KVOther}}},
		"is isolated":         {Entry: written, Isolated: "the agent is isolated"},
		"replaced the value":  {Entry: &api.Entry{Version: 2}},
	} {
		var diags diag.Diagnostics
		addEntryWarnings(&diags, "key", written.Version, status)
		if diags.HasError() || (len(diags) == 0) != (want == "") || !strings.Contains(fmt.Sprint(diags), want) {
			t.Errorf("got %v, want the warning %q", diags, want)
		}
	}
}

func TestMissedByTags(t *testing.T) {
	t.Parallel()
	c := newCore(t, "gossip_tags", newFakeAgent(t, "n1", "").Addr())
	c.wantWarning(c.fromJSON(`{"tags": {"role": "web", "port": "80a"}}`), `"port"="80a"`)
	c.wantWarning(c.fromJSON(`{"tags": {"role": "web", "port": "80"}}`), "")
}

func TestMissedByDeploy(t *testing.T) {
	t.Parallel()
	var hosts []api.DeployHost
	if err := json.Unmarshal([]byte(`[{"name": "n1", "install": {"drift": [{"text": "db was kept"}]}}]`), &hosts); err != nil {
		t.Fatal(err)
	}
	if got := remainingGaps(hosts, 1); len(got) != 1 || got[0] != "on n1, db was kept" {
		t.Errorf("got the warnings %q", got)
	}
}

func TestDeployWarnsIfRequestsStillFail(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		rollout       api.Rollout
		warns, revert bool
	}{
		"promoted":      {api.Rollout{State: api.RolloutPromoted, StableVersion: 1, FailedShare: 1}, true, true},
		"first release": {api.Rollout{State: api.RolloutPromoted, FailedShare: 1}, true, false},
		"no errors":     {api.Rollout{State: api.RolloutPromoted, StableVersion: 1}, false, false},
		"rolled back":   {api.Rollout{State: api.RolloutRolledBack, StableVersion: 1, FailedShare: 1}, false, false},
	} {
		got := strings.Join(deployWarnings(session.DeployResult{Rollout: &c.rollout}), "\n")
		if strings.Contains(got, "100.0%") != c.warns || strings.Contains(got, "revert") != c.revert {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
