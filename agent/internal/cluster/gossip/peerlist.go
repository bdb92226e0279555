package gossip

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/memberlist"
)

// peer is a live member other than this agent.
type peer struct {
	name        string
	addr        string // host:port
	gossipAgent bool   // runs a gossip agent, which understands more messages than Serf
}

// peerList contains the live members other than this agent, sorted by name. memberlist keeps
// writing to the nodes in its own list, so this one is filled from its callbacks. Safe for
// concurrent use.
type peerList struct {
	self string

	mu           sync.Mutex
	list         []peer
	gossipAgents int // how many run a gossip agent
}

// search returns the index of a name in a sorted list, and whether the name is in it.
func search(list []peer, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(p peer, name string) int { return strings.Compare(p.name, name) })
}

// put adds or updates a member.
func (r *peerList) put(n *memberlist.Node) {
	addr, ok := netip.AddrFromSlice(n.Addr)
	if n.Name == r.self || !ok {
		return
	}
	p := peer{
		name:        n.Name,
		addr:        netip.AddrPortFrom(addr.Unmap(), n.Port).String(),
		gossipAgent: runsGossip(n),
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	i, known := search(r.list, p.name)
	if known {
		r.count(r.list[i], -1)
		r.list[i] = p
	} else {
		r.list = slices.Insert(r.list, i, p)
	}
	r.count(p, 1)
}

// remove deletes a member.
func (r *peerList) remove(name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i, known := search(r.list, name); known {
		r.count(r.list[i], -1)
		r.list = slices.Delete(r.list, i, i+1)
	}
}

func (r *peerList) count(p peer, n int) {
	if p.gossipAgent {
		r.gossipAgents += n
	}
}

// size returns the number of peers, and how many of them are gossip agents.
func (r *peerList) size() (all, gossipAgents int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.list), r.gossipAgents
}

// addrs returns the set of the members' addresses.
func (r *peerList) addrs() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	addrs := make(map[string]bool, len(r.list))
	for _, p := range r.list {
		addrs[p.addr] = true
	}
	return addrs
}

// choose returns up to n members to push a message to.
func (r *peerList) choose(n int, intn func(int) int) []peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	return choose(r.list, r.self, n, intn)
}

// random returns any member.
func (r *peerList) random(intn func(int) int) (p peer, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.list) == 0 {
		return p, false
	}
	return r.list[intn(len(r.list))], true
}

// find returns the member of a name.
func (r *peerList) find(name string) (p peer, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i, ok := search(r.list, name)
	if ok {
		p = r.list[i]
	}
	return p, ok
}

// choose returns up to n of the peers: the next one in the ring of sorted names, and random others.
// With random choice alone, one member in e^n on average gets no push and must wait for gossip. The
// ring closes these gaps.
func choose(list []peer, self string, n int, intn func(int) int) []peer {
	if len(list) <= n {
		return slices.Clone(list)
	}
	picked := make([]peer, 0, n)
	if n > 0 {
		next, _ := search(list, self)
		picked = append(picked, list[next%len(list)])
	}
	for len(picked) < n {
		p := list[intn(len(list))]
		if !slices.Contains(picked, p) {
			picked = append(picked, p)
		}
	}
	return picked
}
