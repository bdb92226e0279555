package provider

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent/api"
)

// newEventCore returns a Serf agent, and a core for its events.
func newEventCore(t *testing.T) (*fakeAgent, *core) {
	agent := newFakeAgent(t, "n1", "")
	return agent, newCore(t, "gossip_event", agent.Addr())
}

// deployWith returns the event deploy with further arguments.
func deployWith(arguments string) string { return fields(`"name": "deploy"`, arguments) }

// wantEvents expects all events so far, each as NAME:PAYLOAD.
func wantEvents(t *testing.T, agent *fakeAgent, want ...string) {
	t.Helper()
	var got []string
	for _, e := range agent.Requests().Events {
		got = append(got, e.Name+":"+string(e.Payload))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the events are %q, want %q", got, want)
	}
}

// checkFired checks the number of events, and the last one.
func checkFired(agent *fakeAgent, times int, payload string) error {
	events := agent.Requests().Events
	if len(events) != times {
		return fmt.Errorf("%d events were fired, want %d: %+v", len(events), times, events)
	}
	if last := events[len(events)-1]; last.Name != "deploy" || string(last.Payload) != payload {
		return fmt.Errorf("the last event is %s with payload %q, want deploy with %q", last.Name, last.Payload, payload)
	}
	return nil
}

// Neither a second apply, nor a change without effect on the event, nor a destruction fires it.
func TestEventFiresOnce(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applies(toCreate, deployWith(`"payload": "v1"`))
	c.has(attributes{"fired_by": "n1", "coalesce": "false", "lamport_time": absent, "baseline": absent, "approved.#": "0"})
	_, err := time.Parse(time.RFC3339, flatten(t, c.state["this"].value)["fired_at"])
	succeeds(t, err)

	c.applies(toUpdate, deployWith(`"payload": "v1", "timeouts": {"create": "5s"}`))
	c.applies(toUpdate, deployWith(`"payload": "v1", "wait": {}`))
	c.destroys()
	wantEvents(t, agent, "deploy:v1")
}

// A change of each single argument of the event fires it again.
func TestEventFiresAgain(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ before, after, first, second string }{
		{`"triggers": {"release": "1"}`, `"triggers": {"release": "2"}`, "", ""},
		{`"triggers": {"release": "1"}`, ``, "", ""},
		{``, `"payload": "two"`, "", "two"},
		{`"payload": "one"`, `"payload": "two"`, "one", "two"},
		{``, `"payload_base64": "AP8="`, "", "\x00\xff"},
		{``, `"coalesce": true`, "", ""},
	} {
		agent, c := newEventCore(t)
		c.applies(toCreate, deployWith(tc.before))
		c.applies(toReplace, deployWith(tc.after))
		wantEvents(t, agent, "deploy:"+tc.first, "deploy:"+tc.second)
		if events := agent.Requests().Events; events[0].Coalesce || events[1].Coalesce != strings.Contains(tc.after, "coalesce") {
			t.Errorf("%s: the events are %+v", tc.after, events)
		}
	}

	agent, c := newEventCore(t)
	c.applies(toCreate, `"name": "deploy"`)
	c.applies(toReplace, `"name": "restart"`)
	wantEvents(t, agent, "deploy:", "restart:")
}

// The event is fired again only if a value changes, not if it is written in another way.
func TestEventTriggersThatMeanTheSame(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applies(toCreate, deployWith(`"triggers": {}`))
	c.applies(noChange, deployWith(`"triggers": {"a": null, "b": null}`))
	c.applies(toUpdate, deployWith(``))
	c.applies(toUpdate, deployWith(`"triggers": {"a": null}`))
	c.applies(toUpdate, deployWith(`"payload": ""`))
	wantEvents(t, agent, "deploy:")

	c.applies(toReplace, deployWith(`"triggers": {"a": "1", "b": null}`))
	c.applies(noChange, deployWith(`"triggers": {"a": "1"}`))
}

