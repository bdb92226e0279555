package provider

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// oneRun is one process of the provider, in which a test plans and applies blocks in its own order.
type oneRun struct {
	served
	address string
}

func newRun(t *testing.T, address string) oneRun {
	return oneRun{newCore(t, "", address).configure(), address}
}

// plan plans a resource from a state, which is the zero value for a new one. It returns the errors, and
// a function that applies the plan and returns its errors.
func (r oneRun) plan(kind, arguments string, state object) (errs string, apply func() string) {
	c := newCore(r.t, kind, r.address)
	if state.value.Type() == nil {
		state.value = tftypes.NewValue(c.block(r.served), nil)
	}

	var planErrs strings.Builder
	planned, _ := c.plan(r.served, state.value, state.private, c.fromJSON("{" + arguments + "}")["this"], &planErrs)
	return planErrs.String(), func() string {
		var applyErrs strings.Builder
		c.change(r.served, "this", state, planned, new(sync.Mutex), &applyErrs)
		return applyErrs.String() + c.warnings.String()
	}
}

func wantOrderError(t *testing.T, what, errs string, want bool) {
	t.Helper()
	if strings.Contains(errs, "depends_on") != want || (errs != "") != want {
		t.Errorf("%s: got %q, want an error about depends_on: %t", what, errs, want)
	}
}

func TestPlanOfAJoinRefusesEarlierBlocks(t *testing.T) {
	t.Parallel()
	a, c := newJoinCore(t)
	c.applies(toCreate, onePeer)
	joined := c.state["this"]

	resources := clusterResources(t)
	resources["gossip_deploy"] = `"service": "web", "release": "v1"`
	resources["gossip_tags"] = `"tags": {"zone": "a"}`
	for kind, arguments := range resources {
		missed := kind == "gossip_event" || kind == "gossip_query"
		stored := kind == "gossip_entry" || kind == "gossip_external_service" || kind == "gossip_deploy"
		for name, tt := range map[string]struct {
			arguments string
			state     object
			fails     bool
		}{
			"a first join":      {onePeer, object{}, missed || stored},
			"a growing cluster": {`"peers": ["10.0.0.2:7946", "10.0.0.3:7946"]`, joined, missed},
			"no new join":       {onePeer, joined, false},
		} {
			run := newRun(t, a.Addr())
			errs, _ := run.plan(kind, arguments, object{})
			wantOrderError(t, "the plan of "+kind, errs, false)
			errs, _ = run.plan("gossip_join", tt.arguments, tt.state)
			wantOrderError(t, kind+" before "+name, errs, tt.fails)
		}
	}

	for _, kind := range []string{"gossip_event", "gossip_query", "gossip_force_leave"} {
		run := newRun(t, a.Addr())
		run.action(kind, map[string]tftypes.Value{"name": text("x")})
		errs, _ := run.plan("gossip_join", onePeer, object{})
		wantOrderError(t, "the action "+kind, errs, kind != "gossip_force_leave")
	}
}

// An event that was fired earlier is no reason to refuse a join.
func TestPlanOfAJoinAcceptsAnUnchangedEvent(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	event := newCore(t, "gossip_event", a.Addr())
	event.applies(toCreate, `"name": "deploy"`)

	run := newRun(t, a.Addr())
	run.plan("gossip_event", `"name": "deploy"`, event.state["this"])
	errs, _ := run.plan("gossip_join", onePeer, object{})
	wantOrderError(t, "the join", errs, false)
}

