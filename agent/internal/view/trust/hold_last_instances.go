package trust

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// askInterval is the time between two questions about one instance.
const askInterval = time.Second

// LastInstanceHolds decides about the instances of members that failed while this agent reached its
// cluster. It holds them only if their service has no other instance, or if they are most of it
// (hold_most_instances.go), and only while their ports accept connections.
//
// An instance is given up for good if its port fails once. What accepts later can be a former primary
// after a reboot, or another host. For the same reason, it is never held as the last one after another
// instance has served. The member of the other instance must answer first, because hosts behind one
// firewall are marked as failed one by one.
//
// The zero value is ready. It is not safe for concurrent use.
type LastInstanceHolds struct {
	// Limit is how long after a failure the ports are probed; 0 means as long as the member is recent.
	// Afterwards, only the instances of a stopped agent are held; see hold_stopped_agent.go.
	Limit time.Duration

	failed map[string]*failure // by member
}

// failure is a failed member with those of its instances that may still be held.
type failure struct {
	at         time.Time
	refused    time.Time // when its host last refused on the gossip port
	candidates []*candidate
}

// candidate is an instance that has not been given up.
type candidate struct {
	id, service string
	addr        netip.AddrPort
	priority    uint16
	replaced    bool      // another instance has served without it, so it is not among the last ones
	equal       bool      // it may be held with most of its service; see hold_most_instances.go
	waiting     bool      // not held: another instance seemed to serve, and its own port has not accepted since
	evaluated   bool      // it has been evaluated at least once
	extendable  bool      // it may be held beyond the limit if only its agent has stopped
	asked       time.Time // when the member of another instance was last asked for a sign of life
}

// replace records that a candidate is not among the last instances of its service.
func (c *candidate) replace() {
	c.replaced = true
	c.waiting = true
}

// decision is what becomes of a candidate in one round.
type decision int

const (
	giveUp       decision = iota // it is never held again
	keepWaiting                  // it stays a candidate, but is not held
	holdUntested                 // it is held until its port has a result
	holdReached                  // it is held, and its port counts as accepting
)

// holdRound has the facts that all candidates share during one call of LastInstanceHolds.Decide.
type holdRound struct {
	now      time.Time
	evidence Evidence
	servers  map[string]*view.Member // a live node for each service that has one
	taken    map[netip.AddrPort]bool // the addresses of live nodes and their instances
	most     map[*candidate]bool     // those that are held because they are most of their service
	ask      []*view.Member          // collects the members to ask for a sign of life
}

// Decide decides which instances of recently failed members are held. recent has the time of each
// failure, from Tracker.Recent. A member gets a verdict as long as it has a candidate, even if none
// is held. The caller asks each member of ask for a sign of life, and reports that with Answered.
func (l *LastInstanceHolds) Decide(
	now time.Time, recent map[string]time.Time, e Evidence,
) (verdicts map[string]Verdict, ask []*view.Member) {
	services := l.updateFailures(recent, e.View)
	round := holdRound{now: now, evidence: e, servers: serversOf(e.View, services), most: l.mostInstances(now, e)}
	if len(round.servers) < len(services) { // only services without a live instance need the addresses
		_, round.taken = e.survivors()
	}

	verdicts = map[string]Verdict{}
	for name, f := range l.failed {
		m, _ := e.View.Member(name)
		verdict := l.decideMember(&round, f, m)
		if len(f.candidates) > 0 {
			verdicts[name] = verdict
		}
	}
	return verdicts, round.ask
}

// decideMember decides which instances of a failed member are held, which means that they keep their
// traffic. f.candidates has the instances that may still be held; those that are given up are
// removed from it. It returns the zero Verdict if none is held.
func (l *LastInstanceHolds) decideMember(round *holdRound, f *failure, m *view.Member) Verdict {
	onlyAgentStopped := l.onlyAgentStopped(round.now, f, m, round.evidence)
	pastLimit := l.pastLimit(round.now, f)

	var held, reached []string
	withMost := false
	kept := f.candidates[:0]
	for _, c := range f.candidates {
		result := round.decide(c, m, pastLimit, onlyAgentStopped)
		if result == keepWaiting && round.most[c] {
			result = holdReached
			withMost = true
		}

		switch result {
		case giveUp:
			continue
		case keepWaiting:
			// It may be held in a later round, unless both rules exclude it.
			if c.replaced && !c.equal {
				continue
			}
		case holdUntested:
			held = append(held, c.id)
		case holdReached:
			held = append(held, c.id)
			reached = append(reached, c.id)
		}
		kept = append(kept, c)
	}
	clear(f.candidates[len(kept):])
	f.candidates = kept

	if len(held) == 0 {
		return Verdict{}
	}
	return Verdict{
		Held:    true,
		Down:    othersOf(m, held),
		Reached: view.NewIDs(reached),
		Stopped: onlyAgentStopped,
		Most:    withMost,
	}
}

