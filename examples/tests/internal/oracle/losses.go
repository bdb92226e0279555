package oracle

import (
	"maps"
	"slices"
	"time"
)

// The bounds and defaults of the manual that apply when hosts are lost.
const (
	// Failover is the time until DNS and HAProxy use the next site.
	Failover = 15 * time.Second
	// Gradual is the time between two losses that count as separate.
	Gradual = 4 * time.Second

	staleLimit  = 5 * time.Minute  // dns_stale_limit
	returnAfter = 30 * time.Second // of a failover rule
)

// The kinds of harm when hosts are lost.
const (
	DeadAddress   Kind = "dead address"
	LostAddress   Kind = "lost address"
	WrongSite     Kind = "wrong site"
	FormerPrimary Kind = "former primary"
	MissedRun     Kind = "missed handler run"
)

// Answer is what a client gets from an agent.
type Answer struct {
	Asked time.Time
	Ready bool     // both before and after the lookups
	Web   []string // addresses of web.service; none after an error
	Query []string // addresses of web.query
	// Denied means that web.service has no address, and that this is no error.
	Denied bool
}

// refuses reports whether the agent is not ready, and gives only errors.
func (a Answer) refuses() bool { return !a.Ready && !a.Denied && len(a.Web)+len(a.Query) == 0 }

// Cut is a fault of the network between the smaller part of a cluster and its other hosts.
type Cut struct {
	Side []string
	// GossipOnly is set if only the gossip port is closed, so that the services still work.
	GossipOnly bool
	// Keeps is set if the operator has told gossip-lbsync to keep servers that pass their checks.
	Keeps bool

	at time.Time
}

// presence is what the operator has done to a host, and what its agent has shown since.
type presence struct {
	startedAt  time.Time // the start of its agent; zero from the moment at which that is to stop
	lostAt     time.Time // when it was switched off, if it is off
	inMassLoss bool      // it was lost together with at least half of its cluster
	removed    bool      // by force-leave
	drained    bool
	demoted    bool // another host became the primary while it was off
	// seedless is set if its agent has started without its members, while no other seed had power.
	seedless bool
	wan      string          // its address for other sites, if that differs
	wasReady bool            // it was ready since its start
	joined   bool            // it was ready or has listed an instance since its start
	dropped  map[string]bool // unreachable hosts that it has stopped listing
}

// losses is the state of a drill in which hosts lose power or their network.
type losses struct {
	edge      string    // the host of the load balancer
	began     time.Time // when the procedure began
	lastStep  time.Time // the last step; older answers are not judged
	repairDue time.Time // when the last repair must show on all agents
	cut       *Cut      // nil while the network works
	// minimum is that of the failover rule, or 0 without a rule that is meant to work.
	minimum int
	ruleDue time.Time // from then on, clients must get the site that the rule selects
}

// ProcedureBegins records that the fleet is complete. Hosts that broke earlier excuse no request.
func (o *Oracle) ProcedureBegins(edge string, now time.Time) {
	defer o.lock()()
	o.losses.edge = edge
	o.losses.began = now
	o.losses.lastStep = now
	o.outages = nil
}

// hostsWhere returns the IDs of the hosts of a cluster that match.
func (o *Oracle) hostsWhere(cluster string, match func(id string, h *host) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o.hosts)), func(id string) bool {
		return o.hosts[id].Cluster != cluster || !match(id, o.hosts[id])
	})
}

// detectionTime is the time until an unreachable member of a cluster gets no traffic.
func (o *Oracle) detectionTime(cluster string) time.Duration {
	members := o.hostsWhere(cluster, func(string, *host) bool { return true })
	return 15*time.Second + time.Duration(len(members))*5*time.Second
}

// Stopping records that the operator is about to stop an agent.
func (o *Oracle) Stopping(id string, now time.Time) {
	defer o.lock()()
	o.host(id).startedAt = time.Time{}
	o.losses.lastStep = now
	o.postponeRule(now.Add(Rejoin))
}

// Seedless records that an agent has just started without its members, while no other seed has power.
// Unless a member finds it, it must refuse to answer. It may never give a shorter answer.
func (o *Oracle) Seedless(id string) {
	defer o.lock()()
	o.host(id).seedless = true
}

// Refounded records that the last host of a cluster, which has no data, is about to become its seed.
// The entries and the failover rule have gone with the other hosts.
func (o *Oracle) Refounded(cluster string, now time.Time) {
	defer o.lock()()
	clear(o.writeLog(cluster).writes)
	o.postponeRule(now.Add(Rejoin))
}