func TestBlocksDoNotStartBesideAJoin(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"gossip_event", "gossip_query", "gossip_entry", "gossip_external_service"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			a, peer := startWithKey(t, "n1", withHandlers), startWithKey(t, "n2", withHandlers)
			arguments, peers := clusterResources(t)[kind], fmt.Sprintf(`"peers": [%q]`, peer.GossipAddr())

			// Both are planned before either is applied.
			run := newRun(t, a.RPCAddr())
			_, join := run.plan("gossip_join", peers, object{})
			_, apply := run.plan(kind, arguments, object{})
			wantOrderError(t, kind, apply(), true)
			wantOrderError(t, "the join", join(), kind != "gossip_event") // no event was fired

			// That is the order with depends_on.
			run = newRun(t, a.RPCAddr())
			_, join = run.plan("gossip_join", peers, object{})
			wantOrderError(t, "the join", join(), false)
			_, apply = run.plan(kind, strings.Replace(arguments, "10ms", "1m", 1), object{})
			wantOrderError(t, kind, apply(), false)
		})
	}
}

// An event that waits for only one of two joins would miss the members of the other. Its author has
// written a depends_on already, so the errors must say what else is needed.
func TestEventBetweenTwoJoins(t *testing.T) {
	t.Parallel()
	a, peer := startWithKey(t, "n1", withHandlers), startWithKey(t, "n2", withHandlers)
	peers := fmt.Sprintf(`"peers": [%q]`, peer.GossipAddr())
	run := newRun(t, a.RPCAddr())
	_, first := run.plan("gossip_join", peers, object{})
	wantOrderError(t, "the first join", first(), false)

	_, event := run.plan("gossip_event", `"name": "deploy"`, object{})
	_, second := run.plan("gossip_join", peers, object{})
	errs := event()
	wantError(t, errs, "every gossip_join")
	wantError(t, errs, "its own provider block")
	wantOrderError(t, "the second join", second(), false)
}

// The machines of the second join exist by now, and nothing else would join them.
func TestApplyJoinsAfterAnEarlyEvent(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	run := newRun(t, a.Addr())
	_, event := run.plan("gossip_event", `"name": "deploy"`, object{})
	wantOrderError(t, "the event", event(), false)

	errs, join := run.plan("gossip_join", onePeer, object{})
	if errs != "" {
		t.Fatal("the apply has skipped the join:", errs)
	}
	wantError(t, join(), "`-replace`")
	wantJoins(t, a, 1)
}

// In an apply, OpenTofu starts the event of one instance of a module while another instance still joins.
func TestEventWaitsForARunningJoin(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	run := newRun(t, a.Addr())
	_, join := run.plan("gossip_join", onePeer, object{})
	planned := make(chan func() string, 1)
	a.AfterCalls(api.CommandJoin, 1, func() {
		_, event := run.plan("gossip_event", `"name": "deploy"`, object{})
		planned <- event
		time.Sleep(100 * time.Millisecond) // a slow peer
		if len(a.Requests().Events) > 0 {
			t.Error("the event has not waited")
		}
	})

	joined := make(chan string)
	go func() { joined <- join() }()
	event := <-planned
	wantOrderError(t, "the event", event(), false)
	wantOrderError(t, "the join", <-joined, false)
	wantEvents(t, a, "deploy:")
}

// The join would spread the value of the lone agent over that of the cluster.
func TestApplyDoesNotJoinAfterAnEarlyEntry(t *testing.T) {
	t.Parallel()
	a, peer := agenttest.Start(t, "n1", nil), agenttest.Start(t, "n2", nil)
	cluster := agenttest.Dial(t, peer)
	writeEntry(t, cluster, "k", "theirs")()
	run := newRun(t, a.RPCAddr())
	_, entry := run.plan("gossip_entry", `"key": "k", "value": "ours"`, object{})
	wantOrderError(t, "the entry", entry(), false)

	_, join := run.plan("gossip_join", fmt.Sprintf(`"peers": [%q]`, peer.GossipAddr()), object{})
	wantError(t, join(), "the agent has not joined")
	succeeds(t, checkEntry(t, cluster, "k", "theirs"))
}

