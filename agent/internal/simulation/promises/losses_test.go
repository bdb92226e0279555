package promises

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/client"
)

// The bounds of docs/reference/failures.md for lost members.
const (
	holdLimit     = 5 * time.Minute  // dns_stale_limit
	probeBound    = 10 * time.Second // a hold follows the port of its instance
	judgeBound    = 2 * time.Second  // it follows the other instances that its agent lists
	failoverBound = 15 * time.Second // traffic leaves a site whose instances have lost power
	firstProbe    = 2 * time.Second  // the first connection to a port has a result
	startBound    = time.Minute      // a starting agent is ready, although a member stops

	atOnce     = 200 * time.Millisecond // faults within this time are one event
	gradualGap = time.Second            // a loss is gradual if most members answer for this time after it shows
)

// loss is what the model knows about a member that an observer may not reach.
type loss struct {
	gone    time.Time // since when
	abrupt  bool      // until then, the observer had to list it as alive
	noticed time.Time // when the observer has shown the failure, or had to
	final   time.Time // from then on, it does not count: it was gradual, a leave, or removed by an operator
	removed time.Time // from then on, o knows of a force-leave
	lapsed  bool      // its host has been silent after holdLimit
}

func (l loss) isFinal() bool { return !l.final.IsZero() && passed(l.final) }

// quorum says how many members an observer reaches.
type quorum struct {
	outnumbered history   // more members are lost than are left, including the observer
	alone       history   // it reaches no member
	joined      time.Time // from then on, its start is no reason for not being ready
}

// strike is the latest start, stop or fault.
type strike struct {
	at    time.Time
	clean bool // it has only taken members away, from clusters in which all bounds had passed
}

// answers returns whether h replies to o now, whatever o thinks of it.
func (m *model) answers(o, h *member) truth {
	sure := passed(latest(o.unsure, h.unsure, o.slow, h.slow))
	return min(known(h.running), o.links[h.index].works, max(maybe, known(sure)))
}

// peers returns the other hosts of the cluster of o that have ever run.
func (m *model) peers(o *member) []*member {
	return slices.DeleteFunc(slices.Clone(m.members[:]), func(h *member) bool { return h == o || h.starts == 0 || h.cluster != o.cluster })
}

// advanceLosses counts the members that o has lost.
func (m *model) advanceLosses(o *member) {
	lost, left := span[int]{}, span[int]{1, 1}
	for _, h := range m.peers(o) {
		l, answers := &o.links[h.index], m.answers(o, h)
		m.trackLoss(o, h)
		l.accepts.record(known(m.port(o, h) == accepting))
		l.refuses.record(known(m.port(o, h) == refusing))
		l.dark.record(known(h.silent || m.fault.verb == "cut" && m.affected(o) != m.affected(h)))
		l.lapsed = l.lapsed || m.pastLimit(o, h) && l.dark.since(after(-probeBound)) == yes
		switch {
		case h.runsSerf: // it is a member, although the model promises nothing for it
			if left.most++; l.works != yes {
				lost.most++
			}
		case l.gone.IsZero() && l.abrupt:
			left.least++
		case l.gone.IsZero(), l.isFinal():
		case answers == no && l.abrupt:
			lost.least++
			fallthrough
		default:
			lost.most++
		}
		if answers != no {
			left.most++
		}
	}
	o.outnumbered.record(min(known(o.running), either(known(lost.least > left.most), known(lost.most > left.least))))
	o.alone.record(min(known(o.running), either(known(left.least == 1), known(left.most == 1))))
	if !passed(o.joined) && (lost.most > 0 || left.most == 1) {
		o.joined = after(m.failureBound() + startBound)
	}
}

func (m *model) trackLoss(o, h *member) {
	l, now := &o.links[h.index].loss, time.Now()
	switch answers, alive := m.answers(o, h), m.alive(o, h); {
	case answers == yes && alive == yes:
		*l = loss{abrupt: o.running}
	case answers == yes && (l.gone.IsZero() || l.isFinal()): // it is about to join
		*l = loss{}
	case answers != no:
		*l = loss{gone: now}
	case l.gone.IsZero():
		l.gone = now
	case l.isFinal():
	case !o.running:
		*l = loss{gone: now}
	case l.noticed.IsZero() && alive == no:
		l.noticed = now
	case l.noticed.IsZero():
	case o.outnumbered.since(l.gone) == no && passed(l.noticed.Add(gradualGap)),
		!m.mayBeCutOff(o) && passed(l.noticed.Add(m.rejoin)):
		l.final = now
	case o.outnumbered.now() == maybe && passed(l.noticed.Add(gradualGap)): // the loss may have been gradual
		l.abrupt = false
	}
}