// postponeRule gives the failover rule, if there is one, at least until due to take effect.
func (o *Oracle) postponeRule(due time.Time) {
	if o.losses.minimum > 0 && due.After(o.losses.ruleDue) {
		o.losses.ruleDue = due
		o.extendDeadline(due)
	}
}

// Loses records that hosts of one cluster are about to lose power together, at least Gradual after
// the last loss. It returns the time from which no agent may list them.
func (o *Oracle) Loses(now time.Time, ids ...string) time.Time {
	defer o.lock()()
	cluster := o.host(ids[0]).Cluster
	running := o.hostsWhere(cluster, func(_ string, h *host) bool { return h.running })
	for _, id := range ids {
		h := o.host(id)
		h.startedAt = time.Time{}
		h.lostAt = now
		h.inMassLoss = 2*len(ids) >= len(running)
	}
	o.losses.lastStep = now

	due := now.Add(o.detectionTime(cluster))
	switch {
	case cluster == o.backupCluster:
		// The hosts are in the other site. After that site has detected the loss, the update needs
		// up to the time Change to reach the local agents.
		o.addOutage(now, due.Add(Change+failedGrace))
		o.postponeRule(due.Add(Change))
	case o.servingCluster() != o.localCluster:
		// Too few local instances remain, so the traffic must fail over.
		o.losses.ruleDue = now.Add(Failover)
	default:
		// The traffic stays local. Until the loss is detected, web.query may have the lost hosts.
		o.postponeRule(due)
	}
	return due
}

// Removed records that the operator has removed a lost host with force-leave.
func (o *Oracle) Removed(id string, now time.Time) {
	defer o.lock()()
	o.host(id).removed = true
	o.losses.repairDue = now.Add(Change)
	o.extendDeadline(o.losses.repairDue)
}

// Returns records that a lost host is about to get power again.
func (o *Oracle) Returns(id string, now time.Time) {
	defer o.lock()()
	h := o.host(id)
	h.lostAt = time.Time{}
	h.inMassLoss = false
	h.removed = false
	o.repair(now)
	o.postponeRule(now.Add(Rejoin + returnAfter))
}

// repair records that a host or the network returns. Agents may list dropped hosts again, and have
// the time Rejoin to do so.
func (o *Oracle) repair(now time.Time) {
	o.losses.lastStep = now
	o.losses.repairDue = now.Add(Rejoin)
	o.extendDeadline(o.losses.repairDue)
	for _, h := range o.hosts {
		clear(h.dropped)
	}
}

// Cuts records that the network of the load balancer's cluster is about to be cut. It returns the time
// from which no agent may list a host that it does not reach.
func (o *Oracle) Cuts(c Cut, now time.Time) time.Time {
	defer o.lock()()
	c.at = now
	o.losses.cut = &c
	o.losses.lastStep = now
	due := now.Add(o.detectionTime(o.localCluster))
	if !c.GossipOnly {
		o.addOutage(now, due.Add(failedGrace))
	}
	return due
}

// Heals records that the network is about to work again.
func (o *Oracle) Heals(now time.Time) {
	defer o.lock()()
	if o.balancerStranded() {
		o.addOutage(now, now.Add(Rejoin))
	}
	o.losses.cut = nil
	o.repair(now)
}

// cutOff reports whether a host is on the smaller side of a cut.
func (o *Oracle) cutOff(id string) bool {
	return o.losses.cut != nil && slices.Contains(o.losses.cut.Side, id)
}

// apart reports whether a cut separates two hosts.
func (o *Oracle) apart(a, b string) bool { return o.cutOff(a) != o.cutOff(b) }

// balancerStranded reports whether a cut leaves the load balancer no server that it can reach.
func (o *Oracle) balancerStranded() bool {
	return o.losses.cut != nil && !o.losses.cut.GossipOnly &&
		!slices.ContainsFunc(o.working(o.localCluster), func(id string) bool { return !o.apart(id, o.losses.edge) })
}

// working returns the hosts of a cluster whose instances are meant to get traffic.
func (o *Oracle) working(cluster string) []string {
	return o.hostsWhere(cluster, func(_ string, h *host) bool { return h.Web && h.lostAt.IsZero() && !h.drained })
}

// steady reports whether the agent of a host has run for long enough that all bounds have passed.
// An agent that starts without its data, and reaches no seed, only reports errors.
func (o *Oracle) steady(h *host, now time.Time) bool {
	if h.startedAt.IsZero() {
		return false
	}
	if h.startedAt.Before(o.losses.began) {
		return true // it has run since the set-up
	}
	return h.joined && now.Sub(h.startedAt) > Rejoin
}

