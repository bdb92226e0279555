package promises

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// The bounds of docs/reference/failures.md for sites.
const (
	lostBound  = 4 * time.Second  // a gateway has a change of the other site, or reports that it is lost
	linkBound  = 10 * time.Second // a gateway has the copy of a site that it reaches
	staleLimit = 30 * time.Second // the setting of this test
)

// siteLog is what the model knows about the links between the sites.
type siteLog struct {
	sites             bool
	unlinked, lagging []int // hosts
	troubled          bool  // the network within a site has had a fault
	exported          map[port]*history
	pairs             [maxHosts][2]history // by gateway and address: the two reach each other
	reachable         [2]history           // by cluster: one of its gateways may reach the other site
	partial           [2]history           // by cluster: an agent that exports it may be isolated
}

// copyModel is what the model knows about the copy of one agent, since its start.
type copyModel struct {
	up, fallback history    // it shows the other site as up; that also has an instance, and a rule applies
	clear        history    // it agrees with its gateways on which of them are alive
	via          [2]history // it has each gateway as alive
	horizon      time.Time  // it must have all exports before this time
	fresh        time.Time  // when its copy was last marked as current
	listed       []port
	flips        map[port]int
}

// exports returns whether every agent that gateways may follow gives traffic to a port. It reports false
// if none runs, and the copies stay as they are.
func (m *model) exports(p port) (t truth, ok bool) {
	h := m.members[p.host()]
	if history := m.exported[p]; !h.running && history != nil && history.now() == yes {
		return maybe, true // an agent that leaves still exports that
	}
	for _, index := range gateways[h.cluster] {
		x := m.members[index]
		if !x.running {
			continue
		}
		one, alive := h.facts[p].qualifies.since(x.links[h.index].horizon), m.alive(x, h)
		held := alive == no && (m.mayHold(x, h) || m.mayKeep(x, h)) && x.links[h.index].accepts.since(after(-probeBound)) != no
		if held || h.returns+x.links[h.index].breaks >= flapReturns && alive == yes {
			alive = maybe
		}
		if one = min(one, alive); ok {
			one = either(one, t)
		}
		t, ok = one, true
	}
	return t, ok
}

func (m *model) advanceSites() {
	for _, h := range m.members {
		for p := range h.facts {
			if t, ok := m.exports(p); ok && slots[p.slot()].service == copiedService {
				if m.exported[p] == nil {
					m.exported[p] = new(history)
				}
				m.exported[p].record(t)
			}
		}
	}
	for cluster, own := range gateways {
		reachable := no
		for _, g := range own {
			for i, x := range gateways[1-cluster] {
				a, b := m.members[g], m.members[x]
				works := known(a.running && b.running && !slices.Contains(m.unlinked, g) && !slices.Contains(m.unlinked, x))
				reachable = max(reachable, works)
				if !passed(latest(a.joined, b.joined)) || slices.Contains(m.lagging, g) || slices.Contains(m.lagging, x) {
					works = min(works, maybe)
				}
				m.pairs[g][i].record(works)
			}
		}
		m.reachable[cluster].record(reachable)
		m.partial[cluster].record(known(slices.ContainsFunc(own[:], func(g int) bool { return m.mayBeCutOff(m.members[g]) })))
	}
	for _, o := range m.members {
		if o.running {
			m.advanceCopy(o)
		}
	}
}

func (m *model) advanceCopy(o *member) {
	a, b := m.members[gateways[o.cluster][0]], m.members[gateways[o.cluster][1]]
	agreed := m.alive(o, a) != maybe && m.alive(o, b) != maybe && (!a.running || m.alive(a, b) != maybe) && (!b.running || m.alive(b, a) != maybe)
	o.copy.clear.record(known(agreed))
	o.copy.via[0].record(m.alive(o, a))
	o.copy.via[1].record(m.alive(o, b))
}

// copyBound is the time in which a change at the other site's agent must reach o.
func (m *model) copyBound(o *member) time.Duration {
	bound := spreadBound
	for _, g := range gateways[o.cluster] {
		bound = max(bound, m.spread(o, m.members[g]))
	}
	return bound + lostBound
}

// linked reports whether one gateway must have served o all the time, whatever the others have done.
func (m *model) linked(o *member) bool {
	since := after(-linkBound - m.copyBound(o))
	for n, g := range gateways[o.cluster] {
		works := m.pairs[g][0].since(since) == yes || m.pairs[g][1].since(since) == yes
		if works && passed(o.joined) && o.copy.via[n].since(since) == yes && m.connected() && passed(m.calm) {
			return true
		}
	}
	return false
}

