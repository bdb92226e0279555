package provider

import (
	"slices"
	"strings"
	"testing"
	"time"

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
		{true, []string{"no-handler", "no-handler"}, 1, "no live member has a handler"},
		{true, []string{"no-handler", "gone"}, 0, ""},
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

// Without wait, the event is fired once in each situation. It fails unless the members have handled it,
// or their results cannot be known.
func TestEventWithoutWait(t *testing.T) {
	t.Parallel()
	answers := func(status string) func(*fakeAgent) {
		return func(a *fakeAgent) { a.BecomeOurs(api.EventReceipt{Node: "n2", Status: status}) }
	}
	unfounded := func(a *fakeAgent) {
		a.BecomeOurs()
		a.SetStat("view", "synced", "false")
		a.SetStat(api.StatsWaits, "founding", "it was invited")
	}
	for name, tc := range map[string]struct {
		prepare func(*fakeAgent)
		fails   bool
		says    string
		plain   int // requests without receipts
	}{
		"handled":     {prepare: answers(api.ReceiptOK)},
		"Serf agent":  {prepare: func(*fakeAgent) {}, plain: 1},
		"Serf member": {prepare: answers(api.ReceiptUnknown)},
		"Serf, down":  {prepare: func(a *fakeAgent) { listPeers(a, "failed") }, says: "or never: web-2", plain: 1},
		"replaced":    {prepare: answers(api.ReceiptSuperseded), says: "n2: a newer event"},
		"left":        {prepare: answers(api.ReceiptGone), says: "n2: left"},
		"died":        {prepare: answers(api.ReceiptDied), says: "n2: restarted or failed"},
		"a minority":  {prepare: func(a *fakeAgent) { isolate(a); listPeers(a, "failed") }, says: "may not have reached", plain: 1},
		"restarted":   {prepare: func(a *fakeAgent) { a.BecomeOurs(); a.Drop(api.CommandEventReceipts, 2) }, says: "closed the connection"},
		"not founded": {prepare: func(a *fakeAgent) { unfounded(a); listPeers(a, "alive") }, says: "may not have reached", plain: 1},

		"isolated":      {prepare: isolate, fails: true, says: "force-leave", plain: 1},
		"not joined":    {prepare: unfounded, fails: true, says: "reached no other member", plain: 1},
		"isolated Serf": {prepare: losePeers, fails: true, says: "web-2 (failed)", plain: 1},
		"isolated meanwhile": {prepare: func(a *fakeAgent) {
			answers(api.ReceiptDied)(a)
			a.SetStat("view", "isolated", "true")
			losePeers(a)
		}, fails: true, says: "reached no other member"},

		"silent":     {prepare: answers(api.ReceiptSilent), fails: true, says: "n2: did not respond"},
		"missing":    {prepare: answers(api.ReceiptMissing), fails: true, says: "n2: did not receive"},
		"skipped":    {prepare: answers(api.ReceiptSkipped), fails: true, says: "n2: skipped the event"},
		"no handler": {prepare: answers(api.ReceiptNoHandler), fails: true, says: `timeout = "0s"`},
		"too slow":   {prepare: answers(api.ReceiptRunning), fails: true, says: "n2: the handler was still running"},
		"failed":     {prepare: answers(api.ReceiptFailed), fails: true, says: "n2: the handler failed"},
	} {
		a := newFakeAgent(t, "n1", "")
		tc.prepare(a)
		arguments := map[string]tftypes.Value{"name": text("deploy")}
		c := newCore(t, "gossip_event", a.Addr())
		errs := c.apply(map[string]block{"e": {arguments: arguments}})
		if (errs != "") != tc.fails || c.state["e"].tainted != tc.fails {
			t.Errorf("%s: got the errors %q, and the state %v", name, errs, c.state)
		}
		if a.Calls(api.CommandEvent) != tc.plain || len(a.Requests().Events) > 1+tc.plain {
			t.Errorf("%s: got the events %v", name, a.Requests().Events)
		}
		_, ofAction := serve(t, a).invoke("gossip_event", arguments)
		for _, got := range []string{errs + c.warnings.String(), ofAction} {
			if (got == "") != (tc.says == "") || !strings.Contains(got, tc.says) {
				t.Errorf("%s: got %q, want %q", name, got, tc.says)
			}
		}
	}
}

// An agent that a handler stops can still answer, with the results that it has.
func TestAgentStopsDuringTheWait(t *testing.T) {
	t.Parallel()
	for other, fails := range map[string]bool{api.ReceiptOK: false, api.ReceiptSilent: false, api.ReceiptFailed: true} {
		response := api.EventReceiptsResponse{
			Took:     api.Duration(7 * time.Second),
			Receipts: []api.EventReceipt{{Node: "n1", Status: api.ReceiptRunning}, {Node: "n2", Status: other}},
		}
		if err := checkByDefault(response, 5*time.Minute); (err != nil) != fails {
			t.Errorf("%s: got %v", other, err)
		}
	}
}

// After renewals, the wait has taken longer than its limit, whether it has ended early or not.
func TestEndOfARenewedWait(t *testing.T) {
	t.Parallel()
	for _, stopped := range []bool{false, true} {
		response := api.EventReceiptsResponse{
			Took:     api.Duration(6 * time.Minute),
			Stopped:  stopped,
			Receipts: []api.EventReceipt{{Node: "n1", Status: api.ReceiptRunning}, {Node: "n2", Status: api.ReceiptOK}},
		}
		if err := checkByDefault(response, 5*time.Minute); (err == nil) != stopped {
			t.Errorf("the agent has stopped: %t, got %v", stopped, err)
		}
	}
}

// A mistyped name fails with each kind of wait, unless the configuration does not ask for handlers.
func TestEventWithoutHandler(t *testing.T) {
	t.Parallel()
	for arguments, fails := range map[string]bool{
		``:                               true,
		`"wait": {}`:                     true,
		`"wait": {"accept_failures": 9}`: true,
		`"gate": {"query": "q"}`:         true,
		`"gate": {"service": "web"}`:     true,
		`"wait": {"timeout": "0s"}`:      false,
		`"gate": {"query": "q"}, "wait": {"timeout": "0s"}`: false,
		`"gate": {"query": "q", "check_handlers": false}`:   false,
	} {
		agent, c := newEventCore(t)
		agent.SetTags(map[string]string{"svc:web": "80"})
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptNoHandler})
		answering(agent, map[string]string{"n1": "ok"})
		errs := c.applyPlan(c.plans(toCreate, deployWith(arguments)))
		if (errs != "") != fails || strings.Contains(errs, "no handler ran") != fails {
			t.Errorf("%s: the errors are %q", arguments, errs)
		}
		wantEvents(t, agent, "deploy:")
	}
}