// neighbours returns the steady hosts that an agent reaches, with its own.
func (o *Oracle) neighbours(id string, now time.Time) []string {
	return o.hostsWhere(o.hosts[id].Cluster, func(other string, h *host) bool {
		return o.steady(h, now) && !o.apart(id, other)
	})
}

// reachesOthers reports whether an agent reaches a steady host other than its own.
func (o *Oracle) reachesOthers(id string, now time.Time) bool {
	return len(without(o.neighbours(id, now), id)) > 0
}

// Answered judges what an agent answers while hosts are lost: the addresses of web, the site that
// the failover rule selects, and whether the agent is ready. It returns the first finding.
func (o *Oracle) Answered(id string, a Answer) *Finding {
	defer o.lock()()
	agent := o.host(id)
	// Ignore answers during the set-up, of an agent that is stopping, or from before the last step.
	if o.losses.began.IsZero() || agent.startedAt.IsZero() || a.Asked.Before(o.losses.lastStep) {
		return nil
	}

	// An agent that has started without saved members or a live seed may refuse to answer until it
	// finds its cluster. From its first real answer, the failover rule gets time to take effect.
	if agent.seedless && !agent.joined {
		if a.refuses() {
			return nil
		}
		o.postponeRule(a.Asked.Add(Rejoin))
	}
	agent.joined = agent.joined || a.Ready || len(a.Web) > 0

	for _, other := range o.hostsWhere(agent.Cluster, func(_ string, h *host) bool { return h.Web }) {
		if f := o.judgeDead(id, other, a); f != nil {
			return f
		}
		if f := o.judgeWorking(id, other, a); f != nil {
			return f
		}
	}
	if f := o.judgeQuery(id, a); f != nil {
		return f
	}
	return o.judgeReady(id, a)
}

// judgeDead checks an answer of the agent on host id for the address of host other. If that host is
// unreachable, the agent must drop it within the detection time, and must not list it again.
func (o *Oracle) judgeDead(id, other string, a Answer) *Finding {
	agent := o.hosts[id]
	h := o.hosts[other]
	since := o.unreachableSince(id, other)
	// There is nothing to judge if the host is reachable, or if the agent is so isolated that it
	// may keep its last known instances.
	if since.IsZero() || o.mayHold(id, other, a.Asked) {
		delete(agent.dropped, other)
		return nil
	}

	if !slices.Contains(a.Web, h.Addr) {
		// An empty answer may be an error, so it does not show that the agent has dropped the host.
		agent.dropped[other] = agent.dropped[other] || len(a.Web) > 0
		return nil
	}

	// A dropped host may return only on an agent that has restarted since, and is not ready.
	restarting := agent.startedAt.After(since) && !a.Ready
	if agent.dropped[other] && !restarting {
		return newFinding(DeadAddress, id, "lists %s again, which it cannot reach since %s: %v",
			other, since.Format(time.TimeOnly), a.Web)
	}

	// The time for the detection counts from the loss, or from a later start of the agent.
	elapsed := min(a.Asked.Sub(since), a.Asked.Sub(agent.startedAt))
	if elapsed > o.detectionTime(agent.Cluster) {
		return newFinding(DeadAddress, id, "still lists %s, which it cannot reach since %s: %v",
			other, since.Format(time.TimeOnly), a.Web)
	}
	return nil
}

// unreachableSince returns when host other lost power, or else when a cut of all ports separated it
// from host id. It returns the zero time if id can reach it.
func (o *Oracle) unreachableSince(id, other string) time.Time {
	if lostAt := o.hosts[other].lostAt; !lostAt.IsZero() {
		return lostAt
	}
	if o.apart(id, other) && !o.losses.cut.GossipOnly {
		return o.losses.cut.at
	}
	return time.Time{}
}

// mayHold reports whether the agent id may keep the unreachable host other in its answers. It may
// if it reaches no other member or no working instance, unless it has seen that host fail while
// most members answered.
func (o *Oracle) mayHold(id, other string, now time.Time) bool {
	agent := o.hosts[id]
	h := o.hosts[other]
	sawLoss := !h.lostAt.IsZero() && !h.inMassLoss && agent.startedAt.Before(h.lostAt)
	if sawLoss {
		return false
	}

	near := o.neighbours(id, now)
	reachesMember := len(without(near, id)) > 0
	reachesInstance := slices.ContainsFunc(o.working(agent.Cluster), func(w string) bool {
		return slices.Contains(near, w)
	})
	return !reachesMember || !reachesInstance
}

func without(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id })
}

