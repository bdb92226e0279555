package main

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
	"github.com/gossip/gossip/examples/tests/internal/static"
)

const (
	stallTime = 1200 * time.Millisecond
	// suspicionTail is how long the files are watched after a fault. It outlasts failed_grace.
	suspicionTail = 4 * time.Second
)

var (
	proxyRows     = []static.Row{static.HAProxy, static.Nginx}
	includedFiles = map[static.Row]string{static.HAProxy: "[^.]*.cfg", static.Nginx: "[^.]*.conf"}
)

// suspicions weigh the bypass of a server whose member is suspected. All but the first are false
// alarms: no request may fail, and only a blocked gossip port may remove a server.
var suspicions = withDefaultRows(proxyRows, []fault{
	{name: "power-bypass", effect: static.Unreachable, on: oneHost, begin: bypassBeforeRemoval, lasts: briefTime},

	falseAlarm("hosts-pause", static.Slow|static.NoAgent, allServers, lasting(3*time.Second, serversPaused, agentFrozen)),
	falseAlarm("agent-pause", static.NoAgent, oneHost, lasting(2*time.Second, agentFrozen)),
	falseAlarm("full-queues", static.Slow|static.NoAgent, oneHost, fillAcceptQueues),
	falseAlarm("delay-300-edge", static.Delay, theEdge, during(delay(300*time.Millisecond, 0)), bypassed),
	falseAlarm("delay-600-edge", static.Delay, theEdge, during(delay(600*time.Millisecond, 0)), bypassed),
	falseAlarm("delay-300-one", static.Delay, oneHost, during(delay(300*time.Millisecond, 0)), bypassed),
	falseAlarm("delay-600-one", static.Delay, oneHost, during(delay(600*time.Millisecond, 0)), bypassed),
	falseAlarm("loss-2", static.PacketLoss, theEdge, during(filter("numgen random mod 50 0 drop")), bypassed),
	falseAlarm("stalls", static.Delay, allServers, stallInTurn, bypassed),
	falseAlarm("port-one-answers", static.PortClosed, oneHost, during(closeGossipPort), removed),
	withKeepWhileUp(falseAlarm("port-one-keep-while-up", static.PortClosed, oneHost, during(closeGossipPort))),
	withSyncEdits(
		falseAlarm("sticky-stalls", static.Delay, allServers, stallStickyServers, bypassed),
		`"retries 3",`, `"retries 3", "cookie SRV insert indirect nocache",`,
		`keepalive = 16`, "keepalive = 16\nmethod = \"ip_hash\""),
})

// listing is how the file of a proxy lists a server.
type listing int

const (
	inUse listing = iota
	bypassed
	removed
)

func (l listing) String() string { return [...]string{"in use", "bypassed", "removed"}[l] }

// listing returns how gossip's proxy of a route lists the server of a host.
func (t *twin) listing(r *route, m *machine) listing {
	files, err := filepath.Glob(t.path(t.edge, string(r.row)+"/conf.d/"+includedFiles[r.row]))
	t.must(err)
	for _, file := range files {
		for line := range strings.Lines(t.read(file)) {
			switch {
			case !strings.Contains(line, fmt.Sprint(" ", m.addr, ":", r.port, " ")):
				// another server
			case strings.Contains(line, " weight 0 "), strings.Contains(line, " backup;"), strings.Contains(line, " down;"):
				return bypassed
			default:
				return inUse
			}
		}
	}
	return removed
}

// watchListings calls f with the listing of each server, every few milliseconds.
func (t *twin) watchListings(f func(*route, *machine, listing)) (stop func()) {
	var mu sync.Mutex
	return every(20*time.Millisecond, func() {
		mu.Lock()
		defer mu.Unlock()
		for _, r := range t.routes {
			for _, m := range t.machines {
				f(r, m, t.listing(r, m))
			}
		}
	})
}

