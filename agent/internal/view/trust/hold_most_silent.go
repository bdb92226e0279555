package trust

import (
	"net/netip"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Port is the result of a connection to a service port.
type Port int

// The results.
const (
	Untested Port = iota
	Accepts
	Refuses
	Silent // or any other error
)

// Verdict is which instances of a lost member are held; see view.Mark.
type Verdict struct {
	Held          bool
	Down, Reached view.IDs
	// Stopped means that LastInstanceHolds holds an instance beyond its Limit, because only the
	// agent has stopped.
	Stopped bool
	// Most means that LastInstanceHolds holds an instance because most of its service is on failed
	// members.
	Most bool
}

// Evidence is what an agent has measured about members that it has lost.
type Evidence struct {
	View *view.Snapshot
	Lost []string // names
	// Port returns the last result for an address. DecideHolds calls it for each address that it
	// needs.
	Port func(netip.AddrPort) Port
	// Failover reports whether a rule can send a service in lower case to another site.
	Failover func(service string) bool
	// Host returns the last result for the gossip address of a member, and HasFailoverRule whether
	// a service in lower case has a failover rule. Only LastInstanceHolds uses them; see
	// LastInstanceHolds.Limit.
	Host            func(netip.AddrPort) Port
	HasFailoverRule func(service string) bool
	// Steady is Tracker.Steady. Only LastInstanceHolds uses it.
	Steady func(service string, since time.Time) bool
	// Alone means that no member answers, and no other site is up.
	Alone bool
}

// suspect is an instance of a lost member that would get traffic if the member were alive.
type suspect struct {
	member, id, service string
	port                Port
	checked             bool // one of its checks connects to its port
	usable              bool // not only by keep_critical
}

// DecideHolds decides which instances of lost members are held, which means that they keep their
// traffic. It returns a verdict for each lost member whose ports have all been tested:
//
//   - An instance whose port accepts is held.
//   - One whose port refuses is not held, if one of its checks would fail for that reason.
//   - Any other is held only if no other instance of its service gets traffic, here or by failover.
//   - An agent that is alone, and reaches no port, holds all: its own network may be down.
func DecideHolds(e Evidence) map[string]Verdict {
	served, liveAddrs := e.survivors() // the services and the addresses of live nodes

	// The suspects are the instances of lost members. Each such member begins with an empty verdict.
	suspects, verdicts, replaced := e.suspects(liveAddrs)

	// A port that accepts shows that this agent's network works, and its instance serves.
	alone := e.Alone
	for _, s := range suspects {
		if s.port == Accepts {
			alone = false
			served[s.service] = served[s.service] || s.usable
		}
	}

	// Sort the instances of each member into those that keep their traffic and those that are down.
	down := map[string][]string{}
	reached := map[string][]string{}
	held := map[string]bool{}
	for _, s := range suspects {
		switch {
		case s.port == Untested:
			delete(verdicts, s.member) // too early for a verdict
		case s.port == Accepts:
			held[s.member] = true
			reached[s.member] = append(reached[s.member], s.id)
		case alone || e.isLastResort(s, served):
			held[s.member] = true
		default:
			down[s.member] = append(down[s.member], s.id)
		}
	}

	// A member without instances is held, too, because no other node can answer for its name. The
	// exception is a replaced member, whose address a live member has taken.
	for name := range verdicts {
		heldForName := len(down[name]) == 0 && !replaced[name]
		if held[name] || heldForName {
			verdicts[name] = Verdict{Held: true, Down: view.NewIDs(down[name]), Reached: view.NewIDs(reached[name])}
		}
	}
	return verdicts
}

// isLastResort reports whether an instance whose port does not accept must keep its traffic, because
// the traffic has no other place to go. served has the services for which another instance works.
func (e Evidence) isLastResort(s suspect, served map[string]bool) bool {
	if s.port == Refuses && s.checked {
		return false // its own check would fail
	}
	return !served[s.service] && !e.Failover(s.service)
}

// survivors returns the services that live nodes serve, and the addresses of these nodes and
// their instances. Such an address says nothing about a lost member that has it, too.
func (e Evidence) survivors() (served map[string]bool, addrs map[netip.AddrPort]bool) {
	served = map[string]bool{}
	addrs = map[netip.AddrPort]bool{}
	for _, m := range e.View.Nodes() {
		if m.Status != view.StatusAlive {
			continue
		}
		addrs[m.AddrPort()] = true
		instances, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range instances {
			addrs[target(m, i)] = true
			if wouldServe(i) {
				served[strings.ToLower(i.Name)] = true
			}
		}
	}
	return served, addrs
}

// suspects lists the instances of lost members that could serve, each with the result for its port.
// shared has the addresses of live nodes. An instance at such an address counts as silent, and so
// does an instance that cannot be probed.
//
// verdicts has an empty verdict for each lost member that is listed as failed. replaced has the
// members whose gossip address a live member has taken; their instances are not listed.
func (e Evidence) suspects(
	shared map[netip.AddrPort]bool,
) (list []suspect, verdicts map[string]Verdict, replaced map[string]bool) {
	verdicts = make(map[string]Verdict, len(e.Lost))
	replaced = map[string]bool{}
	for _, name := range e.Lost {
		m, ok := e.View.Member(name)
		if !ok || m.Status != view.StatusFailed {
			continue
		}
		verdicts[name] = Verdict{}
		if shared[m.AddrPort()] {
			replaced[name] = true
			continue
		}

		instances, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range instances {
			if !mayServe(i) {
				continue
			}
			s := suspect{member: name, id: i.ID, service: strings.ToLower(i.Name), port: Silent, usable: wouldServe(i)}
			if addr := target(m, i); addr.IsValid() && !shared[addr] {
				s.port = e.Port(addr)
				s.checked = i.Detail != nil && i.Detail.PortChecked
			}
			list = append(list, s)
		}
	}
	return list, verdicts, replaced
}

// wouldServe reports whether an instance could take requests if its member were alive.
func wouldServe(i service.Instance) bool {
	state, _ := service.Classify(service.Node{Status: view.StatusAlive.String()}, i)
	return state.Usable()
}

// mayServe reports whether an instance can be held. It includes those that serve only by keep_critical.
func mayServe(i service.Instance) bool { return wouldServe(i) || i.KeepCritical }

// target returns the address at which clients reach an instance. It is not valid if a connection
// from this host would not lead there.
func target(m *view.Member, i service.Instance) netip.AddrPort {
	addr := m.Addr.Unmap()
	if len(i.Resolved) > 0 {
		addr, _ = netip.ParseAddr(i.Resolved[0])
	} else if i.Address != "" {
		addr, _ = netip.ParseAddr(i.Address)
	}

	otherHostsLoopback := addr.IsLoopback() && !m.Addr.Unmap().IsLoopback()
	unroutable := !addr.IsLoopback() && !addr.IsGlobalUnicast()
	if i.Port == 0 || otherHostsLoopback || unroutable {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(addr.Unmap(), i.Port)
}
