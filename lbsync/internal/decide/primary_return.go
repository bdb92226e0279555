package decide

import (
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/desired"
)

// This file delays a former primary whose host has returned. After a reboot, a database claims its
// old role until the failover tool demotes it, and then drops the writes that it has taken.
//
// Other former primaries do not wait. In a planned switch back, the successor still passes for a
// moment, and its writes are the ones that are lost.

const (
	// recentReturn is how long after the return of its member a passing check is doubted.
	recentReturn = time.Minute
	// maxWait limits the wait, because both servers may be equals.
	maxWait = time.Minute
)

// waits reports whether a former primary gets no traffic, whatever its checks say.
func (r Role) waits() bool { return !r.WaitEnd.IsZero() }

// waitEnd returns when the wait of a former primary ends at the latest; zero if it does not wait.
func (r Roles) waitEnd(server string) time.Time {
	for _, f := range r.Former {
		if f.Name == server && f.waits() {
			return f.WaitEnd
		}
	}
	return time.Time{}
}

// followReturns returns the roles with the current absences and waits. The absence of the primary
// counts too, because a host can be back before its successor is promoted.
func (r Roles) followReturns(at time.Time, want desired.Result, trusted bool) Roles {
	if r.Primary.Name != "" {
		r.Primary.followMember(at, want, trusted)
	}

	successor, _ := want.Server(r.Primary.Name)
	r.Former = slices.Clone(r.Former)
	for n := range r.Former {
		f := &r.Former[n]
		f.followMember(at, want, trusted)
		srv, _ := want.Server(f.Name)
		f.followWait(at, srv, successor.Healthy() && f.Name != r.Primary.Name)
	}
	return r
}

// followMember records when the member goes away, and when it returns.
func (r *Role) followMember(at time.Time, want desired.Result, trusted bool) {
	if _, listed := want.Members[r.Member]; !listed && !trusted {
		return // the agent may only have restarted
	}
	alive := want.MemberAlive(r.Member)
	if alive && r.Away {
		r.Returned = at
	}
	r.Away = !alive
}

// followWait starts or ends the wait of a former primary. Each return causes at most one wait, so a
// switch back after the demotion does not wait.
func (r *Role) followWait(at time.Time, srv desired.Server, successorPasses bool) {
	if r.waits() {
		demoted := srv.Declines()
		if demoted || r.Away || !successorPasses || !at.Before(r.WaitEnd) {
			r.WaitEnd = time.Time{}
		}
		return
	}

	justReturned := at.Before(r.Returned.Add(recentReturn))
	if justReturned && srv.Healthy() && successorPasses {
		r.WaitEnd = at.Add(maxWait)
		r.Returned = time.Time{}
	}
}
