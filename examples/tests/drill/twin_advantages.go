package main

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/oracle"
	"github.com/gossip/gossip/examples/tests/internal/static"
)

const (
	// hangBound is the interval and the timeout of a check, and the time for the result to take effect.
	hangBound = 2*time.Second + 10*time.Second + 4*time.Second
	// failureBound is the time in which an unreachable member of four loses its traffic.
	failureBound = 35 * time.Second
	// ringBound covers drain.timeout of a ring, and its restart.
	ringBound = 2*time.Minute + 20*time.Second
)

// advantages are what gossip does better than fixed addresses. Each has a requirement of its own, so
// that no rule which holds instances takes an advantage away.
var advantages = []fault{
	{name: "address-reused-late", on: oneHost, begin: reuseAddress(beyondHold), rows: webAndDatabase},
	{name: "address-reused", on: oneHost, begin: reuseAddress(faultTime), rows: webAndDatabase},
	{name: "cache-leaves", on: oneHost, begin: retireCache(leaveCluster), rows: ringRows},
	{name: "cache-removed", on: oneHost, begin: retireCache(removeServices), rows: ringRows},
	{name: "two-hang", on: allServers, begin: hangTwo, rows: webRows},
	{
		name:  "site-hangs",
		on:    allServers,
		begin: hangSite,
		rows:  webRows[:1],
		prepare: func(t *twin) {
			t.fleet.failover = true
		},
	},
	{name: "primary-check-hangs", on: oneHost, begin: replacePrimary(hangCheck), rows: webRows},
	{name: "primary-check-rehangs", on: oneHost, begin: replacePrimary(hangCheckTwice), rows: webRows},
	{name: "primary-agent-hangs", on: oneHost, begin: replacePrimary(cause(agentFrozen)), rows: webRows},
}

// expect ends the drill unless a condition becomes true within a bound.
func (t *twin) expect(bound time.Duration, what string, condition func() bool) {
	start := time.Now()
	t.failOn(within(bound, func() *oracle.Finding {
		if condition() {
			return nil
		}
		return &oracle.Finding{
			Kind: oracle.Stuck,
			Host: t.edge.id,
			Text: "has waited " + bound.String() + " in vain until " + what,
		}
	}))
	t.step(nil, "# after %.1f s, %s", time.Since(start).Seconds(), what)
}

// expectOnly requires that, within a bound, these hosts come to answer all requests through gossip.
func (t *twin) expectOnly(bound time.Duration, hosts ...string) {
	const (
		window = 3 * time.Second
		open   = time.Second // a younger request may still wait for its answer
	)
	t.expect(bound+window, "all answers of 3 s are from "+strings.Join(hosts, " or "), func() bool {
		for _, r := range t.routes {
			for _, p := range t.pairsSince(r, t.now()-window) {
				q := p[static.Gossip]
				if q.Start < t.now()-open && !slices.Contains(hosts, q.Server) {
					return false
				}
			}
		}
		return true
	})
}

// forbid ends the drill if a request through gossip since a time is bad.
func (t *twin) forbid(since time.Duration, what string, bad func(static.Request) bool) {
	for _, r := range t.routes {
		for _, p := range t.pairsSince(r, since) {
			if q := p[static.Gossip]; bad(q) {
				t.failStuck(t.edge, "has a request of the row %s at %.1f s that %s", r.row, q.Start.Seconds(), what)
			}
		}
	}
}

func hangTwo(t *twin, on []*machine) func() {
	end := cause(serversHung)(t, on[:2])
	t.expectOnly(hangBound, on[2].id)
	return end
}

func hangSite(t *twin, on []*machine) func() {
	end := cause(serversHung)(t, on)
	others := t.members(t.gateway.cluster)
	t.expectOnly(hangBound+margin, ids(others)...)
	t.expect(margin, "web.query has only the other site", func() bool {
		addrs := t.edge.ns.lookUp("web.query")
		return len(addrs) > 0 && len(without(addrs, others[0].addr, others[1].addr)) == 0
	})
	return end
}

func hangCheck(_ *twin, on []*machine) func() {
	on[0].setWorkers(func(w *worker) { w.checkHangs = true })
	return func() {}
}

// hangCheckTwice lets a check time out, pass, and hang again, as in an overload.
func hangCheckTwice(t *twin, on []*machine) func() {
	hangCheck(t, on)
	t.pause(hangBound)
	on[0].setWorkers(func(w *worker) { w.checkHangs = false })
	t.pause(static.Change)
	return hangCheck(t, on)
}

func drainServices(t *twin, m *machine) {
	for _, r := range t.routes {
		t.gossip(m.host, "service", "drain", r.service, "on")
	}
}

func removeServices(t *twin, m *machine) {
	for _, r := range t.routes {
		t.must(os.Remove(t.path(m.host, configDir+"/"+r.service+".hcl")))
	}
	t.gossip(m.host, "reload")
}

func leaveCluster(t *twin, m *machine) { t.gossip(m.host, "leave") }

// replacePrimary returns a fault in which a replica is promoted while the old primary still takes
// writes. First, hang blocks the check or the agent of the old primary. Then the replica takes
// over, and is drained. Even then, no request may return to the old primary.
//
// The role is tested by a check as service init writes it, because gossip may keep an instance in
// traffic when such a check times out.
func replacePrimary(hang func(*twin, []*machine) func()) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		old := t.machines[0]
		next := t.machines[1]
		for _, m := range t.machines[1:] {
			m.setWorkers(func(w *worker) { w.replica = true })
		}
		t.expectOnly(hangBound, old.id)

		end := hang(t, on)
		t.pause(hangBound)
		next.setWorkers(func(w *worker) { w.replica = false })
		t.expectOnly(failureBound, next.id)

		promoted := t.now()
		drainServices(t, next)
		t.pause(hangBound)
		t.forbid(promoted, "reaches the old primary", func(q static.Request) bool { return q.Server == old.id })
		return end
	}
}

// retireCache lets a cache leave or lose its service, and waits until it is out of all rings. When its servers
// then stop, no request may fail.
func retireCache(retire func(*twin, *machine)) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		m := on[0]
		retire(t, m)
		t.expect(ringBound, "no ring has "+m.id, func() bool {
			return !slices.ContainsFunc(t.routes, func(r *route) bool {
				return strings.Contains(t.read(t.ringFile(r)), m.addr)
			})
		})

		t.pause(margin)
		stopped := t.now()
		for _, s := range m.stores {
			s.process.Kill()
		}
		t.pause(2 * margin)
		t.forbid(stopped, "fails", func(q static.Request) bool { return q.Err != nil })
		return func() {}
	}
}

// reuseAddress returns a fault that stops the agent of a host, and cuts its power after the given
// time. A stranger, which has the same ports but no agent, then gets the address of that host. No
// request may reach the stranger.
func reuseAddress(after time.Duration) func(*twin, []*machine) func() {
	return func(t *twin, on []*machine) func() {
		cause(agentStopped)(t, on)
		t.pause(after)
		t.expect(margin, "the database is held", func() bool { return len(t.edge.ns.lookUp("db.service")) == 1 })
		losePower(t, on)
		t.pause(oracle.Change + margin)

		stranger := t.addMachine("stranger")
		stranger.addr = on[0].addr
		t.powerOn(stranger.host)
		arrived := t.now()
		for _, r := range t.routes {
			t.addServers(stranger, r)
		}
		t.applyToServers(stranger)
		t.pause(faultTime)
		t.forbid(arrived, "reaches the new host", func(q static.Request) bool { return q.Server == stranger.id })
		return func() {}
	}
}