// checkSite compares the answers of o about the other site with the model.
func (m *model) checkSite(o *member, r siteReading) []violation {
	v, c := verdict{model: m, o: o}, &o.copy
	since := after(-m.copyBound(o))
	// An agent that has just started takes over what its cluster has agreed on before.
	agreed := c.clear.since(latest(since, o.changed.Add(time.Nanosecond))) == yes && m.gatewaysSettled(o, since)
	switch {
	case r.state != api.SiteUp && m.linked(o):
		v.add("sites: not up despite a gateway", "has the site as %q", r.state)
	case r.state == api.SiteUp && agreed && m.reachable[o.cluster].since(since) == no:
		v.add("sites: up, but unreachable", "has %v", r.remote[0])
	case r.state == api.SiteStale && !c.fresh.IsZero() && passed(c.fresh.Add(staleLimit+2*time.Second)):
		v.add("sites: stale for too long", "has %v", r.remote[0])
	case r.state == api.SiteDown && passed(o.joined) && !c.fresh.IsZero() && !passed(c.fresh.Add(staleLimit)):
		v.add("sites: no last copy", "has %v", r.remote[0])
	}
	v.checkPowerLoss(r)
	if r.state == api.SiteUp {
		if c.fresh = time.Now(); agreed {
			c.horizon = latest(c.horizon, since)
		}
	}
	if r.state == "" {
		c.horizon, c.fresh = time.Time{}, time.Time{}
		return v.found
	}
	for _, a := range r.remote {
		empty := len(a.ports) == 0
		switch {
		case a.failed && r.state == api.SiteUp && len(r.remote[0].ports) == 0 && m.partial[1-o.cluster].since(c.horizon) != no:
			v.checkCopy(a) // the error stands for an empty answer
		case a.failed && r.state == api.SiteUp, !a.failed && r.state == api.SiteDown:
			v.add("sites: answer differs from state", "has %v, and the site is %s", a, r.state)
		case a.reader == readerSRV && r.state == api.SiteStale && !empty && !r.stale:
			v.add("sites: stale answer is not marked", "has %v", a)
		case a.failed:
		case !slices.Equal(a.ports, r.remote[0].ports):
			v.add("sites: readers differ", "has %v, but %v", a, r.remote[0])
		default:
			v.checkCopy(a)
		}
	}
	return v.found
}

// checkPowerLoss requires that traffic leaves hosts without power in time, if the other site can take it.
func (v *verdict) checkPowerLoss(r siteReading) {
	c := &v.o.copy
	c.up.record(known(r.state == api.SiteUp))
	c.fallback.record(known(r.state == api.SiteUp && r.rule != nil && len(r.remote[0].ports) > 0))
	if !v.strike.clean || !passed(v.strike.at.Add(failoverBound)) || c.fallback.since(v.strike.at) != yes {
		return
	}
	for _, a := range r.queries {
		if slices.ContainsFunc(a.ports, func(p port) bool { h := v.members[p.host()]; return h.silent && h.cluster == v.o.cluster }) {
			v.add("failover: too late after a power loss", "has %v, but there %v", a, r.remote[0])
		}
	}
}

// gatewaysSettled reports whether no gateway of o has started or stopped shortly before a time.
func (m *model) gatewaysSettled(o *member, since time.Time) bool {
	return !slices.ContainsFunc(gateways[o.cluster][:], func(g int) bool {
		return latest(m.members[g].settled, m.members[g].unsure, m.calm, m.detected).After(since)
	})
}

// checkCopy finds each wrong "yes" and "no" in an answer about the other site.
func (v *verdict) checkCopy(a answer) {
	c := &v.o.copy
	for _, p := range a.ports {
		h := v.members[p.host()]
		if f := h.facts[p]; f == nil || h.cluster == v.o.cluster || f.qualifies.since(time.Time{}) == no {
			v.add("sites: wrong yes: never qualified", "lists %v: %v", p, a)
		} else if !c.horizon.IsZero() && v.exported[p] != nil && v.exported[p].since(c.horizon) == no {
			v.add("sites: wrong yes: outdated", "lists %v: %v", p, a)
		}
	}
	for p, exported := range v.exported {
		h := v.members[p.host()]
		if h.cluster == v.o.cluster {
			continue
		}
		listed := slices.Contains(a.ports, p)
		if !listed && exported.since(c.horizon) == yes {
			v.add("sites: wrong no: missing", "lacks %v: %v", p, a)
		}
		// If its host was never disturbed, each change of an answer needs one of the instance.
		if listed != slices.Contains(c.listed, p) {
			if c.flips[p]++; c.flips[p] > h.facts[p].qualifies.changes() && h.returns == 0 && !v.troubled && !v.o.copy.fresh.IsZero() {
				v.add("sites: an old copy has returned", "has changed %v %d times: %v", p, c.flips[p], a)
			}
		}
	}
	c.listed = a.ports
}