// notice records the failures that o shows before the bound. That only adds to what it must do.
func (m *model) notice(o *member, view client.View) {
	for _, listed := range view.Members {
		l := &o.links[hostIndex(listed.Name)]
		if listed.Status == "failed" && l.abrupt && !l.gone.IsZero() && l.noticed.IsZero() {
			l.noticed = time.Now()
		}
	}
}

// struck must be called before a start, stop or fault. lossOnly means that it only takes members away.
func (m *model) struck(lossOnly bool) {
	if time.Since(m.strike.at) > atOnce {
		m.strike = strike{time.Now(), m.connected() && passed(m.settled())}
	}
	m.strike.clean = m.strike.clean && lossOnly
	for _, o := range m.members {
		for i := range o.links {
			l := &o.links[i]
			if l.rebooted = false; !l.isFinal() { // the removal may not arrive
				l.final = time.Time{}
			}
			if !passed(l.removed) {
				l.removed = time.Time{}
			}
		}
	}
}

// announced applies that h begins to leave.
func (m *model) announced(h *member) {
	m.struck(false)
	m.forget(h)
	for _, o := range m.peers(h) {
		if l := &o.links[h.index]; l.gone.IsZero() && l.abrupt && passed(o.settled) {
			l.loss = loss{gone: time.Now(), final: time.Now()}
		}
	}
}

// removed applies that an operator has run force-leave for h on the host by.
func (m *model) removed(by, h *member) {
	m.strike.clean, h.expelled = false, !m.connected()
	m.forget(h)
	for _, o := range m.peers(h) {
		if l := &o.links[h.index]; o.running && m.alive(o, by) == yes && m.alive(o, h) == no {
			if l.removed = after(m.spread(o, by)); !l.isFinal() {
				l.final = l.removed
			}
		}
	}
}

// mayBeCutOff reports whether o may have lost most of its members at once, or has just got them back.
func (m *model) mayBeCutOff(o *member) bool { return o.outnumbered.since(after(-m.rejoin)) != no }

// lostMost reports whether o has lost most of its members at once.
func (m *model) lostMost(o *member) bool {
	end := m.strike.at.Add(atOnce)
	return m.strike.clean && passed(end) && !passed(m.strike.at.Add(m.retention)) && o.outnumbered.since(end) == yes
}

// cutOff reports whether o must know that.
func (m *model) cutOff(o *member) bool {
	return m.lostMost(o) && passed(m.strike.at.Add(m.failureBound()))
}

// anyLost reports whether f is true for a member whose loss counts for o.
func (m *model) anyLost(o *member, f func(*member, *link) bool) bool {
	return slices.ContainsFunc(m.peers(o), func(h *member) bool {
		l := &o.links[h.index]
		return !l.gone.IsZero() && !l.isFinal() && f(h, l)
	})
}

// silenced reports whether no lost member even refuses the gossip port of o.
func (m *model) silenced(o *member) bool {
	return !m.anyLost(o, func(h *member, l *link) bool { return !h.silent && (l.works == yes || m.fault.verb != "cut") })
}

// reachesLost reports whether an instance of a member that o has lost accepts connections.
func (m *model) reachesLost(o *member) bool {
	since := earliest(after(-probeBound), m.strike.at.Add(holdLimit-probeBound)) // later, only open ports are tried
	return m.anyLost(o, func(h *member, l *link) bool {
		for _, f := range h.facts {
			if f.qualifies.since(l.horizon) == yes && l.abrupt && l.accepts.since(since) == yes {
				return true
			}
		}
		return false
	})
}

// isolated reports whether o must refuse rollouts, and report to Terraform that its list is incomplete.
func (m *model) isolated(o *member) bool { return m.cutOff(o) && (m.silenced(o) || m.reachesLost(o)) }

