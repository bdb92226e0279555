package promises

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

// The check of polledSlot. It asks the port of its instance by HTTP whether it is the primary.
const (
	polledCheck    = "primary"
	polledInterval = 5 * time.Second
)

// portState is the result of a connection to an instance.
type portState int

const (
	timingOut portState = iota
	refusing
	accepting
)

// programs is the true state of the instances on a host. They do not depend on its agent.
type programs struct {
	state      string    // up, standby, late, hung or down; "" is up
	fit        history   // polledCheck would pass
	silent     bool      // the host has no power
	booted     time.Time // when it last got it back
	registered time.Time // the last request that defined polledSlot
	hang
}

// polled returns the result of polledCheck.
func (m *member) polled() truth {
	since := latest(m.changed, m.registered)
	settled := func(runs int) bool {
		lag := time.Duration(runs)*polledInterval + time.Second
		return passed(since.Add(lag)) && m.fit.since(after(-lag)) != maybe
	}
	switch fit := m.fit.now(); {
	case fit == yes && settled(1), fit == no && (settled(patience+1) || !m.booted.IsZero() && m.fit.since(m.booted) == no):
		return fit
	}
	return maybe
}

// port returns what o finds at the instances of h.
func (m *model) port(o, h *member) portState {
	apart := m.affected(o) != m.affected(h) && !m.fault.has("gossip")
	switch {
	case apart && m.fault.verb == "reject" && !h.silent:
		return refusing
	case h.silent, apart && (m.fault.verb == "cut" || m.fault.verb == "oneway"):
		return timingOut
	case h.state == "down":
		return refusing
	}
	return accepting
}

// ports connects agents to the instances on other hosts.
type ports struct {
	table  atomic.Pointer[portTable]
	probed [maxHosts]atomic.Bool // by the agent of a host, since the last observation
}

type portTable struct {
	addrs  [maxHosts]netip.Addr
	states [maxHosts][maxHosts]portState // by origin and target
	fit    [maxHosts]bool
	hung   [maxHosts]bool
	late   [maxHosts]bool
}

func (w *world) wirePorts() {
	var t portTable
	for i, m := range w.machines {
		t.addrs[i], t.fit[i] = m.addr.Addr(), m.state == "" || m.state == "up"
		t.hung[i], t.late[i] = m.state == "hung", m.state == "late"
		m.fit.record(known(t.fit[i]))
		for j, target := range w.machines {
			t.states[i][j] = w.model.port(m.member, target.member)
		}
	}
	w.ports.table.Store(&t)
}

// dialer connects the agent of a host to instances.
func (p *ports) dialer(from int) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := p.dial(ctx, from, netip.MustParseAddrPort(addr))
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		return conn, nil
	}
}

func (p *ports) dial(ctx context.Context, from int, to netip.AddrPort) (net.Conn, error) {
	p.probed[from].Store(true)
	time.Sleep(2 * time.Millisecond)
	t := p.table.Load()
	target := slices.Index(t.addrs[:], to.Addr())
	if number := port(to.Port()); number >= portOf(0, 0, 0) { // it names its host, whose address may have changed
		target = number.host()
	}
	switch {
	case target < 0 || t.states[from][target] == timingOut:
		<-ctx.Done()
		return nil, ctx.Err()
	case t.states[from][target] == refusing:
		return nil, errno.ConnRefused
	}
	near, far := net.Pipe()
	return near, far.Close()
}

// checker returns the targets of the checks on a host.
func (w *world) checker(h int, server *site) func(string) service.Status {
	return func(name string) service.Status {
		switch {
		case name != polledCheck:
			return server.probe(name)
		case w.ports.table.Load().fit[h]:
			return service.Passing
		case w.ports.table.Load().hung[h]:
			return check.TimedOut
		case w.ports.table.Load().late[h]:
			return check.Late
		}
		return service.Critical
	}
}

// setPrograms changes the state of all instances on a host.
func (w *world) setPrograms(m *machine, s step) {
	w.model.changePrograms(m.member, s.words[0])
	if m.state = s.words[0]; m.state == "up" && m.fit.now() == no {
		m.returns++
	}
	w.wire()
}

// observeProbes requires a loss for each connection to an instance.
func (w *world) observeProbes(m *machine) {
	lost := func(h *member) bool { return w.model.mayKeep(m.member, h) && !w.model.pastLimit(m.member, h) }
	if w.ports.probed[m.index].Swap(false) && !w.model.mayBeCutOff(m.member) && passed(m.joined) && !slices.ContainsFunc(w.model.peers(m.member), lost) {
		w.report(violation{"probe without a loss", hostName(m.index) + " connects to an instance"})
	}
}

// scaleIn switches a host off, and waits until its loss shows on all agents, as a careful operator does.
func (w *world) scaleIn(m *machine, _ step) {
	if m.process == nil {
		return
	}
	w.stop(m, step{verb: "poweroff"})
	unaware := func(o *member) bool { return o.running && o.links[m.index].noticed.IsZero() }
	for end := after(w.model.failureBound()); slices.ContainsFunc(w.model.peers(m.member), unaware) && !passed(end); {
		w.next(time.Second)
	}
	w.wait(gradualGap + time.Second)
}

// forceLeave removes each member that an agent lists as failed.
func (w *world) forceLeave(m *machine, s step) {
	if m.process == nil {
		return
	}
	view, _ := m.process.watcher.Watch()
	for _, listed := range view.Members {
		if h := w.model.members[hostIndex(listed.Name)]; listed.Status == "failed" && w.model.alive(m.member, h) == no {
			w.model.removed(m.member, h)
			w.ok(w.call(func(ctx context.Context) error { return m.process.rpc.ForceLeave(ctx, listed.Name, s.has("prune")) }))
		}
	}
}
