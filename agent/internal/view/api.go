package view

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// ToAPI returns a member with its mark in the form of RPC.
func ToAPI(m *Member, mark Mark) api.Member {
	// mark.Down has the instances of a failed member that get no traffic. Return only the IDs that m
	// has: m may be filtered for a token that must not learn of other services.
	var down []string
	if mark.Down != "" {
		down = m.ids(func(id string) bool { return slices.Contains(mark.Down.List(), id) })
	}
	return api.Member{
		Name:        m.Name,
		Addr:        m.Addr.AsSlice(),
		Port:        m.Port,
		Tags:        m.Tags,
		Status:      m.Status.String(),
		Registered:  m.Registered,
		ProtocolMin: m.ProtocolMin,
		ProtocolMax: m.ProtocolMax,
		ProtocolCur: m.ProtocolCur,
		DelegateMin: m.DelegateMin,
		DelegateMax: m.DelegateMax,
		DelegateCur: m.DelegateCur,
		Damped:      mark.Suppressed,
		Held:        mark.Held,
		Note:        mark.Reason,
		Since:       toUnix(mark.Since),
		Until:       toUnix(mark.Until),
		External:    m.External != nil,
		HostName:    m.HostName(),
		Site:        m.Site,
		Down:        down,
	}
}

// FromAPI returns the member and the mark for a member in the form of RPC. It is the reverse of ToAPI.
func FromAPI(m *api.Member) (*Member, Mark) {
	addr, _ := netip.AddrFromSlice(m.Addr) // without one, the zero address
	out := &Member{
		Name:        m.Name,
		Addr:        addr,
		Port:        m.Port,
		Tags:        m.Tags,
		Registered:  m.Registered,
		Site:        m.Site,
		ProtocolMin: m.ProtocolMin,
		ProtocolMax: m.ProtocolMax,
		ProtocolCur: m.ProtocolCur,
		DelegateMin: m.DelegateMin,
		DelegateMax: m.DelegateMax,
		DelegateCur: m.DelegateCur,
	}

	if m.External {
		out.External = &External{Address: m.HostName}
	}
	if out.Tags == nil {
		out.Tags = map[string]string{}
	}
	for s := StatusAlive; s <= StatusFailed; s++ {
		if s.String() == m.Status {
			out.Status = s
		}
	}

	return out, Mark{
		Since:      fromUnix(m.Since),
		Reason:     m.Note,
		Suppressed: m.Damped,
		Held:       m.Held,
		Down:       NewIDs(m.Down),
		Until:      fromUnix(m.Until),
	}
}

// toUnix returns the Unix time, or 0 for the zero time.
func toUnix(t time.Time) uint64 {
	if t.IsZero() {
		return 0
	}
	return uint64(t.Unix())
}

func fromUnix(seconds uint64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0)
}

// Equal reports whether all fields that RPC carries are equal, and the details of external nodes.
func (m *Member) Equal(o *Member) bool {
	sameHost := m.Name == o.Name && m.Addr == o.Addr && m.Port == o.Port && m.Site == o.Site
	if !sameHost || m.Status != o.Status || !m.External.Equal(o.External) {
		return false
	}

	sameProtocol := m.ProtocolMin == o.ProtocolMin && m.ProtocolMax == o.ProtocolMax && m.ProtocolCur == o.ProtocolCur
	sameDelegate := m.DelegateMin == o.DelegateMin && m.DelegateMax == o.DelegateMax && m.DelegateCur == o.DelegateCur
	return sameProtocol && sameDelegate &&
		maps.Equal(m.Tags, o.Tags) &&
		slices.EqualFunc(m.Registered, o.Registered, service.Instance.Equal)
}
