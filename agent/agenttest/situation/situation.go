// Package situation is a table of clusters, each with the instances that must get traffic. Tests
// run it against every reader of services, so that all readers agree. The expected results are
// written down, not computed. Later versions add situations.
package situation

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// Service is the name of the service in all situations.
const Service = "web"

// Situation is the view of one agent, and what its readers must answer.
type Situation struct {
	Name string
	// Members are n1, n2 and so on, with the addresses 10.0.0.1, 10.0.0.2 and so on. The view is that
	// of n1.
	Members    []api.Member
	Confidence api.Confidence
	// Tag is the tag of instances that the client asks for, or "".
	Tag string
	// PrefersZone means that the callers on n1 use only the active instances of their own zone.
	PrefersZone bool
	// Want has each instance that the client asks for, sorted by member and ID.
	Want []Want
}

// Want is the expected result for an instance.
type Want struct {
	Node, ID string
	Addr     netip.AddrPort // where its requests go
	Host     string         // the host name that it registered, or ""
	State    service.State
	Traffic  service.Traffic
	Share    int // relative to the other instances that are active or backups
	// OtherZone means that it is active, but that the callers on n1 stay in their own zone.
	OtherZone bool
}

// Zone returns the zone of n1, or "".
func (s Situation) Zone() string { return s.Members[0].Tags[service.TagZone] }

// ForOwnHost returns the active instances that DNS and load balancers use for the callers on n1.
func (s Situation) ForOwnHost() []Want {
	return slices.DeleteFunc(s.With(service.TrafficActive), func(w Want) bool { return w.OtherZone })
}

// With returns the instances with one of the kinds of traffic.
func (s Situation) With(traffic ...service.Traffic) []Want {
	return slices.DeleteFunc(slices.Clone(s.Want), func(w Want) bool { return !slices.Contains(traffic, w.Traffic) })
}

const port = 8080

// row is an instance in the table. A row without a state does not match the tag of the client.
type row struct {
	node      byte             // the number of the member, from 1
	member    api.Member       // status and marks; alive by default
	zone      string           // of the member
	tag       string           // the value of svc:web, in place of a registration
	instance  service.Instance // passing by default
	state     service.State
	traffic   service.Traffic
	share     int // 1 by default
	otherZone bool
}

// build makes a situation with one instance for each row. The rows must be sorted by node, without
// gaps. The first row of a node creates its member.
func build(name string, rows ...row) Situation {
	s := Situation{Name: name, Confidence: api.Confidence{Synced: true, VisibleShare: 1}}
	for _, r := range rows {
		if int(r.node) > len(s.Members) {
			s.Members = append(s.Members, r.newMember())
		}
		m := &s.Members[r.node-1]
		instance := r.newInstance()
		if r.tag != "" {
			m.Tags[service.TagPrefix+Service] = r.tag
		} else {
			m.Registered = append(m.Registered, instance)
		}

		// Requests go to the resolved host name, or else to the instance's address, or else to the
		// member's address.
		w := Want{Node: m.Name, ID: instance.ID, State: r.state, Traffic: r.traffic, Share: max(r.share, 1)}
		w.OtherZone = r.otherZone
		s.PrefersZone = s.PrefersZone || r.otherZone
		ip := cmp.Or(instance.Address, m.Addr.String())
		if len(instance.Resolved) > 0 {
			w.Host = instance.Address
			ip = instance.Resolved[0]
		}
		w.Addr = netip.AddrPortFrom(netip.MustParseAddr(ip), instance.Port)
		if r.state != "" { // a row without a state is not expected in the result
			s.Want = append(s.Want, w)
		}
	}
	return s
}

func (r row) newMember() api.Member {
	m := r.member
	m.Name = fmt.Sprintf("n%d", r.node)
	m.Addr = []byte{10, 0, 0, r.node}
	m.Port = 7946
	m.Status = cmp.Or(m.Status, api.StatusAlive)
	m.Tags = map[string]string{}
	if r.zone != "" {
		m.Tags[service.TagZone] = r.zone
	}
	m.DelegateMin = 2
	m.DelegateCur = 5
	m.DelegateMax = 6
	return m
}

func (r row) newInstance() service.Instance {
	i := r.instance
	i.Name = Service
	i.ID = cmp.Or(i.ID, Service)
	i.Port = cmp.Or(i.Port, port)
	i.Status = cmp.Or(i.Status, service.Passing)
	if i.Weights == nil {
		i.Weight = service.DefaultWeight
	}
	return i
}

func (s Situation) isolated() Situation {
	s.Confidence = api.Confidence{
		Synced:       true,
		Isolated:     true,
		Measured:     true,
		Evidence:     "3 members vanished within a minute",
		VisibleShare: 0.4,
	}
	return s
}

func (s Situation) askedByTag(tag string) Situation {
	s.Tag = tag
	return s
}
