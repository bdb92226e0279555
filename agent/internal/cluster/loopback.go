package cluster

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/internal/cluster/snapshot"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file keeps an agent without a key on loopback, unless it has to do with other hosts.

var loopbackRemedy = "set up a cluster with '" +
	suggest.Command("gossip init") + "' or an invitation, or restart the agent with -bind=0.0.0.0"

// chooseLoopback replaces the bind address of a standalone agent that remembers no other host.
func (c *Cluster) chooseLoopback() {
	if !config.Standalone(c.cfg) || c.remembersOtherHost() {
		return
	}
	addrs := &c.place.Addrs
	addrs.Bind = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), addrs.Bind.Port())
	c.onLoopback = true
	c.log.Info("this agent has no key, so only agents of this host can join it; to add hosts, " + loopbackRemedy)
}

// remembersOtherHost reports whether the snapshot has a member on another host. Members from before
// a leave count, too: a seed leaves at each Ctrl-C, and its members join it again.
func (c *Cluster) remembersOtherHost() bool {
	path := c.snapshotPath()
	if path == "" {
		return false
	}
	const ignoreLeave = true
	last, _ := snapshot.Replay(path, ignoreLeave, nil) // restore reports the error

	nodes := last.Alive
	for _, gone := range last.Gone {
		nodes = append(nodes, gone.Node)
	}
	return slices.ContainsFunc(nodes, func(n snapshot.Node) bool {
		addr, err := netip.ParseAddrPort(n.Addr)
		isSelf := n.Name == c.cfg.NodeName || slices.Contains(c.place.FormerNames, n.Name)
		return err == nil && !isSelf && c.isOtherHost(addr.Addr())
	})
}

// checkReachableFrom refuses to join another host from loopback. The join would succeed over TCP, and
// that host would then mark this agent as failed.
func (c *Cluster) checkReachableFrom(peer netip.Addr) error {
	if c.onLoopback && c.isOtherHost(peer) {
		return fmt.Errorf("this agent has no key, so it listens only on loopback, where %s cannot reach it; %s", peer, loopbackRemedy)
	}
	return nil
}

func (c *Cluster) isOtherHost(addr netip.Addr) bool {
	addr = addr.Unmap()
	isOwn := slices.ContainsFunc(c.place.Addrs.Host, func(own net.Addr) bool {
		prefix, err := netip.ParsePrefix(own.String())
		return err == nil && prefix.Addr().Unmap() == addr
	})
	return !isOwn && !addr.IsLoopback() && !addr.IsUnspecified()
}

// BindAddress returns the address on which gossip listens. It is known after Open.
func (c *Cluster) BindAddress() netip.Addr { return c.place.Addrs.Bind.Addr() }