// pastLimit reports whether the time is over in which the ports of a failed member are probed.
func (l *LastInstanceHolds) pastLimit(now time.Time, f *failure) bool {
	return l.Limit > 0 && now.Sub(f.at) >= l.Limit
}

// decide returns whether an instance of the failed member m is held as the last one, and updates it.
// pastLimit means that the time for probing its port is over. onlyAgentStopped means that its host
// runs without an agent.
func (r *holdRound) decide(c *candidate, m *view.Member, pastLimit, onlyAgentStopped bool) decision {
	e := r.evidence
	wasHeld := c.evaluated && !c.waiting
	c.evaluated = true

	// After the limit, a hold continues only on a host whose agent has stopped.
	if pastLimit && (!onlyAgentStopped || !c.mayExceedLimit(e)) {
		return giveUp
	}
	if c.replaced {
		return keepWaiting
	}

	// Another instance of the service seems to serve. If it has appeared during the hold, it takes
	// over. Otherwise its member may have failed too, without being marked yet. So the candidate
	// waits until that member answers. External nodes and this agent are not asked.
	if server := r.servers[c.service]; server != nil {
		needsNoAnswer := server.External != nil || server.Name == e.View.Local
		if wasHeld || needsNoAnswer {
			c.replace()
			return keepWaiting
		}
		c.waiting = true
		r.askForSignOfLife(server, c)
		return keepWaiting
	}

	// A live node has taken the address, or another site can take the traffic.
	if r.taken[m.AddrPort()] || r.taken[c.addr] || e.Failover(c.service) {
		return giveUp
	}

	// After the limit, the port is not probed. It counts as accepting, because its host still runs.
	port := Accepts
	if !pastLimit {
		port = e.Port(c.addr)
	}
	switch {
	case port == Accepts:
		c.waiting = false
		return holdReached
	case port == Refuses || port == Silent:
		return giveUp
	case c.waiting: // it is out of traffic, and returns only when its port accepts
		return keepWaiting
	}
	return holdUntested
}

// askForSignOfLife adds a member to r.ask, at most once in askInterval for each candidate.
func (r *holdRound) askForSignOfLife(server *view.Member, c *candidate) {
	if r.now.Sub(c.asked) < askInterval {
		return
	}
	c.asked = r.now
	if !slices.Contains(r.ask, server) {
		r.ask = append(r.ask, server)
	}
}

// Answered records that a member has answered a question that was sent at the time asked. Its instances
// replace the candidates of their services that had failed by then.
func (l *LastInstanceHolds) Answered(asked time.Time, m *view.Member) {
	served := servedBy(m)
	for _, f := range l.failed {
		for _, c := range f.candidates {
			if !f.at.After(asked) && slices.Contains(served, c.service) {
				c.replace()
			}
		}
	}
}

// updateFailures rebuilds l.failed from recent, which has the time of each recent failure by member.
// It leaves out members that are not failed any more. A failure that is already known keeps its
// candidates, the instances that may be held. The result has the services of the candidates
// that are not replaced.
func (l *LastInstanceHolds) updateFailures(recent map[string]time.Time, snap *view.Snapshot) (services map[string]bool) {
	known := l.failed
	l.failed = make(map[string]*failure, len(recent))
	services = map[string]bool{}
	var unreached map[string]bool // computed at most once, because it reads all members
	for name, at := range recent {
		m, ok := snap.Member(name)
		if !ok || m.Status != view.StatusFailed {
			continue
		}

		f := known[name]
		if f == nil || !f.at.Equal(at) { // a new failure
			f = &failure{at: at, candidates: candidatesOf(m)}
			// If the mark already lists ports that this agent has reached, the member was held while
			// most members were lost. Stricter rules then apply to its candidates.
			if reached := snap.Marks.Of(name).Reached; reached != "" {
				if unreached == nil {
					unreached = unreachedServices(snap)
				}
				f.afterMajorityLoss(reached.List(), unreached)
			}
		}

		for _, c := range f.candidates {
			if !c.replaced {
				services[c.service] = true
			}
		}
		l.failed[name] = f
	}
	return services
}

// afterMajorityLoss limits the candidates of a member that was held while most members were lost. This
// agent may have missed a new primary meanwhile, so they are the last ones only if their service has no
// other instance in any state. They are not held beyond the limit. reached has the IDs of the instances
// whose ports have accepted all the time.
func (f *failure) afterMajorityLoss(reached []string, unreached map[string]bool) {
	for _, c := range f.candidates {
		if unreached[c.service] {
			c.replace()
		}
		c.equal = slices.Contains(reached, c.id)
		c.extendable = false
	}
}

