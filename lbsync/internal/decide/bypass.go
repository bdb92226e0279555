package decide

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// This file decides which servers are bypassed. The cluster suspects a host that has lost power after
// a second, but its servers are removed four seconds later, and each new connection waits meanwhile.
// So a server gets no new clients while its member is suspected and its port is silent, too.
//
// A bypass changes no instance. It is no drain, starts no probation, and spends nothing of max_removal.
//
// A suspicion is far weaker evidence than a failure. So a bypass confirms no drain, closes no
// session, and is not saved. The agent sends suspicions only to watchers that ask, outside its
// snapshots, so they wake no other reader. nginx gets "backup", not "down", so that it still
// retries on the server if the others fail.
//
// HAProxy's own means do worse. "observe layer4" and shorter checks mark all servers as down when
// their accept queues are full or the link is slow, and "balance random(2)" favours a host that
// fails fast.

// BypassMeans is how the load balancers can bypass a server of a service. If they differ, the highest
// value counts.
type BypassMeans int

// Values of BypassMeans.
const (
	NoBypass BypassMeans = iota
	BypassAtRuntime
	BypassByReload
)

// testedPeers is the number of other servers in a PortTest. One of them may have failed, too.
const testedPeers = 2

// PortTest asks whether the server of a suspected member is silent.
type PortTest struct {
	Addr netip.AddrPort
	// Peers are other servers of its service. Their answers show how long a connection takes now, and
	// that this host is not the cause. The agent cannot supply that time: it knows no round trip
	// above its probe timeout.
	Peers []netip.AddrPort
	// Reloads means that a bypass costs a reload, and so needs more evidence.
	Reloads bool
}

// suspects reports whether the cluster suspects a member.
func (v View) suspects(member string) bool {
	_, found := slices.BinarySearch(v.Suspects, member)
	return found
}

// hasSuspect reports whether the member of a server that could be bypassed is suspected.
func (s *service) hasSuspect(view View) bool {
	if view.Bypass[s.cfg.Name] == NoBypass || len(view.Suspects) == 0 {
		return false
	}
	for _, i := range s.instances {
		if view.suspects(i.Server.Member) {
			return true
		}
	}
	return false
}

// mayBypass is false while an operator holds the service, and for a database with a primary. It does
// not require a trusted list of members, because the test of the port is the evidence.
func (s *service) mayBypass(view View) bool {
	hasPrimary := s.roles.Primary.Name != "" || len(s.roles.Former) > 0
	return view.Bypass[s.cfg.Name] != NoBypass && !hasPrimary && view.Overrides[s.cfg.Name].Hold == ""
}

// priorityGroup has the servers of one level that matter for a bypass.
type priorityGroup struct {
	suspected []string
	silent    []string         // those of suspected whose ports do not answer
	serving   int              // servers that are not silent, and can take more clients
	peers     []netip.AddrPort // of some serving ones that are not suspected
	otherZone bool             // they are backups only because of their zone
}

// followSuspects updates the suspected and the bypassed servers, after the moves of a step are made.
// It returns the tests that the next step needs.
func (s *service) followSuspects(view View, want desired.Result) (tests []PortTest) {
	earlier := s.suspected
	s.suspected = nil
	s.bypassed = nil
	if !s.mayBypass(view) || (len(earlier) == 0 && !s.hasSuspect(view)) {
		return nil
	}

	reloads := view.Bypass[s.cfg.Name] == BypassByReload
	for _, group := range s.priorityGroups(view, want, earlier) {
		s.suspected = append(s.suspected, group.suspected...)
		// Each remaining server gets at most twice its share.
		if len(group.silent) <= group.serving {
			s.bypassed = append(s.bypassed, group.silent...)
		}
		for _, name := range group.suspected {
			addr := s.instances[name].Server.AddrPort()
			tests = append(tests, PortTest{Addr: addr, Peers: group.peers, Reloads: reloads})
		}
	}

	slices.Sort(s.suspected)
	slices.Sort(s.bypassed)
	return tests
}

// priorityGroups sorts the local servers with traffic into groups, by their level. earlier are the
// suspected servers of the last step. These stay so when their member fails, even if the agent holds
// it: the agent holds each failed member for a moment. A lasting hold means that too few other
// servers work, which ends the bypass anyway.
func (s *service) priorityGroups(view View, want desired.Result, earlier []string) []priorityGroup {
	facts := view.Facts[s.cfg.Name]
	var groups []priorityGroup
	for _, name := range slices.Sorted(maps.Keys(s.instances)) {
		i := s.instances[name]
		if !i.Traffic() || i.Server.Site != "" {
			continue
		}
		for len(groups) <= i.Server.Level {
			groups = append(groups, priorityGroup{})
		}
		group := &groups[i.Server.Level]
		group.otherZone = group.otherZone || i.Server.OtherZone

		failedSince := i.Ask == instance.Failed && slices.Contains(earlier, name)
		suspected := view.suspects(i.Server.Member) || failedSince
		if suspected {
			group.suspected = append(group.suspected, name)
		}

		works := i.Ask == instance.Wants && want.MemberAlive(i.Server.Member) && facts.serves(name, i.State)
		switch {
		case suspected && view.Unanswered[i.Server.AddrPort()]:
			group.silent = append(group.silent, name)
		case works:
			group.serving++
			if !suspected && len(group.peers) < testedPeers {
				group.peers = append(group.peers, i.Server.AddrPort())
			}
		}
	}

	if len(groups) > 1 && groups[1].otherZone {
		groups[0].fallBackOn(groups[1])
	}
	return groups
}

// fallBackOn lets the servers of other zones stand in for those of the own zone. They are no real
// backups: the cluster would send them the traffic, too, a few seconds later.
func (g *priorityGroup) fallBackOn(others priorityGroup) {
	if g.serving == 0 {
		g.serving = others.serving
	}
	if len(g.peers) == 0 {
		g.peers = others.peers
	}
}