// changes returns how often a fact may have changed.
func (h history) changes() (n int) {
	last := no
	for i, c := range h {
		switch {
		case c.value == maybe && (i+1 == len(h) || h[i+1].value == last):
			n += 2
		case c.value != maybe && c.value != last:
			n, last = n+1, c.value
		}
	}
	return n
}

// routeModel is what one agent has shown of failover.
type routeModel struct {
	away      bool
	healthy   time.Time // since when enough local instances are listed
	notBefore time.Time // the earliest time at which the agent can have begun to wait
	read      time.Time
	local     []port // of the last reading
	after     time.Duration
	shown     time.Duration // the wait in the last reading, which may have applied until now
	minimum   int           // of the last reading
}

// due reports whether traffic must return without a change.
func (r *routeModel) due() bool {
	return r.away && !r.healthy.IsZero() && passed(r.healthy.Add(r.after+time.Second))
}

// checkFailover compares the answers of failover with those of the same agent about both sites.
func (m *model) checkFailover(o *member, route *routeModel, own reading, r siteReading) []violation {
	v, query := verdict{model: m, o: o}, r.queries[0]
	at := slices.IndexFunc(own.answers, func(a answer) bool { return a.reader == readerSRV && a.service == copiedService })
	if at < 0 {
		return nil
	}
	local, remote := own.answers[at], r.remote[0]
	lastResort := r.state == api.SiteStale && len(local.ports) == 0 && m.takesLastCopy(o, len(query.ports) > 0)
	if r.state != api.SiteUp && !lastResort || r.rule == nil {
		remote.ports = nil
	}
	for _, a := range r.queries[1:] {
		if !a.failed && !query.failed && !slices.Equal(a.ports, query.ports) {
			v.add("failover: "+a.reader+" differs from DNS", "has %v, but %v", a, query)
		}
	}
	away := len(query.ports) > 0 && slices.Equal(query.ports, remote.ports)
	if r.rule == nil || len(local.ports) < r.rule.MinHealthy {
		route.healthy = time.Time{}
	} else if route.healthy.IsZero() || route.after != time.Duration(r.rule.ReturnAfter) {
		route.healthy, route.notBefore = time.Now(), time.Now()
		if route.after != time.Duration(r.rule.ReturnAfter) || route.minimum != r.rule.MinHealthy {
			route.notBefore = route.read // the rule has changed at some time since
		}
		route.after = time.Duration(r.rule.ReturnAfter)
	}
	stayed := slices.DeleteFunc(slices.Clone(route.local), func(p port) bool { return !slices.Contains(local.ports, p) })
	if route.local = local.ports; !route.healthy.IsZero() && len(stayed) < r.rule.MinHealthy {
		route.healthy = time.Now() // concurrent requests may have removed one instance before they added another
	}
	wasAway := route.away
	switch route.away = away; {
	case len(query.ports) == 0 && len(local.ports)+len(remote.ports) > 0:
		v.add("failover: no answer", "has %v, but %v, and there %v", query, local, remote)
	case !away && !slices.Equal(query.ports, local.ports):
		v.add("failover: neither site", "has %v, but %v, and there %v", query, local, remote)
	case route.due(), away && !wasAway && !route.healthy.IsZero() && passed(route.healthy.Add(time.Millisecond)):
		v.add("failover: not local", "has %v, but %v", query, local)
	case wasAway && !away && !route.healthy.IsZero() && !passed(route.notBefore.Add(min(route.after, route.shown))) && len(remote.ports) >= r.rule.MinHealthy &&
		(max(r.rule.MinHealthy, route.minimum) == 1 || !m.mayFlap(o)):
		v.add("failover: early return", "has %v after %v", query, time.Since(route.healthy))
	}
	if route.minimum, route.read = 0, time.Now(); r.rule != nil {
		route.minimum, route.shown = r.rule.MinHealthy, time.Duration(r.rule.ReturnAfter)
	}
	return v.found
}

// takesLastCopy reports whether all gateways have failed for o. In doubt, its answer decides.
func (m *model) takesLastCopy(o *member, answered bool) bool {
	own := gateways[o.cluster]
	if slices.ContainsFunc(own[:], func(g int) bool { return m.members[g].running || m.mayHold(o, m.members[g]) }) || o.copy.clear.now() != yes {
		return answered && !m.linked(o)
	}
	return true
}

// mayFlap reports whether a member has returned so often that its instances may be healthy, but not listed.
func (m *model) mayFlap(o *member) bool {
	return slices.ContainsFunc(m.members[:], func(h *member) bool { return h.returns+o.links[h.index].breaks >= flapReturns })
}
