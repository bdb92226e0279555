package decide

import (
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/desired"
)

// This file tells a full database from a demoted one. A replica at its limit of connections rejects its
// check, as a demoted primary does. If its sessions are closed, they fill the next replica, whose
// sessions are closed in turn, and so on for ever.
//
// The difference shows after the closing: a demoted primary stays critical, and a full server passes
// again at once. Then failed checks of its service say nothing about roles, and close no sessions.

const (
	// reliefTime is how soon after the closing of its sessions a server passes if it was only full.
	reliefTime = 10 * time.Second
	// fullMemory is how long its service then has no roles, and failed checks close nothing.
	fullMemory = time.Hour
)

// followCapacity updates fullUntil. Call it before the roles and the retired servers are updated.
func (s *service) followCapacity(at time.Time, want desired.Result) {
	until := s.fullUntil
	switch {
	case s.hasRelievedServer(at, want):
		until = at.Add(fullMemory)
	case !at.Before(until):
		until = time.Time{}
	}

	if !until.Equal(s.fullUntil) {
		s.fullUntil = until
		s.unsaved = true
	}
}

// hasFullServers reports whether a server of the service was recently found to be only full.
func (s *service) hasFullServers() bool { return !s.fullUntil.IsZero() }

// hasRelievedServer reports whether a server passes just after its failed check has closed its sessions.
func (s *service) hasRelievedServer(at time.Time, want desired.Result) bool {
	relieved := func(name string, closed time.Time) bool {
		srv, _ := want.Server(name)
		return srv.Healthy() && !at.Before(closed) && at.Before(closed.Add(reliefTime))
	}

	for _, f := range s.roles.Former {
		if f.fenced() && relieved(f.Name, f.Rejected) {
			return true
		}
	}
	return slices.ContainsFunc(s.retired, func(r Retired) bool {
		// The sessions of a former primary were closed earlier than r.Closes.
		return r.Reason == closeRejected && !s.roles.fences(r.Name) && relieved(r.Name, r.Closes)
	})
}

// noteRejections sets Role.Rejected for the former primaries that r fences, and earlier did not.
func (r Roles) noteRejections(at time.Time, earlier Roles, want desired.Result) {
	for n := range r.Former {
		f := &r.Former[n]
		if !f.fenced() || earlier.fences(f.Name) {
			continue
		}
		f.Rejected = time.Time{}
		if srv, _ := want.Server(f.Name); srv.Rejects() {
			f.Rejected = at
		}
	}
}