// Only the version of a write-only payload fires the event again.
func TestEventWriteOnlyPayload(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applies(toCreate, deployWith(`"payload_wo": "sesame-1", "payload_wo_version": "1"`))
	c.hides("sesame")
	c.applies(noChange, deployWith(`"payload_wo": "sesame-2", "payload_wo_version": "1"`))
	c.applies(toReplace, deployWith(`"payload_wo": "sesame-2", "payload_wo_version": "two"`))
	wantEvents(t, agent, "deploy:sesame-1", "deploy:sesame-2")
}

// One apply fires an event at most once. The resource is saved only if members may have got it.
func TestEventFailure(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.settings = `"retry": {"max": 5}`
	arguments := deployWith(`"payload": "v1"`)

	agent.Fail(api.CommandEvent, "user event exceeds configured limit")
	c.applyFails(arguments, "user event exceeds configured limit")
	c.plans(toCreate, arguments)

	// The response is lost.
	agent.Fail(api.CommandEvent, "")
	agent.Drop(api.CommandEvent, 1)
	c.applyFails(arguments, "The event may have been fired")
	wantEvents(t, agent, "deploy:v1")

	c.applies(toReplace, arguments)
	wantEvents(t, agent, "deploy:v1", "deploy:v1")
}

// A failed connection attempt can be repeated, because nothing was sent yet.
func TestEventRetriesBeforeSending(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.settings = `"retry": {"max": 2, "min_wait": "1ms"}`
	agent.Drop(api.CommandHandshake, 1)
	agent.Drop(api.CommandStats, 1)
	c.applies(toCreate, deployWith(""))
	wantEvents(t, agent, "deploy:")
}

func TestEventRefusesArguments(t *testing.T) {
	t.Parallel()
	_, c := newEventCore(t)
	for arguments, want := range map[string]string{
		`"name": ""`:    "the name is empty",
		`"name": "a=b"`: "no handler user:NAME can subscribe",

		deployWith(`"payload": "a", "payload_base64": "YQ=="`): "cannot be configured together",
		deployWith(`"payload_base64": "?"`):                    "base64encode",
		deployWith(`"payload_wo": "a"`):                        "must be specified when",
		deployWith(`"payload_wo_version": "1"`):                "must be specified when",
	} {
		c.planFails(arguments, want)
	}
}

// A plan rejects an event whose message exceeds the limit of the provider block.
func TestEventSizeLimit(t *testing.T) {
	t.Parallel()
	_, c := newEventCore(t)
	largest := strings.Repeat("x", 478-len("deploy"))
	c.plans(toCreate, deployWith(`"payload": "`+largest+`"`))

	large := largest + "x"
	for _, payload := range []string{
		`"payload": "` + large + `"`,
		`"payload_base64": "` + base64.StdEncoding.EncodeToString([]byte(large)) + `"`,
		`"payload_wo": "` + large + `", "payload_wo_version": "1"`,
	} {
		c.planFails(deployWith(payload), "has 513 bytes, but agents accept at most 512")
	}

	c.settings = `"event_size_limit": 1024`
	c.applies(toCreate, deployWith(`"payload": "`+large+`"`))
	c.has(attributes{"payload": large})

	// An event that was fired is no reason to fail later plans.
	c.settings = ""
	c.plans(noChange, deployWith(`"payload": "`+large+`"`))
	c.planFails(deployWith(`"payload": "`+large+`x"`), "has 514 bytes")
}

func TestEventNeedsNoAgentOnceFired(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applies(toCreate, deployWith(""))
	agent.Stop()
	c.plans(noChange, deployWith(""))
	c.destroys()
}

func TestEventRefusesImport(t *testing.T) {
	t.Parallel()
	_, c := newEventCore(t)
	_, errs := c.tryImport("deploy")
	wantError(t, errs, "A gossip_event cannot be imported")
}

func TestEventOnDestroy(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applies(toCreate, deployWith(`"on_destroy": {"name": "undeploy", "payload": "v1"}`))
	wantEvents(t, agent, "deploy:")
	c.destroys()
	wantEvents(t, agent, "deploy:", "undeploy:v1")
}