// falseAlarm returns a fault that runs harm to its end. Meanwhile, each server must be in use or
// have a tolerated listing. Afterwards, all must be in use.
func falseAlarm(
	name string, effect static.Effect, on func(*twin, *machine) []*machine, harm func(*twin, []*machine),
	tolerated ...listing,
) fault {
	begin := func(t *twin, on []*machine) func() {
		stop := t.watchListings(func(r *route, m *machine, l listing) {
			if l != inUse && !slices.Contains(tolerated, l) {
				t.failStuck(t.edge, "has %s %s in %s", l, m.id, r.row)
			}
		})
		harm(t, on)
		return func() {
			stop()
			for _, r := range t.routes {
				for _, m := range t.machines {
					isInUse := func() bool { return t.listing(r, m) == inUse }
					t.expect(static.Rejoin, fmt.Sprint(r.row, " uses ", m.id), isInUse)
				}
			}
		}
	}
	return fault{name: name, effect: effect, on: on, begin: begin, lasts: suspicionTail, lossless: true}
}

// withSyncEdits replaces texts in the file of gossip-lbsync, given as pairs of the old and the new one.
func withSyncEdits(f fault, pairs ...string) fault {
	f.prepare = func(t *twin) { t.syncEdits = strings.NewReplacer(pairs...) }
	return f
}

// withKeepWhileUp leaves out nginx, because the setting requires the checks of HAProxy.
func withKeepWhileUp(f fault) fault {
	f.rows = []static.Row{static.HAProxy}
	return withSyncEdits(f, `failed_grace = "2s"`, "\nfailed_grace = \"2s\"\nkeep_while_up = true\n")
}

func lasting(length time.Duration, troubles ...trouble) func(*twin, []*machine) {
	return func(t *twin, on []*machine) {
		defer cause(troubles...)(t, on)()
		t.pause(length)
	}
}

func during(begin func(*twin, []*machine) func()) func(*twin, []*machine) {
	return func(t *twin, on []*machine) {
		defer begin(t, on)()
		t.pause(faultTime)
	}
}

// bypassBeforeRemoval requires that each proxy stops using a host without power before it removes it.
func bypassBeforeRemoval(t *twin, on []*machine) func() {
	seen := map[*route]bool{}
	stop := t.watchListings(func(r *route, m *machine, l listing) {
		switch {
		case m != on[0] && l != inUse:
			t.failStuck(t.edge, "has %s %s in %s", l, m.id, r.row)
		case m != on[0]:
			// It works.
		case l == bypassed:
			seen[r] = true
		case l == inUse && seen[r]:
			t.failStuck(t.edge, "uses %s again in %s", m.id, r.row)
		case l == removed && !seen[r]:
			t.failStuck(t.edge, "has not bypassed %s in %s before its removal", m.id, r.row)
		}
	})
	defer stop()

	end := losePower(t, on)
	for _, r := range t.routes {
		t.expect(failureBound, fmt.Sprint(r.row, " lacks ", on[0].id), func() bool { return t.listing(r, on[0]) == removed })
	}
	return end
}

// fillAcceptQueues lets no server answer a packet for 3 s. One agent pauses, so that it is suspected.
func fillAcceptQueues(t *twin, on []*machine) {
	defer filter("tcp dport 8080-8083 drop")(t, theEdge(t, nil))()
	lasting(2*time.Second, agentFrozen)(t, on)
	t.pause(time.Second)
}

// stall drops all packets of a host for a moment, and then leaves time for its refutation.
func (t *twin) stall(m *machine) {
	end := filter("drop")(t, []*machine{m})
	time.Sleep(stallTime)
	end()
	time.Sleep(stallTime)
}

func stallInTurn(t *twin, on []*machine) {
	for n := range 3 * len(on) {
		t.stall(on[n%len(on)])
	}
}

// stallStickyServers requires that one client of each proxy keeps its server while that host stalls.
func stallStickyServers(t *twin, on []*machine) {
	for _, r := range t.routes {
		request := load.Request{URL: fmt.Sprint("http://127.0.0.1:", r.listen, "/")}
		client := t.edge.ns.client()
		client.Timeout = static.ClientTimeout
		first := request.Send(context.Background(), client)
		t.must(first.Err)
		cookie, _, _ := strings.Cut(first.Header.Get("Set-Cookie"), ";")
		request.Header = http.Header{"Cookie": {cookie}}

		// A proxy itself moves a request that gets no connection for 2 s, so only quick answers count.
		defer every(100*time.Millisecond, func() {
			got := request.Send(context.Background(), client)
			if got.Body != first.Body && got.End.Sub(got.Start) < stallTime {
				t.failStuck(t.edge, "has moved a client of %s from %s to %q", r.row, first.Body, got.Body)
			}
		})()
	}
	stallInTurn(t, on)
}
