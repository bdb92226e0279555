package trust

import (
	"maps"
	"net/netip"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// If the hosts of one service are overloaded, their agents answer late, and are marked as failed while
// the service still works. The host that remains would then get all requests. So the instances of
// failed members are held while they accept connections, and outnumber the live ones.
//
// Two conditions keep this rule away from real failures:
//
//   - At least two members must have failed. So a single frozen host loses its traffic at once, and
//     its ports are not probed.
//   - The instances must be equals of the live ones. They have the same priority, and no instance of
//     the service has begun to serve since Burst before their failure. That one may be a promoted
//     standby, which can pass its check before the member of the former primary is marked as failed.

// minFailedMembers is the number of failed members that can have most instances of a service.
const minFailedMembers = 2

// poolKey identifies the instances that share the traffic of a service.
type poolKey struct {
	service  string // in lower case
	priority uint16
}

// pool has the equal candidates of a poolKey, by their failed member.
type pool map[*view.Member][]*candidate

// size returns the number of candidates.
func (p pool) size() (n int) {
	for _, candidates := range p {
		n += len(candidates)
	}
	return n
}

// mostInstances returns the candidates that are held because they are most of their service. It
// clears candidate.equal of those that can never be held for that reason again.
func (l *LastInstanceHolds) mostInstances(now time.Time, e Evidence) map[*candidate]bool {
	pools := l.equalPools(now, e)
	live := keepMajorities(pools, e.View)
	if len(pools) == 0 {
		return nil
	}

	held := map[*candidate]bool{}
	served, taken := e.survivors()
	for key, p := range pools {
		// If no live instance has this priority, the traffic belongs to a backup or another site.
		failedOver := live[key] == 0 && (served[key.service] || e.Failover(key.service))
		accepting := pool{}
		for m, candidates := range p {
			for _, c := range candidates {
				if failedOver {
					c.equal = false
				} else if c.stillAccepts(m, taken, e) {
					accepting[m] = append(accepting[m], c)
				}
			}
		}

		if len(accepting) < minFailedMembers || accepting.size() <= live[key] {
			continue
		}
		for _, candidates := range accepting {
			for _, c := range candidates {
				held[c] = true
			}
		}
	}
	return held
}

// equalPools groups the candidates that are still equals. It leaves out the pools of too few members.
func (l *LastInstanceHolds) equalPools(now time.Time, e Evidence) map[poolKey]pool {
	pools := map[poolKey]pool{}
	for name, f := range l.failed {
		m, _ := e.View.Member(name)
		for _, c := range f.candidates {
			c.equal = c.equal && !l.pastLimit(now, f) && e.Steady(c.service, f.at.Add(-Burst))
			if !c.equal {
				continue
			}

			key := poolKey{c.service, c.priority}
			if pools[key] == nil {
				pools[key] = pool{}
			}
			pools[key][m] = append(pools[key][m], c)
		}
	}

	maps.DeleteFunc(pools, func(_ poolKey, p pool) bool { return len(p) < minFailedMembers })
	return pools
}

// keepMajorities deletes the pools whose candidates do not outnumber the live instances. It returns the
// number of live instances of the remaining pools. In a large cluster, it usually ends after a few nodes.
func keepMajorities(pools map[poolKey]pool, snap *view.Snapshot) (live map[poolKey]int) {
	live = map[poolKey]int{}
	failed := make(map[poolKey]int, len(pools))
	for key, p := range pools {
		failed[key] = p.size()
	}

	for _, m := range snap.Nodes() {
		if len(pools) == 0 {
			break
		}
		if m.Status != view.StatusAlive {
			continue
		}

		instances, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range instances {
			key := poolKey{strings.ToLower(i.Name), i.Priority}
			if pools[key] == nil || !wouldServe(i) {
				continue
			}
			live[key]++
			if live[key] >= failed[key] {
				delete(pools, key)
			}
		}
	}
	return live
}

// stillAccepts reports whether the port of a candidate on the failed member m accepts connections. If
// the port has failed, or a live node has taken its address, the candidate is no equal any more.
func (c *candidate) stillAccepts(m *view.Member, taken map[netip.AddrPort]bool, e Evidence) bool {
	if taken[m.AddrPort()] || taken[c.addr] {
		c.equal = false
		return false
	}

	port := e.Port(c.addr)
	if port == Refuses || port == Silent {
		c.equal = false
	}
	return port == Accepts
}
