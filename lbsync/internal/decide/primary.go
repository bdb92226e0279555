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
	maxFormer  = 8 // number of former primaries that are remembered
)

// Roles records which server of a TCP service is the primary, which servers can replace it, and
// which were replaced. Roles are saved, because gossip-lbsync may restart during or after a change
// of primary.
type Roles struct {
	Primary Role `json:"primary,omitzero"` // the last server that served alone
	// Standbys are the servers that have been critical beside Primary, as a replica is. It maps
	// their names to their members.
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
	// Rejected is when a former primary was fenced, if its check rejected it then; see capacity.go.
	Rejected time.Time `json:"rejected,omitzero"`

	// These delay a former primary after a reboot; see primary_return.go.
	Away     bool      `json:"away,omitempty"`    // its member is not alive
	Returned time.Time `json:"returned,omitzero"` // when its member last became alive again
	WaitEnd  time.Time `json:"wait_end,omitzero"` // set while it waits
}

// fenced reports whether a former primary must have no sessions.
func (r Role) fenced() bool { return r.Overlap.IsZero() && r.DrainEnd.IsZero() }

// recordOverlap records that the server serves beside another one. It reports whether that has
// lasted for less than maxOverlap.
func (r *Role) recordOverlap(at time.Time) (recent bool) {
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

// fences reports whether the server is a former primary that must have no sessions.
func (r Roles) fences(server string) bool {
	return slices.ContainsFunc(r.Former, func(f Role) bool { return f.Name == server && f.fenced() })
}

// next returns the roles that follow from the servers in want. trusted says whether the list of
// members is trusted, and drain is how long a replaced primary may finish its sessions. It does not
// change the maps and slices of r.
func (r Roles) next(at time.Time, want desired.Result, trusted bool, drain time.Duration) Roles {
	r = r.followReturns(at, want, trusted)

	var serving []desired.Server
	for _, s := range want.Servers {
		if s.Healthy() && !s.Backup && r.waitEnd(s.Name).IsZero() {
			serving = append(serving, s)
		}
	}
	primary, _ := want.Server(r.Primary.Name)

	switch {
	case len(serving) == 0:
		// An outage, or the gap within a failover: remember the primary.
		r.Primary.Overlap = time.Time{}
	case len(serving) > 1:
		// The primary keeps its role only for a short overlap. Otherwise the servers are equals.
		keepsRole := false
		if primary.Healthy() {
			keepsRole = r.Primary.recordOverlap(at)
		}
		if !keepsRole {
			r.Primary = Role{}
		}
	case serving[0].Name == r.Primary.Name:
		// The primary serves alone. Update its address, and end any overlap.
		r.Primary = roleOf(serving[0])
	default:
		r = r.handOver(serving[0], want, at.Add(drain))
	}

	r.Standbys = r.nextStandbys(want, trusted)
	r.Former = r.nextFormer(at, want)
	return r
}

// handOver returns the roles for the situation that successor serves alone, but is not the
// recorded primary. A replaced primary may finish its sessions until drainEnd.
func (r Roles) handOver(successor desired.Server, want desired.Result, drainEnd time.Time) Roles {
	// The old primary counts as replaced only if a standby has taken over. If the old primary is
	// still healthy, it has merely become a backup, and keeps its sessions.
	oldPrimary, _ := want.Server(r.Primary.Name)
	wasStandby := r.Standbys[successor.Name] != ""
	if wasStandby && !oldPrimary.Healthy() {
		former := r.Primary
		former.Overlap = time.Time{}
		former.DrainEnd = drainEnd
		r.Former = append(slices.Clone(r.Former), former)
	}

	r.Standbys = nil
	if r.holdsOthers(want) {
		r.Primary = Role{} // the server of a failed member still gets traffic, so neither is the primary
	} else {
		r.Primary = roleOf(successor)
	}
	return r
}

func roleOf(s desired.Server) Role {
	return Role{Name: s.Name, Member: s.Member, Addr: s.Server.AddrPort()}
}

// holdsOthers reports whether the server of a stopped agent still shares the traffic.
func (r Roles) holdsOthers(want desired.Result) bool {
	return slices.ContainsFunc(want.Servers, func(s desired.Server) bool {
		return s.Held() && !s.Backup && !slices.ContainsFunc(r.Former, func(f Role) bool { return f.Name == s.Name })
	})
}

// nextStandbys returns the servers that can replace the primary: those that a check rejects now or
// that wait, and earlier standbys that have neither become backups nor gone for good.
func (r Roles) nextStandbys(want desired.Result, trusted bool) map[string]string {
	if r.Primary.Name == "" {
		return nil
	}

	standbys := map[string]string{}
	for name, member := range r.Standbys {
		srv, offered := want.Server(name)
		var stays bool
		if offered {
			stays = !srv.Backup
		} else {
			// It may return if the list of members is unreliable, or if its member has only failed.
			stays = !trusted || want.Members[member] == instance.Failed
		}
		if stays {
			standbys[name] = member
		}
	}

	for _, srv := range want.Servers {
		waits := !r.waitEnd(srv.Name).IsZero()
		if (srv.Declines() || waits) && srv.Name != r.Primary.Name {
			standbys[srv.Name] = srv.Member
		}
	}
	return standbys
}

// nextFormer returns the former primaries that are still remembered, at most maxFormer. Each is in
// one of three states: it drains (DrainEnd is set), it is healthy again beside the new primary
// (Overlap is set), or it is fenced and must have no sessions (neither is set).
//
// A healthy one is still remembered for maxOverlap, because a paused agent returns with its old
// check results. Sessions that begin in that moment must be closed, too.
func (r Roles) nextFormer(at time.Time, want desired.Result) (list []Role) {
	for _, f := range r.Former {
		srv, _ := want.Server(f.Name)
		switch {
		case f.waits():
			f.Overlap = time.Time{}
			f.DrainEnd = time.Time{}
		case srv.Healthy():
			f.DrainEnd = time.Time{}
			if f.Name == r.Primary.Name {
				continue // it is the primary again
			}
			if recent := f.recordOverlap(at); !recent {
				continue // it has become an equal of the others
			}
		case !f.Overlap.IsZero() && !srv.Declines():
			// It was healthy again, and has now stopped serving, but not because a check rejects it as
			// a replica. So it is an ordinary server, and is forgotten.
			continue
		case f.lost(want) || !at.Before(f.DrainEnd):
			// It is critical or has failed, or its drain is over: fence it.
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
		next = Earlier(next, role.WaitEnd)
		if !role.Overlap.IsZero() {
			next = Earlier(next, role.Overlap.Add(maxOverlap))
		}
	}
	return next
}

// followPrimary updates the roles of a TCP service. It returns want with the fenced former
// primaries marked as critical, so that no hold and no guard keeps them.
func (s *service) followPrimary(at time.Time, view View, want desired.Result) desired.Result {
	if !s.cfg.TCP {
		return want
	}

	s.followCapacity(at, want)
	var next Roles
	if !s.hasFullServers() {
		trusted := view.Distrust == ""
		next = s.roles.next(at, want, trusted, s.cfg.Drain.Timeout)
		next.noteRejections(at, s.roles, want)
	}
	if !next.equal(s.roles) {
		s.unsaved = true
	}
	s.roles = next

	// A fenced server can still be selected for traffic: the agent may keep it despite a failure,
	// it has keep_critical, or it waits. Then repeat the selection without such servers.
	spec := s.cfg.Spec
	for _, srv := range want.Servers {
		if srv.Selected() && s.roles.fences(srv.Name) {
			spec.Fenced = append(spec.Fenced, srv.Name)
		}
	}
	if len(spec.Fenced) > 0 {
		want = view.index.Evaluate(spec)
	}

	// Also mark the fenced servers that their members do not offer any more.
	for _, f := range s.roles.Former {
		if f.fenced() {
			want.Unfit[f.Name] = instance.Critical
		}
	}
	return want
}
