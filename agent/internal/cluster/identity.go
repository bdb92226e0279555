package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// Settings returns the cluster name, the present gossip keys, the sorted seeds, and the address of
// this agent. Equal addresses are spelt alike.
func (c *Cluster) Settings() (name string, keys [][]byte, seeds []string, self string) {
	if c.keyring != nil {
		keys = c.keyring.Keys()
	}
	for _, text := range c.seeds.all {
		s, _ := config.ParseSeed(text, c.place.Addrs.Bind.Port())
		if addr, ok := s.Literal(); ok && addr.Port() != 0 {
			text = addr.String()
		}
		seeds = append(seeds, text)
	}
	slices.Sort(seeds)
	return c.cfg.Cluster, keys, slices.Compact(seeds), cmp.Or(c.place.Addrs.Advertise, c.place.Addrs.Bind).String()
}

// Alone reports whether the agent has no seeds, and knows no other member in any status. A join that
// a client has asked for does not count until it has found a member.
func (c *Cluster) Alone() bool { return len(c.seeds.all) == 0 && len(c.view.Roster().Members) <= 1 }

// Contacts is what an agent knows of its seeds and of the members of its last run.
type Contacts struct {
	// Seeds are the other live gossip agents that are seeds. If the only seeds that answer forward to
	// members, such as a virtual address, these are all members.
	Seeds     []string
	Pending   bool  // the first join may bring more
	None      bool  // the agent has no seed but itself
	Seeks     bool  // it has other seeds, uses discovery, or was asked to join
	Elsewhere error // evidence that its cluster runs without it
}

// Contacts returns which seeds are live members, whether more may follow, and any evidence that the
// cluster runs without this agent. It costs a pass over all members.
func (c *Cluster) Contacts() Contacts {
	snap := c.view.Roster()
	addrs, unresolved := c.seeds.others()
	contacts := Contacts{None: len(addrs) == 0 && !unresolved}
	if !contacts.None && !c.seeds.tried.Load() {
		// The first join has not ended. More seeds may follow while a name is not resolved yet, or
		// the agent has only just started.
		contacts.Pending = unresolved || time.Since(c.seeds.started) < ready.SeedWait
	}
	contacts.Seeks = !contacts.None || c.cfg.Discover != "" || c.seeds.asked.Load()
	contacts.Seeds = peersWhere(snap, func(m *view.Member) bool { return addrs[m.AddrPort()] })
	lost := c.missingMembers(snap)

	// A seed may be a load balancer in front of the members. Its address then answers, but belongs to
	// no member. If the agent has no other seed to rely on, all members count as seeds.
	if len(contacts.Seeds) == 0 && !contacts.Pending && c.seeds.nonMemberAnswered(addrs, snap) {
		contacts.Seeds = peersWhere(snap, func(*view.Member) bool { return true })
	}

	if err := c.seeds.refusal(); err != nil {
		contacts.Elsewhere = fmt.Errorf("a seed refuses this agent, so a cluster runs there: %w", err)
	} else if len(lost) > 0 {
		contacts.Elsewhere = errors.New("members that do not answer may have the entries: " + phrase.Quoted(lost))
	}
	return contacts
}

// missingMembers returns the names of the saved members that have neither left nor returned,
// followed by those of the failed members.
func (c *Cluster) missingMembers(snap *view.Snapshot) (names []string) {
	for _, m := range c.saved() {
		if _, known := snap.Member(m.name); !known && m.status != view.StatusLeft {
			names = append(names, m.name)
		}
	}
	for _, m := range snap.Members {
		if m.Status == view.StatusFailed {
			names = append(names, m.Name)
		}
	}
	return names
}

// MembersAt returns the other live gossip agents at the addresses of a join. With wait, it gives a
// member that is listed as left or failed a moment to prove that it is back.
func (c *Cluster) MembersAt(ctx context.Context, given []string, wait bool) []string {
	ctx, cancel := context.WithTimeout(ctx, silentLookup)
	defer cancel()
	var addrs []netip.AddrPort
	for _, text := range given {
		addrs = append(addrs, c.seeds.peek(ctx, text)...)
	}

	at := func(m *view.Member) bool { return slices.Contains(addrs, m.AddrPort()) }
	aliveAt := func(m *view.Member) bool { return at(m) && m.Status == view.StatusAlive }
	c.view.Await(ctx, func(snap *view.Snapshot) bool {
		if !wait || !slices.ContainsFunc(snap.Members, at) {
			return true
		}
		return slices.ContainsFunc(snap.Members, aliveAt)
	})
	return peersWhere(c.view.Roster(), at)
}

// peersWhere returns the names of the other live gossip agents for which accept is true.
func peersWhere(snap *view.Snapshot, accept func(*view.Member) bool) (names []string) {
	for _, m := range snap.Members {
		if m.Name != snap.Local && m.Status == view.StatusAlive && m.RunsGossip() && accept(m) {
			names = append(names, m.Name)
		}
	}
	return names
}
