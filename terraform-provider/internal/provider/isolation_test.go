package provider

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
)

// losePeers lets an agent see its two other members as failed.
func losePeers(a *fakeAgent) {
	a.SetMembers(fakeMember("web-1", "10.0.0.2", 7946, "failed", nil), fakeMember("web-2", "10.0.0.3", 7946, "failed", nil))
}

// isolate is losePeers for a gossip agent that reports its isolation.
func isolate(a *fakeAgent) {
	a.BecomeOurs()
	a.SetStat("view", "isolated", "true")
	a.Fail(api.CommandEventReceipts, "isolated")
	losePeers(a)
}

// startThreeHosts starts agents for loseOthers, with these handlers on the first.
func startThreeHosts(t *testing.T, handlers ...string) []*agent.Agent {
	t.Helper()
	if testing.Short() {
		t.Skip("waits for failures")
	}
	return agenttest.Cluster(t, "web", 3, func(i int, cfg *agent.Config) {
		if i == 0 {
			cfg.EventHandlers = handlers
			return
		}
		cfg.Bind = loopback.Addr(t)
		cfg.Advertise = relayGossip(t, cfg.Bind)
	})
}

// relayGossip returns an address that forwards TCP and UDP to an agent. It stays open when the agent
// stops, because a closed port would show the other members that their network works.
func relayGossip(t *testing.T, target string) string {
	t.Helper()
	address := loopback.Addr(t)
	listener, err := net.Listen("tcp", address)
	succeeds(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go forward(conn, target, io.Discard)
		}
	}()

	// Members answer a packet at the address that its sender advertises, so one direction is enough.
	packets, err := net.ListenPacket("udp", address)
	succeeds(t, err)
	t.Cleanup(func() { _ = packets.Close() })
	to := net.UDPAddrFromAddrPort(netip.MustParseAddrPort(target))
	go func() {
		packet := make([]byte, 1<<16)
		for n, from, err := packets.ReadFrom(packet); err == nil; n, from, err = packets.ReadFrom(packet) {
			if from.String() != target {
				_, _ = packets.WriteTo(packet[:n], to)
			}
		}
	}()
	return address
}

// loseOthers stops all agents but the first, and returns when that one reports its isolation.
func loseOthers(t *testing.T, agents []*agent.Agent) {
	t.Helper()
	for _, a := range agents[1:] {
		agenttest.Stop(t, a)
	}
	agenttest.WaitMembers(t, agents[0], len(agents)-1, "failed")
	confidence := func() api.Confidence { return agenttest.Confidence(agents[0]) }
	agenttest.Poll(t, "the isolation", func() bool { return confidence().Isolated }, func() string { return fmt.Sprint(confidence()) })
}

func TestPlanRefusesAChangeThatNoMemberCouldConfirm(t *testing.T) {
	t.Parallel()
	const entry = `"key": "k", "value": "v"`
	for name, tt := range map[string]struct {
		prepare func(*fakeAgent)
		join    bool
		more    string
		fails   bool
	}{
		"isolated and alone": {prepare: isolate, fails: true},
		"a planned join":     {prepare: isolate, join: true},
		"a forced rollout":   {prepare: isolate, more: `"rollout": {"names": ["n1"], "force": true}`},
		"a minority":         {prepare: func(a *fakeAgent) { isolate(a); listPeers(a, "failed") }},
		"a single agent":     {prepare: func(a *fakeAgent) { a.BecomeOurs() }},
		"no agent yet":       {prepare: (*fakeAgent).Stop},
	} {
		a := newFakeAgent(t, "n1", "")
		tt.prepare(a)
		run := newRun(t, a.Addr())
		if tt.join {
			run.plan("gossip_join", onePeer, object{})
		}
		for range 3 {
			errs, _ := run.plan("gossip_entry", fields(entry, tt.more), object{})
			if (errs != "") != tt.fails || strings.Contains(errs, "force-leave") != tt.fails {
				t.Errorf("%s: got the errors %q", name, errs)
			}
		}
		if n := a.Calls(api.CommandStats); n > 1 {
			t.Errorf("%s: the plan has asked %d times", name, n)
		}
	}
}

// Two of three hosts are lost. Only a change is refused, and the remedy of the error works.
func TestPlansAfterTheLossOfMostHosts(t *testing.T) {
	t.Parallel()
	agents := startThreeHosts(t)
	formats := map[*core]string{
		newCore(t, "gossip_entry", agents[0].RPCAddr()):            `"key": "k", "value": "%d"`,
		newCore(t, "gossip_external_service", agents[0].RPCAddr()): `"node": "rds", "name": "db", "address": "db.invalid", "port": %d`,
	}
	for c, format := range formats {
		c.applies(toCreate, fmt.Sprintf(format, 1))
	}

	loseOthers(t, agents)
	for c, format := range formats {
		c.plans(noChange, fmt.Sprintf(format, 1))
		c.planFails(fmt.Sprintf(format, 2), "force-leave")
		wantError(t, c.planDestroy(c.configure(), c.state["this"]), "force-leave")
	}

	forgetOthers(t, agents)
	for c, format := range formats {
		c.applies(toUpdate, fmt.Sprintf(format, 2))
	}
}

// forgetOthers follows the advice to remove the members that loseOthers has stopped.
func forgetOthers(t *testing.T, agents []*agent.Agent) {
	t.Helper()
	c := agenttest.Dial(t, agents[0])
	for i := range agents[1:] {
		succeeds(t, c.ForceLeave(t.Context(), fmt.Sprint("web-", i+2), false))
	}

	// The status shows the end of the isolation up to a second before changes work again.
	var failure error
	writes := func() bool {
		resp, err := c.KVWrite(t.Context(), api.KVWrite{Key: "probe"})
		failure = cmp.Or(err, resp.Err())
		return failure == nil
	}
	agenttest.Poll(t, "the end of the isolation", writes, func() string { return fmt.Sprint(failure) })
}

// The event of an isolated agent fails with each kind of gate, unless it asks for no result.
func TestEventOfAnIsolatedAgent(t *testing.T) {
	t.Parallel()
	for arguments, fails := range map[string]bool{
		``:                       true,
		`"gate": {"query": "q"}`: true,
		`"gate": {"query": "q", "check_handlers": false}`: true,
		`"wait": {"timeout": "0s"}`:                       false,
	} {
		a, c := newEventCore(t)
		isolate(a)
		answering(a, map[string]string{"n1": "ok"})
		errs := c.applyPlan(c.plans(toCreate, deployWith(arguments)))
		if (errs != "") != fails || c.state["this"].tainted != fails {
			t.Errorf("%s: got the errors %q, and the state %v", arguments, errs, c.state)
		}
		wantEvents(t, a, "deploy:")
	}
}

// The same destroy may have removed the other members.
func TestOnDestroyOfAnIsolatedAgent(t *testing.T) {
	t.Parallel()
	a, c := newEventCore(t)
	c.applies(toCreate, deployWith(`"on_destroy": {"name": "end"}`))
	isolate(a)
	c.wantWarning(nil, "reached no other member")
	wantEvents(t, a, "deploy:", "end:")
}
