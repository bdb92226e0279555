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
	up      time.Time // the start of its agent; zero from the moment at which that is to stop
	lost    time.Time // when it was switched off, if it is off
	sudden  bool      // it was lost together with at least half of its cluster
	removed bool      // by force-leave
	drained bool
	demoted bool
	// seedless is set if its agent has started without its members, while no other seed had power.
	seedless bool
	wan      string          // its address for other sites, if that differs
	ready    bool            // it was ready since its start
	joined   bool            // it has listed an instance since its start
	dropped  map[string]bool // unreachable hosts that it has stopped listing
}

type losses struct {
	edge   string    // the host of the load balancer
	opened time.Time // when the procedure began
	step   time.Time // the last step; older answers are not judged
	calm   time.Time // when the last repair has had its time
	cut    *Cut
	// minimum is that of the failover rule, or 0 without a rule that is meant to work.
	minimum int
	ruleDue time.Time
}

// Opens records that the fleet is complete. Hosts that broke earlier excuse no request.
func (o *Oracle) Opens(edge string, now time.Time) {
	defer o.lock()()
	o.losses.edge = edge
	o.losses.opened = now
	o.losses.step = now
	o.outages = nil
}

// where returns the IDs of the hosts of a cluster that match.
func (o *Oracle) where(cluster string, match func(id string, h *host) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(o.hosts)), func(id string) bool {
		return o.hosts[id].Cluster != cluster || !match(id, o.hosts[id])
	})
}

// detection is the time until an unreachable member of a cluster gets no traffic.
func (o *Oracle) detection(cluster string) time.Duration {
	members := o.where(cluster, func(string, *host) bool { return true })
	return 15*time.Second + time.Duration(len(members))*5*time.Second
}

// Stopping records that the operator is about to stop an agent.
func (o *Oracle) Stopping(id string, now time.Time) {
	defer o.lock()()
	o.host(id).up, o.losses.step = time.Time{}, now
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
	clear(o.ledger(cluster).writes)
	o.postponeRule(now.Add(Rejoin))
}

func (o *Oracle) postponeRule(due time.Time) {
	if o.losses.minimum > 0 && due.After(o.losses.ruleDue) {
		o.losses.ruleDue = due
		o.extend(due)
	}
}

// Loses records that hosts of one cluster are about to lose power together, at least Gradual after
// the last loss. It returns the time from which no agent may list them.
func (o *Oracle) Loses(now time.Time, ids ...string) time.Time {
	defer o.lock()()
	cluster := o.host(ids[0]).Cluster
	running := o.where(cluster, func(_ string, h *host) bool { return h.running })
	for _, id := range ids {
		h := o.host(id)
		h.up = time.Time{}
		h.lost = now
		h.sudden = 2*len(ids) >= len(running)
	}
	o.losses.step = now
	due := now.Add(o.detection(cluster))
	switch {
	case cluster == o.backup:
		o.outage(now, due.Add(Change+failedGrace))
		o.postponeRule(due.Add(Change))
	case o.serving() != o.balanced:
		o.losses.ruleDue = now.Add(Failover)
	default:
		o.postponeRule(due)
	}
	return due
}

// Removed records that the operator has removed a lost host with force-leave.
func (o *Oracle) Removed(id string, now time.Time) {
	defer o.lock()()
	o.host(id).removed, o.losses.calm = true, now.Add(Change)
	o.extend(o.losses.calm)
}

// Returns records that a lost host is about to get power again.
func (o *Oracle) Returns(id string, now time.Time) {
	defer o.lock()()
	h := o.host(id)
	h.lost = time.Time{}
	h.sudden = false
	h.removed = false
	o.repair(now)
	o.postponeRule(now.Add(Rejoin + returnAfter))
}

func (o *Oracle) repair(now time.Time) {
	o.losses.step = now
	o.losses.calm = now.Add(Rejoin)
	o.extend(o.losses.calm)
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
	o.losses.step = now
	due := now.Add(o.detection(o.balanced))
	if !c.GossipOnly {
		o.outage(now, due.Add(failedGrace))
	}
	return due
}

// Heals records that the network is about to work again.
func (o *Oracle) Heals(now time.Time) {
	defer o.lock()()
	if o.stranded() {
		o.outage(now, now.Add(Rejoin))
	}
	o.losses.cut = nil
	o.repair(now)
}

func (o *Oracle) cutOff(id string) bool {
	return o.losses.cut != nil && slices.Contains(o.losses.cut.Side, id)
}

func (o *Oracle) apart(a, b string) bool { return o.cutOff(a) != o.cutOff(b) }

// stranded reports whether a cut leaves the load balancer no server that it can reach.
func (o *Oracle) stranded() bool {
	return o.losses.cut != nil && !o.losses.cut.GossipOnly &&
		!slices.ContainsFunc(o.working(o.balanced), func(id string) bool { return !o.apart(id, o.losses.edge) })
}

// working returns the hosts of a cluster whose instances are meant to get traffic.
func (o *Oracle) working(cluster string) []string {
	return o.where(cluster, func(_ string, h *host) bool { return h.Web && h.lost.IsZero() && !h.drained })
}

// steady reports whether the agent of a host has run for long enough that all bounds have passed.
// An agent that starts without its data, and reaches no seed, only reports errors.
func (o *Oracle) steady(h *host, now time.Time) bool {
	return !h.up.IsZero() && (h.up.Before(o.losses.opened) || h.joined && now.Sub(h.up) > Rejoin)
}

