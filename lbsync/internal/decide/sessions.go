package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/desired"
)

// This file decides whose sessions are closed. A removed server gets no new connections, but a pool
// never closes those that it has. They are closed for these reasons:
//
//	reason                                                      after          modes
//	it is a former primary (primary.go)                         at once        TCP
//	an operator has drained it, or put it into maintenance      drain.timeout  TCP
//	an update or a shutdown drains it, and another one works    drain.timeout  TCP
//	its check rejects it, and another server works              drain.timeout  TCP
//	its member and its port are silent, and another one works   a minute       TCP, gRPC
//
// A reason must hold for the whole time. Otherwise the first server that recovers from a common
// outage would end the sessions of all others.
//
// A check that fails because servers are full closes nothing (capacity.go).
//
// Without another server, an update closes no session, because the clients could not connect again.
// An operator's drain does, because it promises that no write arrives.

const (
	// maxSilence is as long as the keepalive of a backend waits for an idle session. A session with
	// unacknowledged data sends no keepalive, and Linux gives it up only after 15 minutes.
	maxSilence = time.Minute
	// silenceInterval leaves 5 s between an attempt that times out and the next one.
	silenceInterval = 7 * time.Second
	// maxRetired limits the memory if an old worker never exits. The oldest servers are forgotten.
	maxRetired = 256
)

// CloseReason is why the sessions of a server are closed.
type CloseReason string

const (
	closeDrained  CloseReason = "drained"
	closeRejected CloseReason = "rejected"
	closeSilent   CloseReason = "silent"
)

// Retired is a server that has lost its traffic, and may still have sessions. It outlives its
// instance, which ends with the last session in the current worker of the load balancer.
type Retired struct {
	Name   string         `json:"name"`
	Member string         `json:"member"`
	Addr   netip.AddrPort `json:"addr"`
	Reason CloseReason    `json:"reason,omitempty"` // empty if its sessions may stay
	Closes time.Time      `json:"closes,omitzero"`  // when they are closed, unless Reason ends before
}

// followSessions updates the retired servers, after the moves of a step are made.
func (s *service) followSessions(at time.Time, view View, want desired.Result) {
	if !s.cfg.TCP && !s.cfg.GRPC {
		return
	}
	facts := view.Facts[s.cfg.Name]
	replaceable := view.Distrust == "" && s.hasWorkingServer(want, facts)

	var next []Retired
	for _, r := range s.withNewlyRetired(want) {
		if !s.staysRetired(r, want, facts) {
			continue
		}
		reason, delay := s.closeReason(r, want, replaceable, view.port(r.Addr).Silent())
		switch {
		case reason == "":
			r.Closes = time.Time{}
		case reason != r.Reason:
			r.Closes = at.Add(delay)
		}
		r.Reason = reason
		next = append(next, r)
	}

	next = next[max(0, len(next)-maxRetired):]
	if !slices.Equal(next, s.retired) {
		s.unsaved = true
	}
	s.retired = next
}

// withNewlyRetired returns the retired servers, and after them those that are leaving the load
// balancers. A drained server always counts, because its drain may be older than the saved state.
func (s *service) withNewlyRetired(want desired.Result) []Retired {
	list := slices.Clone(s.retired)
	for _, i := range s.list() {
		srv, _ := want.Server(i.Server.Name)
		drained := s.cfg.TCP && srv.EndsSessions()
		if !i.Leaves() && !drained {
			continue
		}

		r := Retired{Name: i.Server.Name, Member: i.Server.Member, Addr: i.Server.AddrPort()}
		known := slices.ContainsFunc(list, func(o Retired) bool { return o.Name == r.Name && o.Addr == r.Addr })
		if !known {
			list = append(list, r)
		}
	}
	return list
}

// staysRetired is false if the server or its address has traffic again, or if no member offers the
// server and no worker of a load balancer can have it any more.
func (s *service) staysRetired(r Retired, want desired.Result, facts Facts) bool {
	for name, i := range s.instances {
		if i.Traffic() && (name == r.Name || i.Server.AddrPort() == r.Addr) {
			return false
		}
	}
	if _, offered := want.Server(r.Name); offered {
		return true
	}

	i := s.instances[r.Name]
	unreported := facts.Gen == 0 // after a start
	return (i != nil && i.Leaves()) || unreported || facts.OldWorkers
}

// closeReason returns why the sessions of a server must be closed, and for how long that reason
// must hold. replaceable means that its clients can connect to another server, and silent that it
// has not answered the latest attempt to connect.
func (s *service) closeReason(r Retired, want desired.Result, replaceable, silent bool) (CloseReason, time.Duration) {
	srv, _ := want.Server(r.Name)
	switch {
	case s.cfg.TCP && srv.EndsSessions() && (replaceable || !srv.DrainsBriefly()):
		return closeDrained, s.cfg.Drain.Timeout
	case s.cfg.TCP && srv.Rejects() && replaceable && !s.hasFullServers():
		return closeRejected, s.cfg.Drain.Timeout
	case !want.MemberAlive(r.Member) && silent && replaceable:
		return closeSilent, maxSilence
	}
	return "", 0
}

// hasWorkingServer reports whether a server has traffic, and passes the checks of its agent and of
// the load balancers. An isolated load balancer has none: its last server is only held.
func (s *service) hasWorkingServer(want desired.Result, facts Facts) bool {
	return slices.ContainsFunc(want.Servers, func(srv desired.Server) bool {
		i := s.instances[srv.Name]
		return srv.Healthy() && i != nil && i.Traffic() && facts.serves(srv.Name, i.State)
	})
}

// probeRetired returns the probes that show which retired servers are silent. A failed member alone
// proves nothing: its agent may be stopped, or its gossip port blocked.
func (s *service) probeRetired(want desired.Result) (list []Probe) {
	for _, r := range s.retired {
		if !want.MemberAlive(r.Member) {
			list = append(list, Probe{r.Addr, silenceInterval})
		}
	}
	return list
}

// fencedAddresses returns the addresses whose sessions must be closed at this time. It leaves out a
// server that an operator holds, and an address that another server has taken.
func (s *service) fencedAddresses(at time.Time) (list []netip.AddrPort) {
	add := func(addr netip.AddrPort) {
		if !s.addressInUse(addr) && !slices.Contains(list, addr) {
			list = append(list, addr)
		}
	}
	for _, f := range s.roles.Former {
		if f.fenced() {
			add(f.Addr)
		}
	}
	for _, r := range s.retired {
		if r.Reason != "" && !at.Before(r.Closes) {
			add(r.Addr)
		}
	}
	return list
}

// addressInUse reports whether a server at addr has traffic, or drains and is no former primary.
func (s *service) addressInUse(addr netip.AddrPort) bool {
	for name, i := range s.instances {
		if i.Server.AddrPort() != addr {
			continue
		}
		if i.Traffic() || (i.State.In() && !s.roles.fences(name)) {
			return true
		}
	}
	return false
}

// nextClose returns when further sessions are closed without an event; zero means never.
func (s *service) nextClose(at time.Time) (next time.Time) {
	for _, r := range s.retired {
		if r.Closes.After(at) {
			next = Earlier(next, r.Closes)
		}
	}
	return next
}