// Terraform plans joins at once, and each event a moment after the joins that it depends on.
func TestPlanSeesAnEventThatFollowsOnlyItsOwnJoin(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		joins []int // of each module
		fails bool
	}{
		"two modules":               {[]int{1, 1}, true},
		"two modules with for_each": {[]int{3, 2}, true},
		"one module with for_each":  {[]int{30}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			order := joinOrder{grace: defaultJoinGrace}
			start := time.Now()
			var failed atomic.Bool
			var plan sync.WaitGroup
			for _, instances := range tt.joins {
				plan.Go(func() {
					var joins sync.WaitGroup
					for range instances {
						joins.Go(func() {
							if order.planJoin(t.Context(), true, func() bool { return false }) != nil {
								failed.Store(true)
							}
						})
					}
					joins.Wait()
					time.Sleep(50 * time.Millisecond)
					order.see("event")
				})
			}
			plan.Wait()
			if took := time.Since(start); failed.Load() != tt.fails || took > 4*defaultJoinGrace {
				t.Errorf("%s: the plan has failed: %t, after %v", name, failed.Load(), took)
			}
		})
	}
}

// withHandlers gives an agent the handlers for clusterResources.
func withHandlers(cfg *agent.Config) {
	cfg.EventHandlers = []string{"user:deploy=echo done", "query:load=echo 1"}
}

func TestReadOfALoneAgentAndAJoin(t *testing.T) {
	t.Parallel()
	for name, a := range map[string]*agent.Agent{"lone": startWithKey(t, "n1", withHandlers), "founder": startFounder(t)} {
		for kind, arguments := range clusterDataSources {
			fails := name == "lone" && kind != "gossip_keyring"

			run := newRun(t, a.RPCAddr())
			_, said := run.tryRead(kind, arguments)
			wantOrderError(t, name+": "+kind+" without a join", said, false)
			errs, _ := run.plan("gossip_join", onePeer, object{})
			wantOrderError(t, name+": a join after "+kind, errs, fails)

			run = newRun(t, a.RPCAddr())
			run.plan("gossip_join", onePeer, object{})
			_, said = run.tryRead(kind, arguments)
			wantOrderError(t, name+": "+kind+" after the plan of a join", said, fails)
		}
	}
}

// A block that waits for members judges afterwards, when the join has ended.
func TestReadThatWaitsForAJoin(t *testing.T) {
	t.Parallel()
	a := newFakeAgent(t, "n1", "")
	a.SetStat("gossip", api.StatAlone, "true")
	a.AfterCalls(api.CommandMembers, 3, func() { a.SetMembers(fakeMember("n2", "10.0.0.2", 7946, "alive", nil)) })
	run := newRun(t, a.Addr())
	run.plan("gossip_join", onePeer, object{})
	run.reads("gossip_members", `"wait": {"min": 2, "poll": "10ms"}`, attributes{"total": "2"})

	// In a plan, the wait cannot succeed: the join comes only in the apply.
	a.SetMembers()
	serve(t, a).readFails("gossip_members", `"wait": {"min": 2, "timeout": "50ms"}`, "depends_on")
}

// Serf agents do not report whether they are alone.
func TestReadOfALoneSerfAgent(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		members, encrypted string
		lone               bool
	}{{"1", "false", true}, {"1", "true", false}, {"2", "false", false}} {
		a := newFakeAgent(t, "n1", "")
		a.SetStat("serf", "members", tt.members)
		a.SetStat("serf", "encrypted", tt.encrypted)
		run := newRun(t, a.Addr())
		run.reads("gossip_members", "", nil)
		errs, _ := run.plan("gossip_join", onePeer, object{})
		wantOrderError(t, fmt.Sprintf("%+v", tt), errs, tt.lone)
	}
}

func TestLoneAgentWithoutAJoin(t *testing.T) {
	t.Parallel()
	a := startWithKey(t, "n1", withHandlers)
	for kind, arguments := range clusterResources(t) {
		c := newCore(t, kind, a.RPCAddr())
		c.wantWarning(c.fromJSON("{"+strings.Replace(arguments, "10ms", "1m", 1)+"}"), "")
	}
}