// neighbours returns the steady hosts that an agent reaches, with its own.
func (o *Oracle) neighbours(id string, now time.Time) []string {
	return o.where(o.hosts[id].Cluster, func(other string, h *host) bool {
		return o.steady(h, now) && !o.apart(id, other)
	})
}

// Answered judges what an agent answers while hosts are lost.
func (o *Oracle) Answered(id string, a Answer) *Finding {
	defer o.lock()()
	v := o.host(id)
	if o.losses.opened.IsZero() || v.up.IsZero() || a.Asked.Before(o.losses.step) {
		return nil
	}
	if v.seedless && !v.joined {
		if a.refuses() {
			return nil
		}
		o.postponeRule(a.Asked.Add(Rejoin)) // as after its start
	}
	v.joined = v.joined || a.Ready || len(a.Web) > 0
	for _, other := range o.where(v.Cluster, func(_ string, h *host) bool { return h.Web }) {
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

// judgeDead finds an unreachable host that stays in the answers of an agent, or returns to them.
func (o *Oracle) judgeDead(id, other string, a Answer) *Finding {
	v := o.hosts[id]
	h := o.hosts[other]
	since := h.lost
	if since.IsZero() && o.apart(id, other) && !o.losses.cut.GossipOnly {
		since = o.losses.cut.at
	}
	// An agent may hold a host if it reaches no other member or no other instance, unless it has seen
	// that host fail while most members answered.
	near := o.neighbours(id, a.Asked)
	survivor := len(without(near, id)) > 0 && slices.ContainsFunc(o.working(v.Cluster), func(w string) bool { return slices.Contains(near, w) })
	sawLoss := !h.lost.IsZero() && !h.sudden && v.up.Before(h.lost)
	restarted := v.up.After(since)
	switch {
	case since.IsZero() || !survivor && !sawLoss:
		delete(v.dropped, other)
	case !slices.Contains(a.Web, h.Addr):
		v.dropped[other] = v.dropped[other] || len(a.Web) > 0
	case v.dropped[other] && (a.Ready || !restarted):
		return found(DeadAddress, id, "lists %s again, which it cannot reach since %s: %v", other, since.Format(time.TimeOnly), a.Web)
	case min(a.Asked.Sub(since), a.Asked.Sub(v.up)) > o.detection(v.Cluster):
		return found(DeadAddress, id, "still lists %s, which it cannot reach since %s: %v", other, since.Format(time.TimeOnly), a.Web)
	}
	return nil
}

func without(ids []string, id string) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(other string) bool { return other == id })
}

// judgeWorking finds a host that works, and is missing in the answer of an agent.
func (o *Oracle) judgeWorking(id, other string, a Answer) *Finding {
	v := o.hosts[id]
	h := o.hosts[other]
	cut := o.losses.cut
	switch {
	case slices.Contains(a.Web, h.Addr) || h.drained || !o.steady(h, a.Asked) || a.Asked.Before(o.losses.calm):
	case !o.apart(id, other):
		if o.steady(v, a.Asked) || v.seedless && !a.refuses() {
			return found(LostAddress, id, "does not list %s, which it reaches: %v", other, a.Web)
		}
	case !o.cutOff(id) || !cut.GossipOnly && len(cut.Side) > 1:
	case a.Ready:
		return found(LostAddress, id, "is ready, and does not list %s, which works: %v", other, a.Web)
	case v.up.Before(cut.at) && a.Asked.Sub(cut.at) < staleLimit:
		return found(LostAddress, id, "does not hold %s, which works: %v", other, a.Web)
	}
	return nil
}

// judgeReady finds an agent that counts as isolated without a sudden loss that is still open.
func (o *Oracle) judgeReady(id string, a Answer) *Finding {
	v := o.hosts[id]
	v.ready = v.ready || a.Ready
	open := o.where(v.Cluster, func(_ string, h *host) bool { return h.sudden && !h.removed })
	if a.Ready || !v.ready || o.cutOff(id) || len(open) > 0 || a.Asked.Before(o.losses.calm) || len(without(o.neighbours(id, a.Asked), id)) == 0 {
		return nil
	}
	return found(Stuck, id, "is not ready, although it reaches most members that have not failed one by one or been removed")
}

// Balanced finds a server that works behind a closed gossip port, and gets no requests.
func (o *Oracle) Balanced(now time.Time) *Finding {
	defer o.lock()()
	cut := o.losses.cut
	if !o.cutOff(o.losses.edge) || !cut.GossipOnly || !cut.Keeps && now.Sub(cut.at) > staleLimit {
		return nil
	}
	for _, id := range o.working(o.balanced) {
		if h := o.hosts[id]; o.steady(h, now) && now.Sub(h.answered) > Change {
			return found(LostAddress, id, "works, and gets no requests from the load balancer since %s", h.answered.Format(time.TimeOnly))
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
		if h.demoted && asked.After(o.losses.step) && slices.Contains(addrs, h.Addr) {
			return found(FormerPrimary, id, "lists %s, whose check has not passed since it lost power: %v", other, addrs)
		}
	}
	return nil
}

// Welcomed judges the members for which the member-join handler of a host has run, at least Change
// after the start of another host.
func (o *Oracle) Welcomed(id, joined string, names []string) *Finding {
	defer o.lock()()
	if !slices.Contains(names, o.host(joined).Name) {
		return found(MissedRun, id, "has not run member-join for %s, only for %v", joined, names)
	}
	return nil
}