// mustWarn reports whether o may not be ready.
func (m *model) mustWarn(o *member) bool {
	return m.isolated(o) && (!passed(m.strike.at.Add(holdLimit)) || m.reachesLost(o) || o.alone.now() == yes)
}

// mustBeReady reports whether no fault explains that o is not ready.
func (m *model) mustBeReady(o *member) bool {
	return m.healthy() || passed(latest(o.joined, o.unsure, o.slow, o.waits)) && !m.mayBeCutOff(o)
}

// mayBeStale reports whether the holds of o may have ended while members are still lost. It is then
// ready, but has errors in place of empty answers.
func (m *model) mayBeStale(o *member) bool {
	return m.mayBeCutOff(o) && o.outnumbered.before(after(-holdLimit)) != no
}

// mayHold reports whether o may count h as alive, although it cannot reach it.
func (m *model) mayHold(o, h *member) bool {
	l := o.links[h.index]
	return !l.isFinal() && m.mayBeCutOff(o) && !passed(l.gone.Add(m.failureBound()+holdLimit))
}

// mayKeep reports whether o may hold the last instances of a service on h, although it reaches most members.
func (m *model) mayKeep(o, h *member) bool {
	l := o.links[h.index]
	return m.alive(o, h) != yes && (l.removed.IsZero() || !passed(l.removed)) && !l.lapsed
}

// pastLimit reports whether o must have stopped connecting to the instances of h.
func (m *model) pastLimit(o, h *member) bool {
	gone := o.links[h.index].gone
	return !gone.IsZero() && passed(gone.Add(m.failureBound()+holdLimit))
}

// keeps reports whether an answer may have an instance of an unreachable member, because it is among the
// last, or belongs to most of its service.
func (v *verdict) keeps(h *member, a answer) bool {
	l := v.o.links[h.index]
	probed := earliest(time.Now(), l.gone.Add(holdLimit))
	works := l.accepts.since(probed.Add(-probeBound)) != no || l.noticed.IsZero() || !passed(l.noticed.Add(firstProbe))
	failover := a.service == copiedService && v.o.copy.fallback.since(after(-judgeBound)) == yes
	return v.mayKeep(v.o, h) && works && (v.served(a) != yes || v.mayBeMost(a)) && !failover
}

// mayBeMost reports whether several unreachable members may have more open instances of a priority
// than the members that serve.
func (v *verdict) mayBeMost(a answer) bool {
	surplus, hosts := map[bool]int{}, map[*member]bool{} // by isPrimary
	for _, h := range v.members {
		l := v.o.links[h.index]
		open := v.mayKeep(v.o, h) && !v.pastLimit(v.o, h) && l.accepts.since(after(-probeBound)) != no
		for p, f := range h.facts {
			switch {
			case slots[p.slot()].service != a.service || h.cluster != v.o.cluster:
			case v.alive(v.o, h) == yes && f.qualifies.since(l.horizon.Add(-judgeBound)) == yes:
				surplus[isPrimary(p)]--
			case open && f.exists.since(l.horizon) != no:
				surplus[isPrimary(p)]++
				hosts[h] = true
			}
		}
	}
	return len(hosts) > 1 && (surplus[true] > 0 || surplus[false] > 0)
}

// mustKeep reports whether a closed gossip port, or the end of their agents, has taken all hosts of a
// service from the larger side.
func (v *verdict) mustKeep(h *member, a answer) bool {
	limit := min(holdLimit, v.retention)
	if v.connected() && !a.kept {
		limit = v.retention
	}
	behind := func(h *member) bool {
		l := v.o.links[h.index]
		closed := v.fault.has("gossip") && v.affected(h) != v.affected(v.o)
		stopped := v.connected() && !h.running && !h.left && !h.silent
		return l.abrupt && !l.gone.Before(v.strike.at) && l.removed.IsZero() && (closed || stopped)
	}
	if v.sites || !v.strike.clean || v.mayBeCutOff(v.o) || !behind(h) || v.o.links[h.index].accepts.since(v.strike.at) != yes ||
		!passed(v.strike.at.Add(v.failureBound())) || passed(v.strike.at.Add(limit)) {
		return false
	}
	for _, other := range v.members {
		for p := range other.facts {
			if slots[p.slot()].service == a.service && !behind(other) {
				return false
			}
		}
	}
	return true
}

