package decide

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// This file recognizes a change of primary: a critical instance has replaced the only serving one.
// At each failover of a database, pooled connections would otherwise write to the old primary for
// ever, and so would new ones while its failed member is held (TestNewPrimaryClosesSessions).

const (
	// maxOverlap is how long two primaries may both pass their checks. A failover tool promotes
	// before it demotes, and a hanging agent takes seconds to fail. After that, they are equals.
	maxOverlap = time.Minute
	maxFormer  = 8
)

// Roles are saved, because gossip-lbsync may restart during or after a change of primary.
type Roles struct {
	Primary Role `json:"primary,omitzero"` // the last server that served alone
	// Standbys have been critical beside Primary. The values are the members of these servers.
	Standbys map[string]string `json:"standbys,omitempty"`
	Former   []Role            `json:"former,omitempty"` // replaced primaries, the oldest first
}

// Role is a present or former primary.
type Role struct {
	Name    string         `json:"name"`
	Member  string         `json:"member"`
	Addr    netip.AddrPort `json:"addr"`
	Overlap time.Time      `json:"overlap,omitzero"` // since when it serves beside another server
	// DrainEnd is set while a former primary may finish its sessions.
	DrainEnd time.Time `json:"drain_end,omitzero"`
}

// fenced reports whether a former primary must have no sessions.
func (r Role) fenced() bool { return r.Overlap.IsZero() && r.DrainEnd.IsZero() }

// overlaps notes that the server serves beside another, and returns false after maxOverlap.
func (r *Role) overlaps(at time.Time) bool {
	r.Overlap = Earlier(r.Overlap, at)
	return at.Before(r.Overlap.Add(maxOverlap))
}

// lost reports whether the server is critical, or its member has failed.
func (r Role) lost(want desired.Result) bool {
	srv, _ := want.Server(r.Name)
	return srv.FailsCheck() || want.Members[r.Member] == instance.Failed
}

func (r Roles) equal(o Roles) bool {
	return r.Primary == o.Primary && maps.Equal(r.Standbys, o.Standbys) && slices.Equal(r.Former, o.Former)
}

func (r Roles) fences(server string) bool {
	return slices.ContainsFunc(r.Former, func(f Role) bool { return f.Name == server && f.fenced() })
}

// next returns the roles after an observation. It does not change the maps and slices of r.
func (r Roles) next(at time.Time, want desired.Result, trusted bool, drain time.Duration) Roles {
	serving := slices.DeleteFunc(slices.Clone(want.Servers), func(s desired.Server) bool {
		return !s.Healthy() || s.Backup
	})
	primary, _ := want.Server(r.Primary.Name)
	switch {
	case len(serving) == 0:
		r.Primary.Overlap = time.Time{}
	case len(serving) > 1:
		if !primary.Healthy() || !r.Primary.overlaps(at) {
			r.Primary = Role{}
		}
	case serving[0].Name == r.Primary.Name:
		r.Primary = roleOf(serving[0])
	default:
		if r.Standbys[serving[0].Name] != "" && !primary.Healthy() {
			old := r.Primary
			old.Overlap = time.Time{}
			old.DrainEnd = at.Add(drain)
			r.Former = append(slices.Clone(r.Former), old)
		}
		r.Primary = Role{}
		r.Standbys = nil
		if !r.holdsOthers(want) {
			r.Primary = roleOf(serving[0])
		}
	}
	r.Standbys = r.nextStandbys(want, trusted)
	r.Former = r.nextFormer(at, want)
	return r
}

func roleOf(s desired.Server) Role {
	return Role{Name: s.Name, Member: s.Member, Addr: netip.AddrPortFrom(s.Addr, s.Port)}
}

// holdsOthers reports whether the server of a stopped agent still shares the traffic.
func (r Roles) holdsOthers(want desired.Result) bool {
	return slices.ContainsFunc(want.Servers, func(s desired.Server) bool {
		return s.Held() && !s.Backup && !slices.ContainsFunc(r.Former, func(f Role) bool { return f.Name == s.Name })
	})
}

func (r Roles) nextStandbys(want desired.Result, trusted bool) map[string]string {
	if r.Primary.Name == "" {
		return nil
	}
	standbys := map[string]string{}
	for name, member := range r.Standbys {
		srv, offered := want.Server(name)
		if offered && !srv.Backup || !offered && (!trusted || want.Members[member] == instance.Failed) {
			standbys[name] = member
		}
	}
	for _, srv := range want.Servers {
		if srv.Declines() && srv.Name != r.Primary.Name {
			standbys[srv.Name] = srv.Member
		}
	}
	return standbys
}

// nextFormer keeps a former primary that passes again for maxOverlap, because a paused agent returns
// with its old results. Sessions that begin in that moment must be closed, too.
func (r Roles) nextFormer(at time.Time, want desired.Result) (list []Role) {
	for _, f := range r.Former {
		switch srv, _ := want.Server(f.Name); {
		case srv.Healthy():
			f.DrainEnd = time.Time{}
			if f.Name == r.Primary.Name || !f.overlaps(at) {
				continue
			}
		case !f.Overlap.IsZero() && !srv.Declines():
			continue
		case f.lost(want) || !at.Before(f.DrainEnd):
			f.Overlap = time.Time{}
			f.DrainEnd = time.Time{}
		}
		list = append(list, f)
	}
	return list[max(0, len(list)-maxFormer):]
}

// deadline returns when the roles can change without an event; zero means never.
func (r Roles) deadline() (next time.Time) {
	for _, role := range append([]Role{r.Primary}, r.Former...) {
		next = Earlier(next, role.DrainEnd)
		if !role.Overlap.IsZero() {
			next = Earlier(next, role.Overlap.Add(maxOverlap))
		}
	}
	return next
}

// followPrimary updates the roles. In its result, former primaries are critical, so that no hold and no
// guard keeps them.
func (s *service) followPrimary(at time.Time, view View, want desired.Result) desired.Result {
	if !s.cfg.TCP {
		return want
	}
	next := s.roles.next(at, want, view.Distrust == "", s.cfg.Drain.Timeout)
	s.unsaved = s.unsaved || !next.equal(s.roles)
	s.roles = next
	spec := s.cfg.Spec
	for _, srv := range want.Servers {
		if srv.Selected() && s.roles.fences(srv.Name) {
			spec.Fenced = append(spec.Fenced, srv.Name)
		}
	}
	if len(spec.Fenced) > 0 {
		want = desired.Evaluate(spec, view.Members)
	}
	for _, f := range s.roles.Former {
		if f.fenced() {
			want.Unfit[f.Name] = instance.Critical
		}
	}
	return want
}

// fencedAddresses returns pool.Service.Fenced. It leaves out a server that an operator holds, and an
// address that another server has taken.
func (s *service) fencedAddresses() (list []netip.AddrPort) {
	for _, f := range s.roles.Former {
		inUse := !f.fenced()
		for name, i := range s.instances {
			same := netip.AddrPortFrom(i.Server.Addr, i.Server.Port) == f.Addr
			inUse = inUse || same && (i.Traffic() || i.State.In() && !s.roles.fences(name))
		}
		if !inUse {
			list = append(list, f.Addr)
		}
	}
	return list
}
