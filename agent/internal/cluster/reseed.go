package cluster

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/doctor"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// contactSeed looks a seed up, and joins those of its addresses whose agents have members that this one lacks.
func (c *Cluster) contactSeed(text string) {
	addrs, err := c.seeds.resolve(c.life, text)
	if err != nil {
		c.log.Debug("cannot look up a seed", "err", err)
	}

	var contacts sync.WaitGroup // together, because a silent address takes seconds
	for _, addr := range c.seeds.missingAddrs(addrs) {
		contacts.Go(func() {
			hasUnknownMembers, err := c.examineSeed(addr, seedDial)
			switch {
			case err != nil:
				// The seed cannot be joined. The error is logged below.
			case !hasUnknownMembers: // the address leads to a known member
				return
			case c.Search().Met.IsZero():
				// This agent has met no member yet. It needs a full join, which announces the agent
				// and decides which user events are too old to deliver.
				_, err = c.joinFound(addr)
			default:
				// This agent has joined already, so an exchange of state is enough.
				const ignoreOld = false
				_, err = c.gossip.Join(c.life, []string{addr.String()}, ignoreOld)
			}

			if err == nil {
				c.seeds.reached(text)
			}
			if c.life.Err() == nil {
				logSearch(c.log.With("addr", addr), err)
			}
		})
	}
	contacts.Wait()
}

var errOtherStore = errors.New("it was a member, and now shares other entries with other hosts")

// examineSeed reads the state of the agent at the address of a seed. apart means that it has live
// members which this agent lacks; otherwise the address is a second one of a member.
func (c *Cluster) examineSeed(addr netip.AddrPort, dial time.Duration) (apart bool, err error) {
	peer, err := c.gossip.ReadState(addr, dial)
	if err == nil && c.hasOtherStore(peer) {
		return true, errOtherStore
	}

	snap := c.view.Roster()
	apart = slices.ContainsFunc(peer.Nodes, func(n state.Node) bool {
		m, ok := snap.Member(n.Name)
		return !ok || !isLive(m) || m.Addr.Unmap() != n.Addr.Unmap() || m.Port != n.Port
	})
	c.seeds.note(addr, err)
	return apart, err
}

// anonymous reports whether neither a name nor a key keeps other clusters away.
func (c *Cluster) anonymous() bool {
	return c.cfg.Cluster == "" && (c.keyring == nil || c.cfg.AcceptsPlaintext())
}

// storeDiffers reports whether this agent and a peer both have entries of operators, in stores
// without a common ID. It is always false with a cluster name or a key, which identify the cluster.
func (c *Cluster) storeDiffers(peer state.Contact) bool {
	mine := c.store().IDs
	theirs := peer.State.Stores
	return c.anonymous() && len(mine) > 0 && len(theirs) > 0 &&
		!slices.ContainsFunc(mine, func(id string) bool { return slices.Contains(theirs, id) })
}

// hasOtherStore reports whether a seed that once belonged to this cluster now runs in another one:
// it has other members, and another store.
func (c *Cluster) hasOtherStore(peer state.Contact) bool {
	if len(peer.Nodes) < 2 || !c.storeDiffers(peer) {
		return false
	}

	// The seed belonged to this cluster if it has answered before, or is a listed or saved member.
	return c.seeds.result(peer.Addr).answered ||
		slices.ContainsFunc(c.view.Roster().Members, func(m *view.Member) bool { return m.AddrPort() == peer.Addr }) ||
		slices.ContainsFunc(c.saved(), func(m savedMember) bool { return m.addr == peer.Addr })
}

// ExamineSeeds contacts the seeds that are not members, and writes the results into the doctor's
// report: which seeds are silent, refuse this agent, or have members that this agent lacks.
func (c *Cluster) ExamineSeeds(ctx context.Context, l *doctor.Local) {
	if c.awaitsName() { // the seeds are not at fault
		return
	}
	l.SilentSeeds = c.seeds.stillSilent(ctx)

	ctx, cancel := context.WithTimeout(ctx, silentLookup)
	defer cancel()
	var addrs []netip.AddrPort
	for _, text := range c.seeds.all {
		addrs = append(addrs, c.seeds.peek(ctx, text)...)
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	addrs = c.seeds.missingAddrs(slices.Compact(addrs))

	found := make(chan doctor.Seed, len(addrs))
	for _, addr := range addrs {
		c.life.Go(func() {
			s := doctor.Seed{Addr: addr}
			apart, err := c.examineSeed(addr, silentLookup)
			switch {
			case errors.Is(err, gossip.ErrRefused):
				s.Refusal = err.Error()
			case apart:
				s.Apart = true
				s.OtherStore = errors.Is(err, errOtherStore)
			}
			found <- s
		})
	}

	for range addrs {
		select {
		case s := <-found:
			if s.Apart || s.Refusal != "" {
				l.Seeds = append(l.Seeds, s)
			}
		case <-ctx.Done(): // seeds that have not answered in time are left out
		}
	}
	slices.SortFunc(l.Seeds, func(a, b doctor.Seed) int { return a.Addr.Compare(b.Addr) })

	l.SeedsGone = c.seeds.gone()
	l.RefusedPeer = c.gossip.RefusedPeer()
	l.Invited = config.Invited(c.cfg)
}
