// Package pool defines the servers of a service as the load balancers should have them. Adapters
// write them to files and apply them at runtime, and templates use them.
package pool

import (
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// State is the state of a server.
type State string

// States. Files and load balancers contain the servers in the first four states only.
//
//	pending ──▶ probation ──▶ active ◀──▶ suspect
//	                 │           │           │
//	                 └──────▶ draining ◀─────┘──▶ removing
const (
	Probation State = "probation" // added; no load balancer has reported it as healthy yet
	Active    State = "active"    // gets traffic
	Suspect   State = "suspect"   // the member failed; for now, the health checks of the load balancer decide
	Draining  State = "draining"  // gets no new connections

	Pending  State = "pending"  // waits to be added
	Removing State = "removing" // removed; some load balancer may still have it
)

// In reports whether files and load balancers contain servers in this state.
func (s State) In() bool {
	return s == Probation || s == Active || s == Suspect || s == Draining
}

// MaxWeight is the highest weight that HAProxy accepts.
const MaxWeight = 256

// MaxID is the highest server ID that HAProxy accepts.
const MaxID = 1<<31 - 1

// Server is a server of a service. Its names, address, port and tags were validated: none of
// them can end a word, a line, a quotation or a command in any file or socket.
type Server struct {
	// Name is that of the member, or MEMBER-ID for an instance whose ID is not the name of its service:
	// [A-Za-z0-9][A-Za-z0-9_.:-]*. In another site, it ends with .SITE.
	Name   string     `json:"name"`
	Member string     `json:"member"`         // NODE@SITE in another site
	Site   string     `json:"site,omitempty"` // empty in this site
	ID     uint32     `json:"id"`             // 1 to MaxID, computed from the names, so that all load balancers have the same
	Slot   int        `json:"slot,omitempty"`
	Addr   netip.Addr `json:"addr"` // never an IPv4 address in its IPv6 form
	Port   uint16     `json:"port"`
	// Weight is the share of the traffic, 1 to MaxWeight. A server with weight 0 is Draining
	// instead.
	Weight uint16 `json:"weight"`
	// Backup servers are used only if all others are down.
	Backup bool `json:"backup,omitempty"`
	// Level is 0 for the servers used first, 1 for the first backups, and so on. Only one level
	// gets traffic at a time.
	Level int `json:"level,omitempty"`
	// OtherZone means that it has the best priority, but the load balancer prefers its own zone. It is a
	// Backup while that zone suffices. In HAProxy, it also stays one while the zone's instance is out.
	OtherZone bool  `json:"other_zone,omitempty"`
	State     State `json:"state"`
	// Critical means that it is Draining because a check fails. Even clients with a cookie must go
	// to other servers.
	Critical bool `json:"critical,omitempty"`
	// DNSLabel is the DNS label of the member; empty if the server has another address.
	DNSLabel string `json:"dns_label,omitempty"`
	// Tags are those of the member; Meta and ServiceTags are those of the instance. They contain
	// validated texts only.
	Tags        map[string]string `json:"tags,omitempty"`
	Meta        map[string]string `json:"meta,omitempty"`
	ServiceTags []string          `json:"service_tags,omitempty"`
}

// AddrPort returns address and port.
func (s Server) AddrPort() netip.AddrPort { return netip.AddrPortFrom(s.Addr, s.Port) }

// HostPort returns address and port, with brackets for IPv6.
func (s Server) HostPort() string { return s.AddrPort().String() }

// Family returns "ipv4" or "ipv6".
func (s Server) Family() string {
	if s.Addr.Is4() {
		return "ipv4"
	}
	return "ipv6"
}

// Zone returns the tag zone; empty if there is none.
func (s Server) Zone() string { return s.Tags["zone"] }

// Draining reports whether the server gets no new connections.
func (s Server) Draining() bool { return s.State == Draining }

// Equal reports whether all fields are equal.
func (s Server) Equal(o Server) bool {
	sameName := s.Name == o.Name && s.Member == o.Member && s.Site == o.Site && s.DNSLabel == o.DNSLabel
	samePlace := s.ID == o.ID && s.Slot == o.Slot && s.Addr == o.Addr && s.Port == o.Port
	sameShare := s.Weight == o.Weight && s.Backup == o.Backup && s.Level == o.Level && s.OtherZone == o.OtherZone
	sameState := s.State == o.State && s.Critical == o.Critical
	if !sameName || !samePlace || !sameShare || !sameState {
		return false
	}
	return maps.Equal(s.Tags, o.Tags) && maps.Equal(s.Meta, o.Meta) && slices.Equal(s.ServiceTags, o.ServiceTags)
}

// Node is the member on the host of gossip-lbsync. The zero value means unknown. Its name and
// tags are validated as those of a Server.
type Node struct {
	Name string            `json:"name"`
	Addr netip.Addr        `json:"addr,omitzero"`
	Tags map[string]string `json:"tags,omitempty"` // validated tags only
}

// Zone returns the tag zone; empty if there is none.
func (n Node) Zone() string { return n.Tags["zone"] }

// Equal reports whether all fields are equal.
func (n Node) Equal(o Node) bool {
	return n.Name == o.Name && n.Addr == o.Addr && maps.Equal(n.Tags, o.Tags)
}

// Service is the servers of a service.
type Service struct {
	Name    string   `json:"name"`
	Servers []Server `json:"servers"` // sorted by name
	// Force ends the remaining sessions of a removed server.
	Force bool `json:"force,omitempty"`
	// DrainTimeout is the time that a request in progress gets to finish.
	DrainTimeout time.Duration `json:"-"`
	// Fenced are the addresses whose sessions of TCP and gRPC are closed, such as former primaries.
	Fenced []netip.AddrPort `json:"-"`
	// Bypassed are the sorted names of servers that do not answer while their members are suspected.
	// They get no new clients, but keep their state and their sessions.
	Bypassed []string `json:"-"`
	// HoldReason is why removals are held; empty if they are not.
	HoldReason string `json:"hold_reason,omitempty"`
}

// Equal reports whether all fields are equal.
func (s Service) Equal(o Service) bool {
	sameSettings := s.Name == o.Name && s.Force == o.Force && s.DrainTimeout == o.DrainTimeout
	if !sameSettings || s.HoldReason != o.HoldReason || !slices.Equal(s.Fenced, o.Fenced) {
		return false
	}
	return slices.Equal(s.Bypassed, o.Bypassed) && slices.EqualFunc(s.Servers, o.Servers, Server.Equal)
}

// Bypasses reports whether a server is one of Bypassed.
func (s Service) Bypasses(server string) bool {
	_, found := slices.BinarySearch(s.Bypassed, server)
	return found
}

// Steady reports whether no decision waits for a report of a load balancer: each server is active,
// no removal is held, and no address is fenced.
func (s Service) Steady() bool {
	for i := range s.Servers {
		if s.Servers[i].State != Active {
			return false
		}
	}
	return !s.Hold() && len(s.Fenced) == 0
}

// Hold reports whether removals are held.
func (s Service) Hold() bool { return s.HoldReason != "" }

// Ready returns the servers that may get new connections, including backups.
func (s Service) Ready() []Server {
	return slices.DeleteFunc(slices.Clone(s.Servers), Server.Draining)
}

// HasReady reports whether Ready has a server, without making that list.
func (s Service) HasReady() bool {
	return slices.ContainsFunc(s.Servers, func(srv Server) bool { return !srv.Draining() })
}

// Serving returns the ready servers of the best level, for formats without backups.
func (s Service) Serving() []Server {
	ready := s.Ready()
	best := s.Levels()
	for _, srv := range ready {
		best = min(best, srv.Level)
	}
	return slices.DeleteFunc(ready, func(srv Server) bool { return srv.Level > best })
}

// Levels returns the number of levels, at least 1.
func (s Service) Levels() int {
	most := 0
	for _, srv := range s.Servers {
		most = max(most, srv.Level)
	}
	return most + 1
}

// Server finds a server by name.
func (s Service) Server(name string) (Server, bool) {
	i, ok := slices.BinarySearchFunc(s.Servers, name, func(s Server, name string) int {
		return strings.Compare(s.Name, name)
	})
	if !ok {
		return Server{}, false
	}
	return s.Servers[i], true
}

// ringBits is the number of ID bits that HAProxy uses to place a server on its consistent
// hashing ring.
const ringBits = 20

// AssignIDs sets the ID of each server from a hash of its name. If two servers have the same
// place on HAProxy's consistent hashing ring, the second by name gets the next free place. Thus
// all load balancers use the same IDs, in any order of members.
func AssignIDs(servers []Server) {
	const places = 1 << ringBits
	taken := make(map[uint32]bool, len(servers))
	for i := range servers {
		h := fnv.New32a()
		_, _ = h.Write([]byte(servers[i].Name))
		id := 1 + h.Sum32()%(MaxID-1)
		for taken[id%places] && len(taken) < places {
			id = 1 + id%MaxID
		}
		taken[id%places] = true
		servers[i].ID = id
	}
}
