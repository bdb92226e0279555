package provider

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

func TestCheckReceipts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		ok       bool
		statuses []string
		accepted int64
		want     string // in the error
	}{
		{true, []string{"ok", "no-handler", "superseded", "gone", "unknown"}, 0, ""},
		{false, []string{"ok", "failed"}, 1, ""},
		{false, []string{"ok", "failed"}, 0, "the handler failed"},
		{false, []string{"no-handler", "died"}, 0, "failed before it reported"},
		{false, []string{"ok", ""}, 0, "cannot be read"},
		{true, []string{"postponed"}, 0, `"postponed"`},
		{true, nil, 1, "no receipts"},
		{false, []string{"ok"}, 1, "names no member"},
	} {
		response := api.EventReceiptsResponse{OK: tc.ok}
		for _, status := range tc.statuses {
			response.Receipts = append(response.Receipts, api.EventReceipt{Node: "n", Status: status})
		}
		err := checkReceipts(response, tc.accepted)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}

func TestFireWarnings(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		status string
		down   []string
		want   string
	}{
		{api.ReceiptOK, nil, ""},
		{api.ReceiptUnknown, nil, ""},
		{api.ReceiptNoHandler, nil, "No live member has a handler"},
		{api.ReceiptOK, []string{"web-1", "web-2"}, "web-1, web-2"},
	} {
		var diags diag.Diagnostics
		addFireWarnings(&diags, "deploy", api.EventReceiptsResponse{Receipts: []api.EventReceipt{{Status: tc.status}}, Down: tc.down})
		if diags.HasError() || (len(diags) == 0) != (tc.want == "") || len(diags) > 0 && !strings.Contains(diags[0].Detail(), tc.want) {
			t.Errorf("%+v: got %v", tc, diags)
		}
	}
}

// Without wait, the event is fired once in each situation, and a slow handler causes no warning.
func TestEventWithoutWait(t *testing.T) {
	t.Parallel()
	answers := func(status string) func(*fakeAgent) {
		return func(a *fakeAgent) { a.BecomeOurs(api.EventReceipt{Node: "n2", Status: status}) }
	}
	for name, tc := range map[string]struct {
		prepare func(*fakeAgent)
		warning string
		plain   int // requests without receipts
	}{
		"Serf agent":  {func(*fakeAgent) {}, "", 1},
		"Serf member": {answers(api.ReceiptUnknown), "", 0},
		"silent":      {answers(api.ReceiptSilent), "n2: did not respond", 0},
		"missing":     {answers(api.ReceiptMissing), "n2: did not receive", 0},
		"replaced":    {answers(api.ReceiptSuperseded), "n2: a newer event", 0},
		"no handler":  {answers(api.ReceiptNoHandler), "No live member has a handler", 0},
		"Serf, down":  {func(a *fakeAgent) { listPeers(a, "failed") }, "or never: web-2", 1},
		"slow":        {answers(api.ReceiptRunning), "", 0},
		"failed":      {answers(api.ReceiptFailed), "n2: the handler failed", 0},
		"isolated":    {func(a *fakeAgent) { a.BecomeOurs(); a.Fail(api.CommandEventReceipts, "isolated") }, "isolated", 1},
		"restarted":   {func(a *fakeAgent) { a.BecomeOurs(); a.Drop(api.CommandEventReceipts, 2) }, "closed the connection", 0},
	} {
		a := newFakeAgent(t, "n1", "")
		tc.prepare(a)
		arguments := map[string]tftypes.Value{"name": text("deploy")}
		c := newCore(t, "gossip_event", a.Addr())
		errs := c.apply(map[string]block{"e": {arguments: arguments}})
		if errs != "" || a.Calls(api.CommandEvent) != tc.plain || a.Calls(api.CommandEventReceipts) > 1 {
			t.Errorf("%s: got %q after the events %v", name, errs, a.Requests().Events)
		}
		_, ofAction := serve(t, a).invoke("gossip_event", arguments)
		for _, got := range []string{c.warnings.String(), ofAction} {
			if (got == "") != (tc.warning == "") || !strings.Contains(got, tc.warning) {
				t.Errorf("%s: got the warning %q, want %q", name, got, tc.warning)
			}
		}
	}
}

// A member is only slow as long as all its handlers can still succeed.
func TestOnlySlow(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		status, handler string
		want            bool
	}{
		{api.ReceiptWaiting, "", true},
		{api.ReceiptRunning, "ok", true},
		{api.ReceiptRunning, api.HandlerFailed, false},
		{api.ReceiptWaiting, api.HandlerDropped, false},
		{api.ReceiptMissing, "", false},
	} {
		receipt := api.EventReceipt{Status: tc.status, Handlers: []api.HandlerRun{{State: tc.handler}}}
		if got := isOnlySlow(receipt); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
	}
}

