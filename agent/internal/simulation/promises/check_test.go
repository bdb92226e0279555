package promises

import (
	"fmt"
	"slices"
	"time"
)

// violation is a broken promise. Violations of one kind count as the same while a scenario shrinks.
type violation struct{ kind, detail string }

// verdict collects the violations in one reading of the observer o.
type verdict struct {
	*model
	o     *member
	found []violation
}

func (v *verdict) add(kind, format string, args ...any) {
	v.found = append(v.found, violation{kind, hostName(v.o.index) + " " + fmt.Sprintf(format, args...)})
}

// check compares a reading with the model.
func (m *model) check(o *member, r reading) []violation {
	r.ready = r.ready || r.trusted && m.crowded(o) // a store that is too small does not affect services
	v := verdict{model: m, o: o}
	if r.ready && m.mustWarn(o) {
		v.add("ready while isolated", "reports that it is ready")
	}
	if r.trusted && m.isolated(o) {
		v.add("trusted while isolated", "reports that its list of members is reliable")
	}
	if r.trusted && m.invited && o.founded == no {
		v.add("founding: without an operator", "is ready, but has reached no host with the entries")
	}
	if !r.ready && m.mustBeReady(o) {
		v.add("not ready without a cause", "reports that it is not ready")
	}
	for _, a := range r.answers {
		if a.failed {
			if r.ready && !m.mayBeStale(o) {
				v.add("ready, but no answer", "is ready, but has %v", a)
			}
			if a.reader != readerA && m.cutOff(o) { // an error is no hold
				v.checkMissing(a)
			}
			continue
		}
		v.checkAgreement(a, r.answers)
		if a.reader == readerSRV && r.active != nil && r.active[a.service] != len(a.ports) {
			v.add("readers: metrics differ from SRV", "counts %d active instances, but has %v", r.active[a.service], a)
		}
		if a.reader != readerA { // it has no ports; the agreement covers it
			v.checkListed(a)
			v.checkMissing(a)
		}
	}
	return v.found
}

// checkAgreement compares an answer with that of HTTP, which has both ports and addresses. But
// keep_critical and late answers have no effect on HTTP.
func (v *verdict) checkAgreement(a answer, all []answer) {
	reference := readerHTTP
	if a.kept || a.late {
		reference = readerWatcher
	}
	for _, b := range all {
		if b.reader != reference || b.service != a.service || b.failed || a.reader == readerCatalog {
			continue
		}
		if a.reader == readerA && !slices.Equal(a.addrs, b.addrs) || a.reader != readerA && !slices.Equal(a.ports, b.ports) {
			v.add("readers: "+a.reader+" differs from "+reference, "has %v, but %v", a, b)
		}
	}
}

func (f *facts) shownBy(a answer) history {
	if a.reader == readerCatalog {
		return f.exists
	}
	if a.kept {
		return f.kept
	}
	if a.late {
		return f.late
	}
	return f.qualifies
}

// mayList reports whether an answer may have a port, by what was true at some time since t. Serf's
// protocol carries tags, so they can overtake a drain of their host.
func (m *member) mayList(p port, a answer, t time.Time) bool {
	if p.slot() != tagSlot || a.reader == readerCatalog {
		return m.facts[p].shownBy(a).since(t) != no
	}
	return m.facts[p].exists.since(t) != no && m.open.since(t) != no && p.version() != idleVersion
}

// checkListed finds each wrong "yes".
func (v *verdict) checkListed(a answer) {
	for _, p := range a.ports {
		h := v.members[p.host()]
		f := h.facts[p]
		switch {
		case f == nil || slots[p.slot()].service != a.service || !h.mayList(p, a, time.Time{}):
			v.add("wrong yes: never qualified", "lists %v: %v", p, a)
		case !h.mayList(p, a, v.o.links[h.index].horizon):
			v.add(v.promise("wrong yes:", h)+" outdated", "lists %v: %v", p, a)
		case a.reader == readerCatalog:
		case v.returned(h) && !v.keeps(h, a):
			v.add("wrong yes: a dead address returns", "lists %v: %v", p, a)
		case v.formerPrimary(p, a):
			v.add("wrong yes: result from before a power cut", "lists %v: %v", p, a)
		case v.alive(v.o, h) == no && !v.keeps(h, a) && v.wrongHold(p, a) != "":
			v.add("wrong yes: "+v.wrongHold(p, a), "lists %v: %v", p, a)
		case !isPrimary(p) && slices.ContainsFunc(a.ports, isPrimary):
			v.add("wrong yes: needless backup", "lists %v: %v", p, a)
		}
	}
}

func isPrimary(p port) bool { return p.version() != backupVersion }

// checkMissing finds each wrong "no".
func (v *verdict) checkMissing(a answer) {
	passing := 0
	for _, h := range v.members {
		alive := len(h.facts) > 0 && v.alive(v.o, h) == yes
		if len(h.facts) == 0 {
			continue
		}
		kept := !alive && v.mustKeep(h, a)
		if !alive && !kept && !v.holds(h) {
			continue
		}
		for p, f := range h.facts {
			if slots[p.slot()].service != a.service || f.shownBy(a).since(v.o.links[h.index].horizon) != yes || !alive && !kept && !v.mustHold(p, a) {
				continue
			}
			if isPrimary(p) {
				passing++
			}
			excused := h.returns+v.o.links[h.index].breaks >= flapReturns || !isPrimary(p) && slices.ContainsFunc(a.ports, isPrimary)
			if !slices.Contains(a.ports, p) && (!excused || a.reader == readerCatalog) {
				v.add(v.promise("wrong no:", h)+" missing", "lacks %v: %v", p, a)
				return
			}
		}
	}
	if 2*len(a.ports) < passing {
		v.add("wrong no: damped below half", "has %v, but %d instances pass", a, passing)
	}
}

// promise names the promise that a wrong answer about h breaks.
func (v *verdict) promise(general string, h *member) string {
	switch {
	case h == v.o && h.starts > 1:
		return "lost change after a restart:"
	case h == v.o:
		return general + " own instance:"
	case v.holds(h):
		return general + " held member:"
	case !passed(v.o.settled):
		return general + " during a join:"
	case v.affected(v.o):
		return general + " with " + v.fault.verb + ":"
	case h.starts == 1 && v.o.starts == 1 && !v.healthy():
		return "bystander:"
	}
	return general
}

func (p port) String() string {
	return fmt.Sprintf("%s/%s/v%d", hostName(p.host()), slots[p.slot()].id, p.version())
}