// wrongHold returns why an answer may not have an instance of an unreachable member, or "".
func (v *verdict) wrongHold(p port, a answer) string {
	o, h := v.o, v.members[p.host()]
	l, recently := o.links[h.index], after(-probeBound)
	switch {
	case !v.mayHold(o, h):
		return "unreachable member"
	case l.accepts.since(recently) != no, o.alone.since(after(-v.rejoin)) != no && o.copy.up.since(recently) != yes && !v.reachesLost(o):
		return ""
	case p.slot() == polledSlot && l.refuses.since(recently) == yes:
		return "held although its port refuses"
	case v.served(a) == yes:
		return "held beside an instance that works"
	case a.service == copiedService && o.copy.fallback.since(after(-judgeBound)) == yes:
		return "held in place of a failover"
	}
	return ""
}

// served returns whether a service has an instance that o knows to work.
func (v *verdict) served(a answer) (t truth) {
	for _, h := range v.members {
		l := v.o.links[h.index]
		works := max(v.alive(v.o, h), known(v.reached(h)), min(maybe, l.accepts.since(after(-probeBound))))
		for p, f := range h.facts {
			if slots[p.slot()].service == a.service && h.cluster == v.o.cluster {
				t = max(t, min(works, f.qualifies.since(l.horizon.Add(-judgeBound))))
			}
		}
	}
	return t
}

// holds reports whether the rule for held instances applies to h.
func (v *verdict) holds(h *member) bool {
	l := v.o.links[h.index]
	return v.lostMost(v.o) && !passed(v.strike.at.Add(holdLimit)) && l.abrupt && !l.gone.Before(v.strike.at) && l.final.IsZero()
}

// reached reports whether the instances of h must be held, without a gap, because their ports accept.
func (v *verdict) reached(h *member) bool {
	return v.holds(h) && v.o.links[h.index].accepts.since(after(-probeBound)) == yes
}

// mustHold reports whether an answer must have an instance of an unreachable member, if it qualifies.
func (v *verdict) mustHold(p port, a answer) bool {
	h := v.members[p.host()]
	switch {
	case !v.holds(h):
		return false
	case a.reader == readerCatalog, v.reached(h):
		return true
	case !v.cutOff(v.o), v.sites: // the other site may serve; the verdicts about failover require an answer
		return false
	}
	refuses := v.o.links[h.index].refuses.since(after(-probeBound)) != no
	anyPort := v.anyLost(v.o, func(_ *member, l *link) bool { return l.accepts.since(after(-probeBound)) != no })
	offline := v.o.alone.now() == yes && !anyPort && (v.silenced(v.o) || v.fault.verb == "reject" && !v.fault.has("gossip"))
	return offline || v.isolated(v.o) && v.served(a) == no && len(a.ports) == 0 && !(p.slot() == polledSlot && refuses)
}

// returned reports whether an instance is listed although its member does not answer, and o has shown
// that while most members did.
func (v *verdict) returned(h *member) bool {
	l := v.o.links[h.index]
	return v.answers(v.o, h) == no && !l.noticed.IsZero() && l.isFinal()
}

// rebooted applies that h has its power back. It must follow started.
func (m *model) rebooted(h *member) {
	h.booted = time.Now()
	for slot := range h.instances { // the agent discards the reports to ttl checks
		i := &h.instances[slot]
		i.passes = min(i.passes, maybe)
		i.passed.least = time.Time{}
	}
	for _, o := range m.peers(h) {
		l := &o.links[h.index]
		l.rebooted = o.running && !l.noticed.IsZero() && m.connected() && passed(m.calm)
		l.untested = l.noticed.Add(firstProbe)
	}
}

// formerPrimary reports whether only a result from before a power cut can speak for an instance.
func (v *verdict) formerPrimary(p port, a answer) bool {
	h := v.members[p.host()]
	if !passed(v.o.links[h.index].untested) && v.served(a) != yes { // it is still held as the last instance
		return false
	}
	return p.slot() == polledSlot && v.o.links[h.index].rebooted && h.fit.since(h.booted) == no &&
		(!v.mayBeCutOff(v.o) || v.o.alone.since(after(-v.rejoin)) == no && v.served(a) == yes)
}
