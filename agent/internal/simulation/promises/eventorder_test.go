package promises

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// This file has the clauses about the order of events. They concern the events with coalescing, which
// all have one name and different payloads.

// eventClock is the least that an agent has learned, since its start, of the time by which events are
// ordered.
type eventClock struct {
	least time.Time // zero before the first event
	at    time.Time // when it had that value
}

// now allows the clock to run a thousandth slow.
func (c eventClock) now() time.Time {
	if c.least.IsZero() {
		return time.Time{}
	}
	return c.least.Add(time.Since(c.at) / 1000 * 999)
}

func (c *eventClock) witness(e *event) {
	*c = eventClock{latest(c.now(), e.dated.least), time.Now()}
}

// date gives a new event its limits. It counts as no older than its sender's clock says, nor than the
// events that the sender has run, plus the time since. It counts as no newer than the fastest clock of
// any sender so far would say.
func (m *model) date(e *event, lead time.Duration) {
	e.lead = lead
	e.dated.least = latest(after(lead), m.members[e.sender].eventClock.now())
	for _, old := range m.events {
		lead = max(lead, old.lead)
	}
	e.dated.most = after(lead)
}

// supersedes reports whether e must not run after newer.
func supersedes(newer, e *event) bool {
	sentLater := newer.dated.least.Sub(e.dated.most) > clockSlack
	return newer.coalesce && e.coalesce && newer.cluster == e.cluster && (slices.Contains(newer.follows, e) || sentLater)
}

// follows reports whether the orders in which hosts have run events put e after old, also indirectly.
func follows(e, old *event, visited map[*event]bool) bool {
	visited[e] = true
	return slices.ContainsFunc(e.ranAfter, func(before *event) bool {
		return before == old || !visited[before] && follows(before, old, visited)
	})
}

// checkEventOrder checks an event that an agent runs against those that it has run before.
func (v *verdict) checkEventOrder(e *event) {
	for _, before := range v.events {
		if before == e || !before.ran[v.o.index] || !before.coalesce || !e.coalesce {
			continue
		}
		if supersedes(before, e) {
			v.add("events: older after newer", "ran %v after %v", e, before)
		}
		if follows(before, e, map[*event]bool{}) {
			v.add("events: hosts disagree about the order", "ran %v after %v", e, before)
		}
		if !slices.Contains(e.ranAfter, before) {
			e.ranAfter = append(e.ranAfter, before)
		}
	}
}

// mayKnow reports whether an agent may have had an event without running it: from before its join, or
// just before a crash.
func mayKnow(h *member, e *event) bool { return e.at.Before(h.joined) }

// maySkip reports whether an agent need not run an event that has reached it.
func (v *verdict) maySkip(e *event) bool {
	h := v.o.index
	if h == e.sender {
		return false
	}
	mayBeNewer := func(other *event) bool {
		had := other.ran[h] || mayKnow(v.o, other)
		return had && other != e && e.coalesce && other.coalesce && !supersedes(e, other)
	}
	return slices.ContainsFunc(v.events, mayBeNewer) || v.looksOlderThanJoin(e)
}

// looksOlderThanJoin is the exception in the clause about first joins: the agent has never had an
// event, and a later sender's clock was ahead of that of this event's sender.
func (v *verdict) looksOlderThanJoin(e *event) bool {
	ranHere := func(old *event) bool { return old.ran[v.o.index] }
	fasterClock := func(later *event) bool { return later.lead > e.lead }
	return v.skewed && !slices.ContainsFunc(v.events[:e.index], ranHere) && slices.ContainsFunc(v.events[e.index:], fasterClock)
}

// lastEvent returns the newest event that a host has run, or nil if it may know a newer one.
func (m *model) lastEvent(h *member) (last *event) {
	for _, e := range m.events {
		if e.coalesce && e.ran[h.index] && (last == nil || slices.Contains(e.ranAfter, last)) {
			last = e
		}
	}
	hidden := func(e *event) bool { return e.coalesce && !e.ran[h.index] && mayKnow(h, e) && !supersedes(last, e) }
	if last == nil || slices.ContainsFunc(m.events, hidden) {
		return nil
	}
	return last
}

