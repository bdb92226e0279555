package promises

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// coalesceDelay is how long an agent may hold back an event that coalesces.
const coalesceDelay = 3 * time.Second

// handlers returns the setting event_handlers. The commands are arguments of process.shell.
func handlers(s step) []string {
	entry := "entry:" + keyPrefix
	if s.has("splay") {
		entry += ",splay:3s"
	}
	if s.has("flaky") {
		return []string{entry + "=flaky", "user=event"}
	}
	return []string{entry + "=entry", "user=event"}
}

// script is a successful run of a handler.
type script struct {
	env   []string
	input string
}

func (s script) variable(name string) string { return step{words: s.env}.option("GOSSIP_" + name) }

// shell records a script instead of running it. The command flaky fails at the first attempt.
func (p *process) shell(command string, env []string, input []byte) error {
	if command == "install" {
		return p.install(strings.TrimSpace(string(input)))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s := script{env, strings.TrimSpace(string(input))}
	if key := s.variable("ENTRY_KEY"); command == "flaky" {
		if p.failed[key] = !p.failed[key]; p.failed[key] {
			return errors.New("first attempt")
		}
	}
	p.scripts = append(p.scripts, s)
	return nil
}

// observeScripts passes the scripts that an agent has run to the model.
func (w *world) observeScripts(m *machine, p *process) {
	v := verdict{model: w.model, o: m.member}
	for _, s := range p.takeScripts() {
		w.log(fmt.Sprintf("%s ran %s%s %q", hostName(m.index), s.variable("ENTRY_KEY"), s.variable("USER_EVENT"), s.input))
		key := s.variable("ENTRY_KEY")
		if key == "" {
			v.ran(w.model.events[must(strconv.Atoi(s.input))])
			continue
		}
		m.handled[keyIndex(key)], m.unrecorded[keyIndex(key)] = s.input, false
		if (s.input == "") != (s.variable("ENTRY_DELETED") == "true") {
			v.add("entries: handler gets a wrong input", "got %q with %v", s.input, s.env)
		}
	}
	v.checkDelivery()
	w.report(v.found...)
}

// event is a user event. Its payload is its index.
type event struct {
	index, sender, cluster int
	coalesce               bool
	at                     time.Time
	lead                   time.Duration   // how far the clock of its sender was ahead
	dated                  span[time.Time] // the time by which agents may order it
	ranAfter               []*event        // some host has run them before it
	follows                []*event        // its sender had sent, handled or skipped them
	ran                    [maxHosts]bool
	past                   [maxHosts]bool // the cluster had it before the first join of the host
	met                    [maxHosts]bool // the host has since reached a member that had it
	owed                   [maxHosts]bool // the host must run it, unless it or the sender stops
}

func (e *event) String() string { return fmt.Sprintf("event %d of %s", e.index, hostName(e.sender)) }

// fire sends the event deploy with coalescing, or job without.
func (w *world) fire(m *machine, s step) {
	if m.process == nil {
		return
	}
	e := &event{index: len(w.model.events), sender: m.index, cluster: m.cluster, coalesce: s.has("deploy"), at: time.Now()}
	w.model.date(e, m.clock+w.clockJump(m.index))
	ready, _ := m.process.readiness()
	for _, old := range w.model.events {
		if old.ran[m.index] || ready && old.past[m.index] && w.model.hasMet(m.member, old) || old.sender == m.index && old.at.After(m.changed) {
			e.follows = append(e.follows, old)
		}
	}
	w.model.diverge(m.member)
	w.model.events = append(w.model.events, e)
	err := w.call(func(ctx context.Context) error {
		return m.process.rpc.UserEvent(ctx, s.words[0], []byte(strconv.Itoa(e.index)), e.coalesce)
	})
	met := func(o, h *member) bool {
		return o.running && passed(o.settled) && o.links[h.index].horizon.After(h.changed)
	}
	for _, o := range w.model.members {
		steady := ready && o.running && passed(o.settled) && w.model.connected() && passed(w.model.calm) // the sender may be new
		e.owed[o.index] = err == nil && o.cluster == m.cluster && (steady || met(o, m.member) && met(m.member, o))
	}
	if err != nil && w.model.healthy() {
		w.report(violation{"events: refused without a reason", fmt.Sprint(s, ": ", err)})
	}
}

// firstJoin applies the start of a host that is new in its cluster.
func (m *model) firstJoin(h *member) {
	for _, e := range m.events {
		e.ran[h.index], e.past[h.index], e.met[h.index] = false, true, false
		for _, o := range m.members {
			if o.running && o.cluster == h.cluster && !e.past[o.index] && !e.ran[o.index] {
				e.past[h.index] = false // h can join through a member that has not received it yet
			}
		}
	}
}

// diverge applies an event or a restart on h. New hosts that have met only each other then have a history
// of their own, and can run the older events of the cluster.
func (m *model) diverge(h *member) {
	for _, e := range m.events {
		if !e.past[h.index] || m.hasMet(h, e) {
			continue
		}
		for _, o := range m.members {
			e.past[o.index] = e.past[o.index] && e.met[o.index]
		}
	}
}

// hasMet reports whether h has reached a member that has run or skipped an event.
func (m *model) hasMet(h *member, e *event) bool {
	e.met[h.index] = e.met[h.index] || slices.ContainsFunc(m.peers(h), func(o *member) bool {
		return (e.ran[o.index] || e.met[o.index]) && m.alive(h, o) == yes
	})
	return e.met[h.index]
}

// excuseEvents applies the end of an agent. Events are only in memory.
func (m *model) excuseEvents(h *member) {
	for _, e := range m.events {
		if e.owed[h.index] = false; e.sender == h.index {
			e.owed = [maxHosts]bool{}
		}
	}
}

func (v *verdict) ran(e *event) {
	switch h := v.o.index; {
	case e.cluster != v.o.cluster:
		v.add("events: from another cluster", "ran %v", e)
	case e.ran[h]:
		v.add("events: ran twice", "ran %v again", e)
	case e.past[h]:
		v.add("events: from before the first join", "ran %v", e)
	}
	v.checkEventOrder(e)
	v.o.eventClock.witness(e)
	e.ran[v.o.index] = true
}

// checkDelivery finds events that an agent has not run within the bound.
func (v *verdict) checkDelivery() {
	h := v.o.index
	for _, e := range v.events {
		if e.past[h] && !v.hasMet(v.o, e) && v.skewed { // only the clocks show that it is old
			e.past[h] = false
		}
		if !e.owed[h] || e.ran[h] || !v.o.links[e.sender].horizon.After(e.at.Add(coalesceDelay+time.Second)) {
			continue
		}
		if !v.maySkip(e) {
			v.add("events: lost", "has not run %v", e)
		}
	}
}
