package promises

import (
	"slices"
	"time"
)

// The bounds of docs/guarantees.md. Change them there first.
const (
	localBound  = 200 * time.Millisecond // a change shows on its own agent
	spreadBound = 10 * time.Second       // a change or a started agent shows on all agents
	healBound   = 35 * time.Second       // the same during and after a partition, with the default intervals
	quickHeal   = 30 * time.Second       // with short ones
	slowBound   = 60 * time.Second       // all of these without UDP, or after a change of address
	holdLimit   = 5 * time.Minute        // an isolated agent keeps its answers
	flapReturns = 3                      // returns after which a member may be damped
)

// failureBound is the time until an unreachable member is out, or the agent is not ready.
func (m *model) failureBound() time.Duration {
	bound := 15 * time.Second
	for _, h := range m.members {
		if h.starts > 0 {
			bound += 5 * time.Second
		}
	}
	return bound
}

// presence is what the model knows about the agent of a host.
type presence struct {
	cluster int // 0 or 1
	running bool
	starts  int
	changed time.Time // the last start or stop
	settled time.Time // from then on, other agents must know about it
	unsure  time.Time // until then, nothing is promised about the member or its view of others
	slow    time.Time // until then, slowBound applies
	returns int       // how often others may have seen it fail
	links   [maxHosts]link

	wasReady bool // since its start
}

// link is the relation of an observer to another member.
type link struct {
	works   truth
	breaks  int
	settled time.Time // from then on, the observer must know whether the link works
	horizon time.Time // the observer must know all changes of the member before this time
}

// model says what each agent must know at the present time.
type model struct {
	members   [maxHosts]*member
	fault     step            // of the network
	calm      time.Time       // from then on, past faults of the network have no effect
	detected  time.Time       // until then, a new neighbor may pass on an unreachable member as alive
	hold      span[time.Time] // in this time, the hosts of the fault must know that they are isolated
	retention time.Duration   // reconnect_timeout
	rejoin    time.Duration   // healBound or quickHeal
	writeLog
	rolloutLog
	siteLog
	events []*event
}

func newModel() *model {
	m := &model{siteLog: siteLog{exported: map[port]*history{}}}
	for h := range m.members {
		m.members[h] = &member{index: h, facts: map[port]*facts{}}
		for other := range maxHosts {
			m.members[h].links[other].works = yes
		}
	}
	return m
}

func passed(t time.Time) bool            { return !time.Now().Before(t) }
func after(d time.Duration) time.Time    { return time.Now().Add(d) }
func (m *model) affected(h *member) bool { return slices.Contains(m.fault.hosts, h.index) }

// advance must be called when time has passed, and after each change.
func (m *model) advance() {
	for _, o := range m.members {
		if o.starts == 0 {
			continue
		}
		o.record()
		if m.fault.verb == "noudp" && m.affected(o) {
			o.slow = after(m.rejoin)
		}
		for _, h := range m.members {
			if l := &o.links[h.index]; o.running && h.running && m.alive(o, h) == yes {
				l.horizon = latest(l.horizon, after(-m.spread(o, h)))
			}
		}
	}
	if m.sites {
		m.advanceSites()
	}
}

// spread returns the time in which a change at h must reach o.
func (m *model) spread(o, h *member) time.Duration {
	switch {
	case o == h:
		return localBound
	case !passed(o.slow) || !passed(h.slow):
		return slowBound
	case !m.connected() || !passed(m.calm):
		return m.rejoin
	}
	return spreadBound
}

// alive returns whether the observer o must treat h as alive.
func (m *model) alive(o, h *member) truth {
	l := o.links[h.index]
	switch {
	case !passed(h.unsure):
		return maybe
	case o == h:
		return yes
	case !passed(latest(o.unsure, h.settled, l.settled)):
		return maybe
	case !passed(m.calm) && (m.fault.verb == "noudp" || m.fault.verb == "slow") && (m.affected(o) || m.affected(h)):
		return maybe // a false report of a failure cannot be verified in time
	case m.spread(o, h) == slowBound && !passed(h.changed.Add(slowBound)) && h.changed.After(o.changed):
		return maybe
	}
	alive := min(known(h.running), l.works)
	if !passed(m.detected) {
		return max(alive, maybe)
	}
	return alive
}

// isolated reports whether o must know that it is on the smaller side of a partition.
func (m *model) isolated(o *member) bool {
	return m.affected(o) && passed(m.hold.least) && !passed(m.hold.most)
}

// settled returns when all bounds will have passed, if the network works.
func (m *model) settled() time.Time {
	t := m.calm
	for _, h := range m.members {
		t = latest(t, h.settled, h.unsure, h.slow)
	}
	return t
}

