package cluster

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sort"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/cluster/snapshot"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

// savedMember is another member that the last run of this agent knew.
type savedMember struct {
	name   string
	addr   netip.AddrPort
	status view.Status // alive, failed or left
	lost   time.Time   // when it failed or left; the start of this run if it was alive
	tags   map[string]string
}

// seenIn reports whether this run has seen the member. A member that is in the view only because
// listFailed has restored it does not count.
func (m savedMember) seenIn(snap *view.Snapshot) bool {
	now, listed := snap.Member(m.name)
	return listed && (now.Status != view.StatusFailed || snap.Marks.Of(m.name).Since.After(m.lost))
}

type savedMembers []savedMember

// saved returns the members of the last run, unless they belong to another cluster. The list is read-only.
func (c *Cluster) saved() savedMembers {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastRun
}

// newSavedMembers converts the members of a snapshot. It leaves out this agent, and members whose
// address is invalid.
func newSavedMembers(last snapshot.Previous, self string, now time.Time) savedMembers {
	var list savedMembers
	add := func(node snapshot.Node, status view.Status, lost time.Time) {
		if addr, err := netip.ParseAddrPort(node.Addr); err == nil && node.Name != self {
			list = append(list, savedMember{node.Name, addr, status, lost, last.TagsOf(node.Name)})
		}
	}

	for _, node := range last.Alive {
		add(node, view.StatusAlive, now)
	}
	for _, g := range last.Gone {
		status := view.StatusFailed
		if g.Left {
			status = view.StatusLeft
		}
		if g.Time.After(now) { // the clock was wrong
			g.Time = now
		}
		add(g.Node, status, g.Time)
	}
	return list
}

// wait returns how long DNS waits for the members: ready.RejoinLimit from when the last of them was
// seen alive. Members that left do not count. For a survivor (see survived), failed members do not
// count either.
func (l savedMembers) wait(now time.Time, survivor bool) time.Duration {
	var wait time.Duration
	for _, m := range l {
		if m.status == view.StatusAlive || (m.status == view.StatusFailed && !survivor) {
			wait = max(wait, m.lost.Add(ready.RejoinLimit).Sub(now))
		}
	}
	return wait
}

func (l savedMembers) has(status view.Status) bool {
	return slices.ContainsFunc(l, func(m savedMember) bool { return m.status == status })
}

// survived reports whether the last run was isolated, or had outlived all other members. Such an agent
// answers for its own services and for other sites as before, even if its seeds are gone.
func (l savedMembers) survived(isolated time.Time) bool {
	return l.has(view.StatusFailed) && (!isolated.IsZero() || !l.has(view.StatusAlive))
}

// lastLost returns the member that has failed last. In a cluster of two hosts it returns the zero
// value, because such an agent never counts as isolated; see package trust.
func (l savedMembers) lastLost() savedMember {
	l = slices.DeleteFunc(slices.Clone(l), func(m savedMember) bool { return m.status == view.StatusLeft })
	if len(l) < 2 {
		return savedMember{}
	}
	return slices.MaxFunc(l, func(a, b savedMember) int { return a.lost.Compare(b.lost) })
}

// contacts returns the members to contact after a restart: in random order those that were alive, then
// the last ones that failed or left.
func (l savedMembers) contacts() savedMembers {
	list := slices.Clone(l)
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	sort.SliceStable(list, func(i, j int) bool { return list[j].lost.Before(list[i].lost) })

	most := contact.Batch
	for _, m := range list {
		if m.status == view.StatusAlive {
			most++
		}
	}
	return list[:min(len(list), most)]
}

// known converts the members that did not leave for the trust tracker. Like all failed members,
// they are forgotten timeout after their failure. isolated is the time of the first loss of an
// isolation that lasted until the restart, or zero.
func (l savedMembers) known(now, isolated time.Time, timeout time.Duration) []trust.Known {
	var known []trust.Known
	for _, m := range l {
		if m.status != view.StatusLeft && now.Sub(m.lost) < timeout {
			failed := m.status == view.StatusFailed
			isolating := !isolated.IsZero() && !m.lost.Before(isolated)
			known = append(known, trust.Known{
				Name:      m.name,
				Addr:      m.addr,
				Lost:      m.lost,
				Until:     m.lost.Add(timeout),
				Isolating: isolating,
				Settled:   failed && !isolating,
			})
		}
	}
	return known
}

// addrs returns the addresses of the members that did not leave. As in a run, old failures count
// only for an agent that was alone.
func (l savedMembers) addrs() map[string]netip.AddrPort {
	addrs := make(map[string]netip.AddrPort, len(l))
	alone := !l.has(view.StatusAlive)
	for _, m := range l {
		if m.status != view.StatusLeft && (alone || time.Since(m.lost) <= state.AbsentAge) {
			addrs[m.name] = m.addr
		}
	}
	return addrs
}