// With wait, a failed handler fails the apply, unless it is accepted. A Serf agent fires nothing.
func TestEventReceipts(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applyFails(deployWith(`"wait": {}`), unsupported)
	wantEvents(t, agent)

	failed := []api.HandlerRun{{Command: "deploy.sh", State: "failed", Exit: 3, Error: "exit status 3"}}
	agent.BecomeOurs(
		api.EventReceipt{Node: "n1", Status: api.ReceiptOK},
		api.EventReceipt{Node: "n2", Status: api.ReceiptFailed, Handlers: failed},
		api.EventReceipt{Node: "s1", Status: api.ReceiptUnknown},
	)
	c.applyFails(deployWith(`"wait": {}`), "- n2: the handler failed (deploy.sh: exit status 3)")
	c.applies(toReplace, deployWith(`"wait": {"accept_failures": 1}`))
	c.has(attributes{"receipts.n2": "failed", "receipts.s1": "unknown", "lamport_time": "2"})
	wantEvents(t, agent, "deploy:", "deploy:")
}

const unsupported = "Serf agents do not support this"

// A replacement fires on_destroy before the new event, but not for an event that has failed.
func TestOnDestroyOfAReplacedEvent(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	version := func(v string) string {
		return deployWith(fmt.Sprintf(`"payload": %q, "wait": {}, "on_destroy": {"name": "end", "payload": %[1]q}`, v))
	}
	agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptFailed})
	c.applyFails(version("bad"), "did not handle")

	agent.BecomeOurs(api.EventReceipt{Node: "n1", Status: api.ReceiptOK})
	c.applies(toReplace, version("v1"))
	c.applies(toReplace, version("v2"))
	wantEvents(t, agent, "deploy:bad", "deploy:v1", "end:v1", "deploy:v2")
}

// If on_destroy cannot be fired, the resource stays, so that the next apply tries again.
func TestOnDestroyFails(t *testing.T) {
	t.Parallel()
	agent, c := newEventCore(t)
	c.applies(toCreate, deployWith(`"on_destroy": {"name": "end"}`))
	agent.Fail(api.CommandEvent, "disk full")
	wantError(t, c.apply(nil), "disk full")

	agent.Fail(api.CommandEvent, "")
	c.destroys()
	wantEvents(t, agent, "deploy:", "end:")
}

// Otherwise only the destruction would show that agents reject the event.
func TestPlanWarnsOfSizeOfOnDestroy(t *testing.T) {
	t.Parallel()
	for size, warns := range map[int]bool{474: false, 475: true} {
		_, c := newEventCore(t)
		c.plans(toCreate, deployWith(`"on_destroy": {"name": "down", "payload": "`+strings.Repeat("x", size)+`"}`))
		if (c.warnings.Len() > 0) != warns {
			t.Errorf("with %d bytes, the warnings are %q", size, &c.warnings)
		}
	}
}

// A value that is known only after the apply may differ from the state, so it fires the event again.
func TestEventWithUnknownArgument(t *testing.T) {
	t.Parallel()
	_, c := newEventCore(t)
	c.applies(toCreate, deployWith(""))
	unknown := tftypes.NewValue(tftypes.String, tftypes.UnknownValue)
	triggers := tftypes.Map{ElementType: tftypes.String}
	for _, arguments := range []map[string]tftypes.Value{
		{"payload": unknown},
		{"payload_base64": unknown},
		{"triggers": tftypes.NewValue(triggers, tftypes.UnknownValue)},
		{"triggers": tftypes.NewValue(triggers, map[string]tftypes.Value{"a": unknown})},
	} {
		arguments["name"] = text("deploy")
		actions, errs := c.planAll(map[string]block{"this": {arguments: arguments}})
		if got := effectOf(actions); errs != "" || got != toReplace {
			t.Errorf("%v: the plan has %s and the errors %q", arguments, got, errs)
		}
	}
}
