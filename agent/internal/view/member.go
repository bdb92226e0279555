// Package view has the members of a cluster and numbered snapshots of them, as immutable values.
// The core publishes them; DNS, RPC and all others read them. Members include the services that
// their agents have registered (see Store.Register).
//
// Snapshots are built for readers. A snapshot has a list of all members, and copying it would be
// most of the cost of a check's result in a large cluster. So published.go notes the changed
// members, and the first reader of a revision builds the list. Parts that need no instances read
// Store.Roster.
package view

import (
	"iter"
	"net/netip"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// Status is the status of a member. The numbers are Serf's and are sent in conflict responses (Serf
// reference 1.5, type 6).
type Status uint8

// Statuses of members (Serf reference 2.2).
const (
	StatusNone    Status = 0
	StatusAlive   Status = 1
	StatusLeaving Status = 2
	StatusLeft    Status = 3
	StatusFailed  Status = 4
)

// String returns the status as in RPC and on the command line.
func (s Status) String() string {
	switch s {
	case StatusAlive:
		return api.StatusAlive
	case StatusLeaving:
		return api.StatusLeaving
	case StatusLeft:
		return api.StatusLeft
	case StatusFailed:
		return api.StatusFailed
	default:
		return "none"
	}
}

// Member is the record of a member. It is never modified after publication: a change creates a new
// Member. So pointers can be kept, compared and shared between goroutines.
type Member struct {
	Name string
	// Addr has the form that the member advertises: 4 bytes, or 16 bytes with an IPv4 address
	// inside if it binds to 0.0.0.0 (Serf reference 1.1). Use Addr.Unmap to compare or print it.
	Addr   netip.Addr
	Port   uint16
	Tags   map[string]string // never nil; read-only
	Status Status
	// Registered are the services that the member's agent has registered, sorted by ID. While Own is out
	// of traffic, they include those of its tags. Use Instances.
	Registered []service.Instance
	// Own has the checks, tagged addresses, maintenance and drain of the member itself, or is nil. They
	// count in the state of each of Registered, so RPC leaves them out.
	Own *service.Instance
	// External is nil, except for the external nodes of Snapshot.Nodes.
	External *External
	// Site is empty, except in a view with failover: see api.Member.Site.
	Site string

	// Versions of the memberlist protocol that the member supports and uses.
	ProtocolMin, ProtocolMax, ProtocolCur uint8
	// Versions of Serf's protocol that the member supports and uses.
	DelegateMin, DelegateMax, DelegateCur uint8

	hostOnly map[string]service.Instance // by ID, as they were before disableHostOnly
}

// AddrPort returns the gossip address. IPv4 addresses are in the short form.
func (m *Member) AddrPort() netip.AddrPort {
	return netip.AddrPortFrom(m.Addr.Unmap(), m.Port)
}

// GossipVersion is the highest delegate protocol version of gossip agents. Serf's versions are lower.
const GossipVersion = 6

// RunsGossip reports whether the member runs a gossip agent and not Serf.
func (m *Member) RunsGossip() bool { return m.DelegateMax >= GossipVersion }

// Restored reports whether the member is known only from before a restart, by name and address.
func (m *Member) Restored() bool { return m.Status != StatusAlive && m.DelegateMax == 0 }

// Instances returns all services that the member offers, registered ones and those of its tags. The
// error names tags that cannot be read; the other instances are returned nevertheless.
func (m *Member) Instances() ([]service.Instance, error) {
	return service.Instances(m.Tags, m.Registered)
}

// Changes compares two lists that are sorted by name. It yields the old and the new record of each
// member whose pointers differ. One of them is nil if the member is in one list only.
func Changes(old, next []*Member) iter.Seq2[*Member, *Member] {
	return func(yield func(was, is *Member) bool) {
		if len(old) == len(next) && len(old) > 0 && &old[0] == &next[0] {
			return // the same list
		}

		for {
			same := commonPrefix(old, next)
			old = old[same:]
			next = next[same:]

			var was, is *Member
			switch {
			case len(old) == 0 && len(next) == 0:
				return
			case len(next) == 0 || (len(old) > 0 && old[0].Name < next[0].Name): // removed
				was = old[0]
				old = old[1:]
			case len(old) > 0 && old[0].Name == next[0].Name: // changed
				was = old[0]
				old = old[1:]
				is = next[0]
				next = next[1:]
			default: // added
				is = next[0]
				next = next[1:]
			}
			if !yield(was, is) {
				return
			}
		}
	}
}

// commonPrefix returns the number of equal pointers at the start of two lists.
func commonPrefix(a, b []*Member) (n int) {
	const step = 64 // arrays are compared as memory, which is many times faster
	end := min(len(a), len(b))
	for n+step <= end && a[n] == b[n] && *(*[step]*Member)(a[n:]) == *(*[step]*Member)(b[n:]) {
		n += step
	}
	for n < end && a[n] == b[n] {
		n++
	}
	return n
}

// NodeChanges is Changes for the Nodes of two snapshots. It also yields those of which only the mark differs.
func NodeChanges(old, next *Snapshot) iter.Seq2[*Member, *Member] {
	return func(yield func(was, is *Member) bool) {
		for was, is := range Changes(old.Nodes(), next.Nodes()) {
			if !yield(was, is) {
				return
			}
		}

		for _, name := range next.Marks.Changed(old.Marks) {
			was, _ := old.Node(name)
			is, ok := next.Node(name)
			if !ok || was != is { // a changed record was yielded above
				continue
			}
			if !yield(was, is) {
				return
			}
		}
	}
}