// A query that any release answers must not hide that all handlers have failed.
func TestGateChecksHandlersByDefault(t *testing.T) {
	t.Parallel()
	for arguments, fails := range map[string]bool{
		`"gate": {"query": "q"}`:                                 true,
		`"gate": {"query": "q", "check_handlers": false}`:        false,
		`"gate": {"query": "q"}, "wait": {"accept_failures": 1}`: false,
	} {
		agent, c := newEventCore(t)
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptFailed})
		answering(agent, map[string]string{"n1": "ok"})
		if errs := c.applyPlan(c.plans(toCreate, deployWith(arguments))); (errs != "") != fails {
			t.Errorf("%s: the errors are %q", arguments, errs)
		}
	}
}

// A destroy must remain possible, whatever the handlers do.
func TestOnDestroyOnlyWarns(t *testing.T) {
	t.Parallel()
	for status, want := range map[string]string{
		api.ReceiptFailed: "n1: the handler failed", api.ReceiptNoHandler: "No handler ran", api.ReceiptRunning: "",
	} {
		agent, c := newEventCore(t)
		c.applies(toCreate, deployWith(`"on_destroy": {"name": "end"}`))
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: status})
		c.wantWarning(nil, want)
		if got := agent.Requests().Waits; !slices.Equal(got, []time.Duration{5 * time.Second}) {
			t.Errorf("%s: the waits are %v", status, got)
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
		``:                           5 * time.Minute,
		`"wait": {}`:                 30 * time.Second,
		`"wait": {"timeout": "3h"}`:  3 * time.Hour,
		`"wait": {"timeout": "25h"}`: 24 * time.Hour,
		`"gate": {"query": "q", "check_handlers": true}`:                            time.Minute,
		`"gate": {"query": "q", "check_handlers": true, "timeout": "1h"}`:           time.Hour,
		`"gate": {"query": "q", "check_handlers": true}, "wait": {"timeout": "7s"}`: 7 * time.Second,
	} {
		agent, c := newEventCore(t)
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptOK})
		answering(agent, map[string]string{"n1": "ok"})
		c.applies(toCreate, deployWith(arguments))
		if got := agent.Requests().Waits; !slices.Equal(got, []time.Duration{want}) {
			t.Errorf("%s: the waits are %v, want %s", arguments, got, want)
		}
		if renewed := agent.Requests().Renewed; renewed != (arguments == "") {
			t.Errorf("%s: the wait is renewed: %t", arguments, renewed)
		}
	}
}

// An error names the member, the failed handler and its exit code. It omits the output, which can
// quote a sensitive payload.
func TestEventErrorHasNoOutput(t *testing.T) {
	t.Parallel()
	for _, arguments := range []string{``, `"wait": {}`, `"gate": {"query": "q", "check_handlers": true}`} {
		agent, c := newEventCore(t)
		agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptFailed, Handlers: []api.HandlerRun{
			{Command: "notify.sh", State: "ok"},
			{Command: "deploy.sh", State: api.HandlerFailed, Error: "exit status 3", Output: "hunter"},
		}})
		errs := c.applyPlan(c.plans(toCreate, deployWith(fields(`"payload": "hunter"`, arguments))))
		wantError(t, errs, "n1: the handler failed (deploy.sh: exit status 3)")
		wantError(t, errs, "journalctl")
		if strings.Contains(errs+c.warnings.String(), "hunter") {
			t.Errorf("%s: got %q and %q", arguments, errs, &c.warnings)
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

// An event without wait fails if it was not fired.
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