// unreachedServices returns the services in lower case with an instance that is not held for its open port.
func unreachedServices(snap *view.Snapshot) map[string]bool {
	services := map[string]bool{}
	for _, m := range snap.Nodes() {
		reached := snap.Marks.Of(m.Name).Reached.List()
		instances, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range instances {
			if !slices.Contains(reached, i.ID) {
				services[strings.ToLower(i.Name)] = true
			}
		}
	}
	return services
}

// candidatesOf returns the instances of a member that could serve, and whose ports can be probed. A
// dynamic port would also accept connections for another service.
func candidatesOf(m *view.Member) (list []*candidate) {
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if addr := target(m, i); addr.IsValid() && mayServe(i) && !i.HasDynamicPort() {
			list = append(list, &candidate{
				id:         i.ID,
				service:    strings.ToLower(i.Name),
				addr:       addr,
				priority:   i.Priority,
				equal:      true,
				extendable: hostIsEvidence(m, i),
			})
		}
	}
	return list
}

// serversOf returns a live node for each of some services that has one. It begins with this agent's own
// member, so that the agents of a cluster do not all ask the same one.
func serversOf(snap *view.Snapshot, services map[string]bool) map[string]*view.Member {
	servers := map[string]*view.Member{}
	nodes := snap.Nodes()
	own := max(0, slices.IndexFunc(nodes, func(m *view.Member) bool { return m.Name == snap.Local }))
	for i := 0; i < len(nodes) && len(servers) < len(services); i++ {
		m := nodes[(own+i)%len(nodes)]
		for _, name := range servedBy(m) {
			if services[name] && servers[name] == nil {
				servers[name] = m
			}
		}
	}
	return servers
}

// servedBy returns the services in lower case for which a node can take requests.
func servedBy(m *view.Member) (services []string) {
	if m.Status != view.StatusAlive {
		return nil
	}
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if wouldServe(i) {
			services = append(services, strings.ToLower(i.Name))
		}
	}
	return services
}

// othersOf returns the instances of a member that are not among some IDs.
func othersOf(m *view.Member, ids []string) view.IDs {
	var others []string
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if !slices.Contains(ids, i.ID) {
			others = append(others, i.ID)
		}
	}
	return view.NewIDs(others)
}

// Recent returns when the members failed that LastInstanceHolds must decide about. It ends the
// holds whose time is over. While most members are lost, the function DecideHolds decides about the
// open losses instead.
func (t *Tracker) Recent(now time.Time) map[string]time.Time {
	l := &t.losses
	recent := map[string]time.Time{}
	majorityLost := l.majoritySilent() || t.isolated
	for name, p := range l.recent {
		lostWithMajority := majorityLost && l.open[name] != nil
		if lostWithMajority || !now.Before(t.lastHoldEnd(p)) {
			t.changes[name] = struct{}{}
			delete(l.recent, name)
			continue
		}
		recent[name] = p.lost
	}
	return recent
}

// SetLastInstanceVerdicts records the result of LastInstanceHolds.Decide for a result of Recent.
func (t *Tracker) SetLastInstanceVerdicts(recent map[string]time.Time, verdicts map[string]Verdict) {
	for name, at := range recent {
		p := t.losses.recent[name]
		if p == nil || !p.lost.Equal(at) {
			continue // it has returned, or failed again, since the call of Recent
		}
		v, hasCandidates := verdicts[name]
		if !hasCandidates {
			delete(t.losses.recent, name)
		}
		if !hasCandidates || p.lastInstanceVerdict == nil || *p.lastInstanceVerdict != v {
			p.lastInstanceVerdict = &v
			t.changes[name] = struct{}{}
		}
	}
}

// withLastHold returns the mark of a member that has failed while this agent reached its cluster. If
// the failure is recent, and the member has the last instance of a service, the mark holds that
// instance in traffic. Until LastInstanceHolds has given its first verdict, all instances of the
// member are held, so that the answers have no gap.
func (t *Tracker) withLastHold(name string, p *peer, mark view.Mark) view.Mark {
	if t.losses.recent[name] == nil {
		return mark
	}

	verdict := p.lastInstanceVerdict
	switch {
	case verdict != nil && !verdict.Held: // it has candidates, but none is held
		return mark
	case verdict == nil || verdict.Reached == "":
		mark.Reason = "held while this agent tests the ports of its services"
	case verdict.Most:
		mark.Reason = "held, because most instances of a service are on failed members, and accept connections"
	case verdict.Stopped:
		mark.Reason = "held, because a service has no other instance, and only the agent has stopped"
	default:
		mark.Reason = "held, because a service has no other instance, and accepts connections"
	}

	mark.Held = true
	mark.Until = t.lastHoldEnd(p)
	if verdict != nil {
		mark.Down = verdict.Down
		mark.Reached = verdict.Reached
	}
	return mark
}
