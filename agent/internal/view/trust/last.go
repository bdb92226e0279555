package trust

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// askInterval is the time between two questions about one instance.
const askInterval = time.Second

// Last decides about the instances of members that failed while this agent reached its cluster. It holds
// them only if their service has no other instance, and only while their ports accept connections.
//
// An instance is given up for good if its port fails once, or if another instance serves. What accepts
// later can be a former primary after a reboot, or another host. The member of the other instance must
// answer first, because hosts behind one firewall are marked as failed one by one.
//
// The zero value is ready. It is not safe for concurrent use.
type Last struct {
	// Limit is how long after a failure the ports are probed; 0 means as long as the member is recent.
	// Afterwards, only the instances of a stopped agent are held; see stopped.go.
	Limit time.Duration

	failed map[string]*failure // by member
}

type failure struct {
	at         time.Time
	refused    time.Time // when its host last refused on the gossip port
	candidates []*candidate
}

// candidate is an instance that has not been given up.
type candidate struct {
	id, service string
	addr        netip.AddrPort
	waiting     bool // not held: another instance seemed to serve, and its own port has not accepted since
	judged      bool
	lasting     bool // see mayLast
	asked       time.Time
}

// Judge returns the verdicts for the members of recent that still have a candidate; see Tracker.Recent.
// The caller asks each member of ask for a sign of life, and reports that with Answered.
func (l *Last) Judge(now time.Time, recent map[string]time.Time, e Evidence) (verdicts map[string]Verdict, ask []*view.Member) {
	services := l.follow(recent, e.View)
	servers := serversOf(e.View, services)
	var taken map[netip.AddrPort]bool
	if len(servers) < len(services) {
		_, taken = e.survivors()
	}
	verdicts = map[string]Verdict{}
	for name, f := range l.failed {
		m, _ := e.View.Member(name)
		var held, reached []string
		stopped := l.stopped(now, f, m, e)
		late := l.Limit > 0 && now.Sub(f.at) >= l.Limit
		f.candidates = slices.DeleteFunc(f.candidates, func(c *candidate) (givenUp bool) {
			wasHeld := c.judged && !c.waiting
			c.judged = true
			if late && (!stopped || !c.lasts(e)) {
				return true
			}
			if server := servers[c.service]; server != nil {
				if wasHeld || server.External != nil || server.Name == e.View.Local {
					return true
				}
				c.waiting = true
				if now.Sub(c.asked) >= askInterval {
					c.asked = now
					if !slices.Contains(ask, server) {
						ask = append(ask, server)
					}
				}
				return false
			}
			if taken[m.AddrPort()] || taken[c.addr] || e.Failover(c.service) {
				return true
			}
			port := Accepts
			if !late {
				port = e.Port(c.addr)
			}
			switch port {
			case Accepts:
				c.waiting = false
				reached = append(reached, c.id)
			case Refuses, Silent:
				return true
			case Untested:
			}
			if !c.waiting {
				held = append(held, c.id)
			}
			return false
		})
		if len(held) > 0 {
			verdicts[name] = Verdict{
				Held:    true,
				Down:    othersOf(m, held),
				Reached: view.NewIDs(reached),
				Stopped: stopped,
			}
		} else if len(f.candidates) > 0 {
			verdicts[name] = Verdict{}
		}
	}
	return verdicts, ask
}

// Answered records that a member has answered a question from a time. Its instances replace those that
// had failed by then.
func (l *Last) Answered(asked time.Time, m *view.Member) {
	served := servedBy(m)
	for _, f := range l.failed {
		f.candidates = slices.DeleteFunc(f.candidates, func(c *candidate) bool {
			return !f.at.After(asked) && slices.Contains(served, c.service)
		})
	}
}

// follow updates the failures, and returns the services of their candidates.
func (l *Last) follow(recent map[string]time.Time, snap *view.Snapshot) (services map[string]bool) {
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
		if f == nil || !f.at.Equal(at) {
			f = &failure{at: at, candidates: candidatesOf(m)}
			if snap.Marks.Of(name).Reached != "" {
				if unreached == nil {
					unreached = unreachedServices(snap)
				}
				f.afterSuddenLoss(unreached)
			}
		}
		for _, c := range f.candidates {
			services[c.service] = true
		}
		l.failed[name] = f
	}
	return services
}

// afterSuddenLoss limits the candidates of a member that Judge has held until now. This agent may have
// missed a new primary meanwhile, so their service must have no other instance in any state.
func (f *failure) afterSuddenLoss(unreached map[string]bool) {
	f.candidates = slices.DeleteFunc(f.candidates, func(c *candidate) bool { return unreached[c.service] })
	for _, c := range f.candidates {
		c.lasting = false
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

func candidatesOf(m *view.Member) (list []*candidate) {
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if addr := target(m, i); addr.IsValid() && mayServe(i) {
			list = append(list, &candidate{
				id:      i.ID,
				service: strings.ToLower(i.Name),
				addr:    addr,
				lasting: mayLast(m, i),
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

// Recent returns when the members failed that Last must decide about. It ends the holds whose time is
// over. After a sudden loss, Judge decides instead.
func (t *Tracker) Recent(now time.Time) map[string]time.Time {
	l := &t.losses
	recent := map[string]time.Time{}
	sudden := l.sudden() || t.isolated
	maps.DeleteFunc(l.recent, func(name string, p *peer) bool {
		if sudden && l.open[name] != nil || !now.Before(t.lastHoldEnd(p)) {
			t.changes[name] = struct{}{}
			return true
		}
		recent[name] = p.lost
		return false
	})
	return recent
}

// JudgedLast records the result of Last.Judge for a result of Recent.
func (t *Tracker) JudgedLast(recent map[string]time.Time, verdicts map[string]Verdict) {
	for name, at := range recent {
		p := t.losses.recent[name]
		if p == nil || !p.lost.Equal(at) {
			continue
		}
		v, open := verdicts[name]
		if !open {
			delete(t.losses.recent, name)
		}
		if !open || p.last == nil || *p.last != v {
			p.last = &v
			t.changes[name] = struct{}{}
		}
	}
}

// withLastHold adds the hold of Last to the mark of a member whose loss is settled. Until the first
// verdict all instances are held, so that the answers have no gap.
func (t *Tracker) withLastHold(name string, p *peer, m view.Mark) view.Mark {
	switch v := p.last; {
	case t.losses.recent[name] == nil, v != nil && !v.Held:
		return m
	case v == nil || v.Reached == "":
		m.Reason = "held while this agent tests the ports of its services"
	case v.Stopped:
		m.Reason = "held, because a service has no other instance, and only the agent has stopped"
	default:
		m.Reason = "held, because a service has no other instance, and accepts connections"
	}
	m.Held = true
	m.Until = t.lastHoldEnd(p)
	if p.last != nil {
		m.Down = p.last.Down
		m.Reached = p.last.Reached
	}
	return m
}