// healthy reports whether all agents run, and no fault has an effect any more.
func (m *model) healthy() bool {
	stopped := func(h *member) bool { return h.starts > 0 && !h.running }
	return m.connected() && passed(m.settled()) && !slices.ContainsFunc(m.members[:], stopped)
}

func (m *model) connected() bool { return len(m.fault.hosts) == 0 || m.fault.verb == "slow" }

func (m *model) started(h *member, wiped, moved bool) {
	h.restore(wiped)
	m.reopen(h, wiped || h.starts == 0)
	if wiped || h.starts == 0 {
		m.firstJoin(h)
	}
	h.starts++
	h.copy = copyModel{flips: map[port]int{}}
	h.running, h.wasReady, h.changed, h.settled = true, false, time.Now(), after(spreadBound)
	if !m.connected() || !passed(m.calm) { // its first peer may have a wrong view
		h.unsure = latest(h.unsure, after(m.rejoin))
	}
	if moved {
		h.unsure = after(slowBound)
	}
	for i := range h.links {
		h.links[i].horizon = time.Time{}
	}
	m.hold.most = time.Time{}
}

func (m *model) stopped(h *member) {
	for _, o := range m.members { // an agent that has just started may never have reached h
		if o != h && !passed(o.settled) {
			o.links[h.index].horizon = time.Time{}
		}
	}
	m.excuseEvents(h)
	h.returns++
	h.running, h.changed, h.settled = false, time.Now(), after(m.failureBound())
	m.hold.most = time.Time{}
}

// suspend promises nothing about h for d, and until it has rejoined.
func (m *model) suspend(h *member, d time.Duration) {
	h.returns++
	m.troubled = true
	h.unsure = latest(h.unsure, after(d+m.rejoin))
	m.calm = latest(m.calm, h.unsure)
	m.hold.most = time.Time{}
}

// disturbed replaces the fault of the network.
func (m *model) disturbed(fault step) {
	wasHealthy := m.healthy()
	if !m.connected() {
		m.calm = latest(m.calm, after(m.rejoin))
	}
	before := m.fault
	m.fault, m.hold, m.troubled = fault, span[time.Time]{}, m.troubled || len(fault.hosts) > 0
	m.passOn(before)
	m.relink()
	majority := 0
	for _, o := range m.members {
		if o.running && m.affected(o) {
			majority--
		} else if o.running {
			majority++
		}
	}
	// Refused connections look like stopped agents, unless the agent hears no member at all.
	if wasHealthy && majority > 0 && !m.twoClusters() && (fault.verb == "cut" || fault.verb == "reject" && len(fault.hosts) == 1) {
		m.hold = span[time.Time]{after(m.failureBound()), after(min(holdLimit, m.retention))}
	}
}

// passOn counts a return for each member that stays unreachable while one of its neighbors changes
// sides: that one reports it as alive. Call it before relink.
func (m *model) passOn(before step) {
	together := func(fault step, a, b *member) bool {
		return slices.Contains(fault.hosts, a.index) == slices.Contains(fault.hosts, b.index)
	}
	for _, o := range m.members {
		for _, h := range m.members {
			carrier := func(c *member) bool { return c.running && together(before, c, h) && together(m.fault, c, o) }
			if l := &o.links[h.index]; l.works != yes && !together(m.fault, o, h) && slices.ContainsFunc(m.members[:], carrier) {
				l.breaks++
			}
		}
	}
}

// relink applies a change of the network's fault or of the clusters to the links.
func (m *model) relink() {
	across := yes
	switch m.fault.verb {
	case "cut", "reject":
		across = no
	case "oneway":
		across = maybe
	}
	for _, o := range m.members {
		for _, h := range m.members {
			works := min(known(o.cluster == h.cluster), max(across, known(m.affected(o) == m.affected(h))))
			if l := &o.links[h.index]; l.works != works {
				l.works, l.settled = works, after(m.rejoin)
				m.detected = after(m.failureBound())
				if works != yes {
					l.breaks++
					if !passed(o.settled) && !o.wasReady { // it may never have reached h
						l.horizon = time.Time{}
					}
				}
			}
		}
	}
}

// place puts a host into a cluster before its first start.
func (m *model) place(h *member, cluster int) {
	if h.starts > 0 || h.cluster == cluster {
		return
	}
	h.cluster = cluster
	for _, o := range m.members {
		works := known(o.cluster == cluster)
		o.links[h.index], h.links[o.index] = link{works: works}, link{works: works}
	}
	m.relink()
}