// restoreSaved makes the members of the last run count as missing, and lists the failed ones.
func (c *Cluster) restoreSaved() {
	c.moving.Lock()
	defer c.moving.Unlock()
	now := time.Now()
	last := c.saved()
	c.trustTracker.restore(now, last.known(now, c.isolatedSince, c.cfg.ReconnectTimeout))
	c.core.Post(state.Recall{Members: last.addrs()})
	c.listFailed(slices.DeleteFunc(slices.Clone(last), func(m savedMember) bool {
		return m.status != view.StatusFailed
	}))
}

// planSaved adds the members of the last run to the contact plan. All are searched in the long
// term, and some are contacted at once. Members that had left are searched only for as long as
// other agents keep their tombstones.
//
// If there are enough members for a mass start, it returns a semaphore with which the contacts take
// turns. Otherwise it returns nil.
func (c *Cluster) planSaved() (turn chan struct{}) {
	var contacts savedMembers
	c.replan(func(p *contact.Plan) {
		for _, m := range c.lastRun {
			if m.status == view.StatusLeft {
				p.Search(m.name, m.addr, m.lost, c.cfg.TombstoneTimeout)
			} else {
				p.Search(m.name, m.addr, m.lost, contact.MaxAge)
			}
		}

		contacts = c.lastRun.contacts()
		for _, m := range contacts {
			p.Rejoin(m.name, m.addr)
		}
	})

	if c.saved().has(view.StatusAlive) {
		c.after(ready.RejoinLimit, c.failUnseen)
	}
	if c.gossip.ExpectJoins(len(contacts)) {
		return make(chan struct{}, 1)
	}
	return nil
}

// failUnseen saves as failed the members of the last run that have not been seen in this one. Otherwise
// each restart would wait again for hosts that no longer exist.
func (c *Cluster) failUnseen() {
	snap := c.view.Roster()
	unseen := slices.DeleteFunc(slices.Clone(c.saved()), func(m savedMember) bool {
		return m.status != view.StatusAlive || m.seenIn(snap)
	})
	c.listFailed(unseen)
	c.recordFailed(unseen)
}

// listFailed lists members as failed, unless this run has seen them.
func (c *Cluster) listFailed(members savedMembers) {
	for _, m := range members {
		c.core.Post(state.RestoreFailed{Name: m.name, Addr: m.addr, Since: m.lost, Tags: m.tags})
	}
}

// recordFailed saves for the next run that members have failed.
func (c *Cluster) recordFailed(members savedMembers) {
	if c.snapshot == nil || len(members) == 0 {
		return
	}
	failed := &event.Member{Kind: event.TypeMemberFailed}
	for _, m := range members {
		failed.Members = append(failed.Members, &view.Member{
			Name:   m.name,
			Addr:   m.addr.Addr(),
			Port:   m.addr.Port(),
			Tags:   m.tags,
			Status: view.StatusFailed,
		})
	}
	c.snapshot.Record(failed)
}

// listUnseen lists matching members of the last run as failed if they were alive and are not back,
// so that the view has their instances. It does so only within ready.RejoinLimit of the start.
func (c *Cluster) listUnseen(match func(name string) bool) {
	c.moving.Lock()
	defer c.moving.Unlock()
	snap := c.view.Roster()

	var unseen savedMembers
	for _, m := range c.saved() {
		if _, listed := snap.Member(m.name); listed || m.status != view.StatusAlive {
			continue
		}
		if time.Since(m.lost) < ready.RejoinLimit && match(m.name) {
			unseen = append(unseen, m)
		}
	}
	c.listFailed(unseen)
}

// depart handles a member that left while this agent did not list it, such as the former name of
// another host after a power cut. The member no longer counts as missing, and is not searched.
func (c *Cluster) depart(name string, addr netip.AddrPort) {
	c.replan(func(p *contact.Plan) {
		if i := slices.IndexFunc(c.lastRun, func(m savedMember) bool { return m.name == name }); i >= 0 {
			c.lastRun = slices.Clone(c.lastRun)
			c.lastRun[i].status = view.StatusLeft
			c.lastRun[i].lost = time.Time{}
		}
		p.Forget(name)
	})
	c.trustTracker.disown([]string{name})
	if c.snapshot != nil {
		left := &view.Member{Name: name, Addr: addr.Addr(), Port: addr.Port(), Status: view.StatusLeft}
		c.snapshot.Record(&event.Member{Kind: event.TypeMemberLeave, Members: []*view.Member{left}})
	}
}