// The agent is asked to collect receipts for the configured time, up to its limit.
func TestEventWaitTime(t *testing.T) {
	t.Parallel()
	for arguments, want := range map[string]time.Duration{
		``:                          5 * time.Second,
		`"wait": {}`:                30 * time.Second,
		`"wait": {"timeout": "1h"}`: 10 * time.Minute,
		`"gate": {"query": "q", "check_handlers": true}`:                            time.Minute,
		`"gate": {"query": "q", "check_handlers": true, "timeout": "1h"}`:           10 * time.Minute,
		`"gate": {"query": "q", "check_handlers": true}, "wait": {"timeout": "7s"}`: 7 * time.Second,
	} {
		agent, c := newEventCore(t)
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptOK})
		answering(agent, map[string]string{"n1": "ok"})
		c.applies(toCreate, deployWith(arguments))
		if got := agent.Requests().Waits; !slices.Equal(got, []time.Duration{want}) {
			t.Errorf("%s: the waits are %v, want %s", arguments, got, want)
		}
	}
}

// An error has the output of a failed handler, unless the payload is write-only. It omits handlers
// that have succeeded.
func TestEventErrorHasOutput(t *testing.T) {
	t.Parallel()
	for payload, shown := range map[string]bool{`"payload": "p"`: true, `"payload_wo": "p", "payload_wo_version": "1"`: false} {
		agent, c := newEventCore(t)
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptFailed, Handlers: []api.HandlerRun{
			{Command: "notify.sh", State: "ok"},
			{Command: "deploy.sh", State: api.HandlerFailed, Output: "hunter"},
		}})
		errs := c.applyPlan(c.plans(toCreate, deployWith(payload+`, "wait": {}`)))
		if !strings.Contains(errs, "deploy.sh") || strings.Contains(errs, "notify.sh") || strings.Contains(errs, "hunter") != shown {
			t.Errorf("%s: the errors are %q", payload, errs)
		}
	}
}

// After an error, the resource is saved and the event is in doubt only if the agent may have acted.
func TestEventAfterAnError(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		prepare        func(*fakeAgent)
		saved, inDoubt bool
	}{
		"agent down":    {prepare: (*fakeAgent).Stop},
		"refused":       {prepare: func(a *fakeAgent) { a.Fail(api.CommandEventReceipts, "isolated") }},
		"response lost": {prepare: func(a *fakeAgent) { a.Drop(api.CommandEventReceipts, 1) }, saved: true, inDoubt: true},
		"no receipts":   {prepare: func(*fakeAgent) {}, saved: true},
	} {
		agent, c := newEventCore(t)
		agent.BecomeOurs()
		tc.prepare(agent)
		errs := c.applyPlan(c.plans(toCreate, deployWith(`"wait": {}`)))
		if errs == "" || c.state["this"].tainted != tc.saved || strings.Contains(errs, "may have been fired") != tc.inDoubt {
			t.Errorf("%s: got the errors %q, and the state %v", name, errs, c.state)
		}
	}
}

// The action reports that it has fired the event only if it knows that, and names missed members.
func TestActionEventResult(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		status    string // of n2; "" stands for a Serf agent
		progress  []string
		complains bool
	}{
		{"", nil, true},
		{api.ReceiptOK, []string{"fired deploy at n1", "n2: ok"}, false},
		{api.ReceiptGone, []string{"fired deploy at n1", "n2: gone"}, true},
		{api.ReceiptFailed, []string{"fired deploy at n1", "n2: failed"}, true},
	} {
		agent := newFakeAgent(t, "n1", "")
		if tc.status != "" {
			agent.BecomeOurs(api.EventReceipt{Node: "n2", Status: tc.status})
		}
		progress, complaint := serve(t, agent).invoke("gossip_event", map[string]tftypes.Value{
			"name": text("deploy"), "wait_timeout": text("1s"),
		})
		if !slices.Equal(progress, tc.progress) || (complaint != "") != tc.complains {
			t.Errorf("%+v: got the progress %q, and %q", tc, progress, complaint)
		}
	}
}

// An event without wait only warns of missed members, but fails if it was not fired.
func TestEventWithoutWaitFails(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*fakeAgent){
		"no statistics":      func(a *fakeAgent) { a.Fail(api.CommandStats, "busy") },
		"no members of Serf": func(a *fakeAgent) { a.Fail(api.CommandMembers, "busy") },
		"refused with and without receipts": func(a *fakeAgent) {
			a.BecomeOurs()
			a.Fail(api.CommandEventReceipts, "isolated")
			a.Fail(api.CommandEvent, "busy")
		},
	} {
		agent, c := newEventCore(t)
		prepare(agent)
		if errs := c.applyPlan(c.plans(toCreate, deployWith(""))); !strings.Contains(errs, "busy") || len(c.state) > 0 {
			t.Errorf("%s: got the errors %q, and the state %v", name, errs, c.state)
		}
	}
}