// judgeWorking checks an answer of the agent on host id for the address of host other. It returns a
// finding if the address is missing, although that host works and the agent has to list it.
func (o *Oracle) judgeWorking(id, other string, a Answer) *Finding {
	agent := o.hosts[id]
	h := o.hosts[other]
	if slices.Contains(a.Web, h.Addr) {
		return nil
	}
	// The host may be missing if it is drained, its agent is stopped or new, or a repair still
	// spreads.
	if h.drained || !o.steady(h, a.Asked) || a.Asked.Before(o.losses.repairDue) {
		return nil
	}

	if o.apart(id, other) {
		return o.judgeMissingAcrossCut(id, other, a)
	}

	// The agent reaches the host, so it must list it once the agent has run for long enough. An
	// agent that has started without seeds must do so as soon as it answers at all.
	answersWithoutSeeds := agent.seedless && !a.refuses()
	if o.steady(agent, a.Asked) || answersWithoutSeeds {
		return newFinding(LostAddress, id, "does not list %s, which it reaches: %v", other, a.Web)
	}
	return nil
}

// judgeMissingAcrossCut judges an answer of the agent on host id that lacks host other, which works
// but is on the far side of a network cut.
func (o *Oracle) judgeMissingAcrossCut(id, other string, a Answer) *Finding {
	agent := o.hosts[id]
	cut := o.losses.cut
	if !o.cutOff(id) {
		return nil // an agent on the larger side may drop the host
	}
	if !cut.GossipOnly && len(cut.Side) > 1 {
		return nil // so may an agent that is not alone on its side, if all ports are cut
	}

	// The agent is alone, or only the gossip port is closed. It must not report ready while the host
	// is missing. If it has run since before the cut, it must list the host for dns_stale_limit.
	if a.Ready {
		return newFinding(LostAddress, id, "is ready, and does not list %s, which works: %v", other, a.Web)
	}
	if agent.startedAt.Before(cut.at) && a.Asked.Sub(cut.at) < staleLimit {
		return newFinding(LostAddress, id, "does not hold %s, which works: %v", other, a.Web)
	}
	return nil
}

// judgeReady finds an agent that has stopped being ready, although it has no reason to count as
// isolated.
func (o *Oracle) judgeReady(id string, a Answer) *Finding {
	agent := o.hosts[id]
	agent.wasReady = agent.wasReady || a.Ready
	if a.Ready || !agent.wasReady {
		return nil // it is ready, or still starts
	}

	// An agent may count as isolated on the smaller side of a cut, after half of its cluster was
	// lost at once and not removed, while a repair still spreads, or if it reaches no other member.
	lostAtOnce := o.hostsWhere(agent.Cluster, func(_ string, h *host) bool { return h.inMassLoss && !h.removed })
	repairing := a.Asked.Before(o.losses.repairDue)
	if o.cutOff(id) || len(lostAtOnce) > 0 || repairing || !o.reachesOthers(id, a.Asked) {
		return nil
	}
	return newFinding(Stuck, id,
		"is not ready, although it reaches most members that have not failed one by one or been removed")
}

// Balanced finds a server that works behind a closed gossip port, and gets no requests.
func (o *Oracle) Balanced(now time.Time) *Finding {
	defer o.lock()()
	cut := o.losses.cut
	if !o.cutOff(o.losses.edge) || !cut.GossipOnly {
		return nil
	}
	if !cut.Keeps && now.Sub(cut.at) > staleLimit {
		return nil // the hold has ended, and gossip-lbsync is not set to keep the servers
	}

	for _, id := range o.working(o.localCluster) {
		if h := o.hosts[id]; o.steady(h, now) && now.Sub(h.answered) > Change {
			return newFinding(LostAddress, id, "works, and gets no requests from the load balancer since %s",
				h.answered.Format(time.TimeOnly))
		}
	}
	return nil
}

// Demoted records that another host has become the primary while this one was off.
func (o *Oracle) Demoted(id string) {
	defer o.lock()()
	o.host(id).demoted = true
}

// Primaries judges the addresses that an agent gives for the primary.
func (o *Oracle) Primaries(id string, asked time.Time, addrs []string) *Finding {
	defer o.lock()()
	for other, h := range o.hosts {
		if h.demoted && asked.After(o.losses.lastStep) && slices.Contains(addrs, h.Addr) {
			return newFinding(FormerPrimary, id, "lists %s, whose check has not passed since it lost power: %v", other, addrs)
		}
	}
	return nil
}

// JoinHandlerRan judges the members for which the member-join handler of a host has run, at least Change
// after the start of another host.
func (o *Oracle) JoinHandlerRan(id, joined string, names []string) *Finding {
	defer o.lock()()
	if !slices.Contains(names, o.host(joined).Name) {
		return newFinding(MissedRun, id, "has not run member-join for %s, only for %v", joined, names)
	}
	return nil
}
