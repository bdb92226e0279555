package promises

import (
	"slices"
	"time"
)

// The bounds of docs/reference/failures.md. Change them there first.
const (
	localBound  = 200 * time.Millisecond // a change shows on its own agent
	spreadBound = 10 * time.Second       // a change or a started agent shows on all agents
	healBound   = 35 * time.Second       // the same during and after a partition, with the default intervals
	quickHeal   = 30 * time.Second       // with short ones
	slowBound   = 60 * time.Second       // all of these without UDP, or after a change of address
	resultAge   = time.Minute            // keep_critical outlasts a stop of the agent, unless it leaves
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
	cluster  int // 0 or 1
	running  bool
	expelled bool // force-leave has named it during the present partition
	left     bool // it last stopped with a leave
	starts   int
	changed  time.Time // the last start or stop
	settled  time.Time // from then on, other agents must know about it
	unsure   time.Time // until then, nothing is promised about the member or its view of others
	slow     time.Time // until then, slowBound applies
	returns  int       // how often others may have seen it fail
	links    [maxHosts]link
	quorum
	founding
	waits time.Time // until then, it may wait for a host with the entries

	wasReady bool // since its start
}

// link is the relation of an observer to another member.
type link struct {
	works   truth
	breaks  int
	settled time.Time // from then on, the observer must know whether the link works
	horizon time.Time // the observer must know all changes of the member before this time
	loss
	contact
	accepts, refuses history   // the ports of its instances
	dark             history   // its host neither accepts nor refuses on the gossip port
	rebooted         bool      // the observer had marked it as failed, and its start is the latest event
	untested         time.Time // until then, the observer may still wait for its first connection to the old host
}

// model says what each agent must know at the present time.
type model struct {
	members   [maxHosts]*member
	fault     step      // of the network
	calm      time.Time // from then on, past faults of the network have no effect
	detected  time.Time // failureBound after the last change of a partition
	strike    strike
	lastStep  time.Time     // see stepped
	retention time.Duration // reconnect_timeout
	rejoin    time.Duration // healBound or quickHeal
	invited   bool          // hosts are set up by gossip init and gossip join
	unlisted  bool          // they have only the seeds of their invitations
	awaits    bool          // await_entry_handlers has its default; otherwise it is false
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
	if m.unlisted {
		m.advanceContacts()
	}
	for _, o := range m.members {
		if o.starts == 0 {
			continue
		}
		m.advanceCatchUp(o)
		o.record()
		if m.fault.verb == "noudp" && m.affected(o) {
			o.slow = after(m.rejoin)
		}
		if m.fault.verb == "slow" && m.affected(o) && !passed(m.calm) { // it cannot disprove an old report of its failure in time
			o.unsure = latest(o.unsure, m.calm)
		}
		m.advanceLosses(o)
		if m.invited {
			m.advanceFounding(o)
		}
		for _, h := range m.members {
			if l := &o.links[h.index]; o.running && h.running && m.alive(o, h) == yes {
				l.horizon = latest(l.horizon, m.due(o, h))
			}
		}
	}
	if m.sites {
		m.advanceSites()
	}
}

// due returns the time before which o must know all changes of h. An agent that starts just after a
// partition gets them from any member, which may still have the old results of h.
func (m *model) due(o, h *member) time.Time {
	due := after(-m.spread(o, h))
	if o == h || passed(o.settled) || !m.connected() || passed(m.calm) {
		return due
	}
	for _, source := range m.peers(o) {
		if l := source.links[h.index]; source.running && !passed(l.settled) && l.horizon.Before(due) {
			due = l.horizon
		}
	}
	return due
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
	case m.spread(o, h) == slowBound && !passed(h.changed.Add(slowBound)) && h.changed.After(o.changed):
		return maybe
	}
	alive := min(known(h.running), l.works)
	if !passed(m.detected) {
		return max(alive, maybe)
	}
	return alive
}

// settled returns when all bounds will have passed, if the network works.
func (m *model) settled() time.Time {
	t := m.calm
	for _, h := range m.members {
		t = latest(t, h.settled, h.unsure, h.slow, h.waits)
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
	m.struck(false)
	h.restore(wiped)
	m.beginCatchUp(h, wiped || h.starts == 0)
	m.reopen(h, wiped || h.starts == 0)
	if wiped || h.starts == 0 {
		m.firstJoin(h)
	} else {
		m.diverge(h)
	}
	h.starts++
	h.runsSerf = false
	h.eventClock = eventClock{}
	h.copy = copyModel{flips: map[port]int{}}
	h.running, h.wasReady, h.changed, h.settled = true, false, time.Now(), after(spreadBound)
	if wiped || h.left && !m.invited {
		h.forgetOthers()
	}
	if moved {
		m.forget(h)
		h.unsure = after(slowBound)
	}
	h.joined = latest(h.settled, h.unsure)
	for i := range h.links {
		h.links[i].horizon = time.Time{}
	}
}

func (m *model) stopped(h *member) {
	m.struck(true)
	for _, o := range m.members { // an agent that has just started may never have reached h
		if o != h && !passed(o.settled) {
			o.links[h.index].horizon, o.links[h.index].abrupt = time.Time{}, false
		}
	}
	m.excuseEvents(h)
	h.returns++
	h.running, h.changed, h.settled = false, time.Now(), after(m.failureBound())
}

// suspend promises nothing about h for d, and until it has rejoined.
func (m *model) suspend(h *member, d time.Duration) {
	m.struck(false)
	h.returns++
	m.troubled = true
	h.unsure = latest(h.unsure, after(d+m.rejoin))
	m.calm = latest(m.calm, h.unsure)
}

// disturbed replaces the fault of the network.
func (m *model) disturbed(fault step) {
	if !m.connected() || len(fault.hosts) > 0 {
		m.struck(m.connected() && (fault.verb == "cut" || fault.verb == "reject"))
	}
	if !m.connected() {
		m.calm = latest(m.calm, after(m.rejoin))
	}
	m.fault, m.troubled = fault, m.troubled || len(fault.hosts) > 0
	m.relink()
	for _, h := range m.members {
		if h.expelled { // it must refute the operator's word when that reaches its side
			m.suspend(h, 0)
			h.expelled = !m.connected()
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
					l.met = time.Time{}                    // only seeds must end a partition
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