// checkLastEvents requires that two hosts end on the same event, if each must have got that of the other.
func (m *model) checkLastEvents() []violation {
	var found []violation
	for _, a := range m.runningIn(0) {
		for _, b := range m.runningIn(0) {
			ofA, ofB := m.lastEvent(a), m.lastEvent(b)
			if ofA != nil && ofB != nil && ofA != ofB && ofA.owed[b.index] && ofB.owed[a.index] {
				detail := fmt.Sprintf("%s on %v, %s on %v", hostName(a.index), ofA, hostName(b.index), ofB)
				found = append(found, violation{"events: hosts end on different ones", detail})
			}
		}
	}
	return found
}

// clockJump returns how far the wall clock of a host has been set ahead since the scenario began.
func (w *world) clockJump(host int) time.Duration {
	return time.Duration(w.jumped.Load() + w.misset[host].Load())
}

func (w *world) setClock(m *machine, s step) {
	w.model.skewed = true
	w.misset[m.index].Store(int64(s.duration("ahead")))
}

// observeEvents replaces observeCluster if clocks are wrong by years, for which nothing is promised
// about services and entries.
func (w *world) observeEvents() {
	w.model.advance()
	for _, m := range w.machines {
		p := m.process
		if p == nil {
			continue
		}
		w.observeScripts(m, p)
		p.takeViews()
		if passed(p.reread) { // the agent would close an idle connection
			p.readiness()
			p.reread = after(rereadInterval)
		}
	}
}

// clockErrors has what the step clock sets in one scenario: nothing, seconds, hours or years.
var clockErrors = [...][]string{{"0s"}, {"4s", "-7s"}, {"1h", "-3h"}, {"20000h", "-40000h"}, {"5s", "-2h", "30000h"}}

// generateEvents returns a scenario in which both sides of partitions send events.
func generateEvents(seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 6)), maxSize: 5}
	g.size = 3 + g.IntN(2)
	g.add("cluster", fmt.Sprint("size=", g.size), "events\nwait for=11s")

	clocks := clockErrors[seed%uint64(len(clockErrors))]
	anyHost := func() string { return hostName(g.IntN(g.size)) }
	send := func(host string) {
		for range 1 + g.IntN(3) {
			g.add("event", host, g.pick("deploy", "deploy", "deploy", "job"))
			g.add("wait", g.pick("for=0s", "for=300ms", "for=2s"))
		}
	}
	disturb := func() {
		switch host := anyHost(); g.IntN(6) {
		case 0, 1:
			g.add(g.pick("stop", "stop", "kill"), host, "\nstart", host, "\nwait", g.pick("for=0s", "for=11s"))
		case 2:
			g.add("clock", host, "ahead="+g.pick(clocks...))
		case 3: // a wrong clock dates an event, and is corrected
			g.add("clock", host, "ahead="+g.pick(clocks...))
			send(host)
			g.add("clock", host, "ahead=0s\nwait for=2s")
		case 4:
			g.startNew()
			g.add("wait for=11s")
		}
	}

	for range 2 {
		disturb()
		send(anyHost())
		disturb()
		g.add("cut", g.group(g.size/2))
		isolated := hostName(g.focus)
		for range 2 + g.IntN(2) {
			send(g.pick(isolated, anyHost()))
			g.add("wait", g.pick("for=1s", "for=20s"))
			disturb()
		}
		g.add("heal\nwait", g.pick("for=1s", "for=36s"))
	}
	send(anyHost())
	return must(parse(g.text.String()))
}

func TestOrderOfEvents(t *testing.T) {
	seeds := 3 * len(clockErrors)
	if testing.Short() {
		t.Attr("short", "shortened")
		seeds = len(clockErrors)
	}
	for seed := range uint64(seeds) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { verify(t, generateEvents(seed)) }) {
			return // shrinking takes long
		}
	}
}
