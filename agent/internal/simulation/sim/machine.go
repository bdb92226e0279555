package sim

import (
	"net/netip"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// newMachines returns a world in which the Serf layer of each agent is a real state machine. With
// heal, agents contact lost members as package node does.
func newMachines(cfg Config, heal bool) *World {
	w := New(cfg)
	w.newSerf = func(n *node) serf {
		cfg := w.rules
		cfg.Rand = w.newRand(n)
		m := &machine{n: n, s: state.New(cfg, w.describe(n.id))}
		if heal {
			m.heal = newHealer(m)
		}
		return m
	}
	return w
}

// meta is the tags of all agents: none, in Serf's encoding.
var meta = []byte{0xff, 0x80}

// describe returns memberlist's record of a node.
func (w *World) describe(id int32) state.Node {
	return state.Node{
		Name:        w.nodes[id].name,
		Addr:        netip.AddrFrom4([4]byte{10, byte(id >> 16), byte(id >> 8), byte(id)}),
		Port:        7946,
		Meta:        meta,
		ProtocolMin: 1,
		ProtocolMax: 5,
		ProtocolCur: 2,
		DelegateMin: 2,
		DelegateMax: 6,
		DelegateCur: 5,
	}
}

// machine is a real state machine with its environment.
type machine struct {
	n        *node
	s        *state.State
	heal     *healer  // nil if healing is off
	handling *message // the message that the state machine is processing
}

// step passes an input to the machine and carries out the effects. sent is called when a broadcast
// with Notify is sent, or at once if there is none.
func (m *machine) step(in state.Input, sent func()) error {
	n := m.n
	effects, err := m.s.Step(n.w.now.time(), in)
	if err != nil {
		return err
	}

	for _, e := range effects {
		switch e := e.(type) {
		case state.Broadcast:
			var done func()
			if e.Notify && sent != nil {
				done = sent
				sent = nil // this broadcast calls it
			}
			n.broadcast(m.message(e.Msg), done)
		case state.Send:
			if to := n.w.find(e.Node); to != noNode {
				n.sendUser(to, n.w.user(e.Msg))
			}
		case state.Reconnect:
			if to := n.w.find(e.Name); to != noNode {
				n.join(to, func(bool) {})
			}
		case state.Emit:
			m.emit(e.Event)
		}
	}

	if sent != nil {
		n.call(0, sent)
	}
	// The input may need a tick before the one that is scheduled.
	if n.tickAt > n.w.now {
		n.wake()
	}
	return nil
}

// message returns the message for an encoding. If raw is the very slice of the message that is
// being processed, the machine forwards that message, and it is reused without decoding.
func (m *machine) message(raw []byte) *message {
	if h := m.handling; h != nil && len(raw) == len(h.raw) && &raw[0] == &h.raw[0] {
		return h
	}
	return m.n.w.user(raw)
}

// emit passes an event of the state machine to the hooks of the world, and to the healer. A reaped
// member is reported with StatusNone. Updates of members are not reported to the hook.
func (m *machine) emit(e event.Event) {
	w := m.n.w
	switch e := e.(type) {
	case *event.User:
		if w.onEvent != nil {
			w.onEvent(m.n.id, &wire.UserEvent{LTime: e.LTime, Name: e.Name, Payload: e.Payload})
		}
	case *event.Member:
		if m.heal != nil {
			m.heal.observe(e)
		}
		if w.onMember == nil || e.Kind == event.TypeMemberUpdate {
			return
		}
		for _, p := range e.Members {
			status := p.Status
			if e.Kind == event.TypeMemberReap {
				status = view.StatusNone
			}
			w.onMember(m.n.id, w.find(p.Name), status)
		}
	}
}

func (m *machine) do(in state.Input) {
	_ = m.step(in, nil) // only local requests fail
}

func (m *machine) join(id int32)  { m.do(state.NodeJoin{Node: m.n.w.describe(id)}) }
func (m *machine) leave(id int32) { m.do(state.NodeLeave{Node: m.n.w.describe(id)}) }

func (m *machine) receive(msg *message) {
	m.handling = msg
	m.do(state.Receive{Msg: msg.decoded, Raw: msg.raw})
	m.handling = nil
}

func (m *machine) state() (any, int) {
	pp := m.s.LocalState()
	size := 80 + sizeOfEvents(pp.Events)
	for name, t := range pp.StatusLTimes {
		size += sizeRaw(len(name)) + sizeUint(uint32(t))
	}
	for _, name := range pp.LeftMembers {
		size += sizeRaw(len(name))
	}
	return pp, size
}

func (m *machine) merge(pp any) { m.do(state.RemoteState{State: pp.(*wire.PushPull)}) }

func (m *machine) tick()         { m.do(state.Tick{}) }
func (m *machine) next() instant { return instant(m.s.Next(m.n.w.now.time()).Sub(origin)) }

func (m *machine) joined()                { m.do(state.Joined{}) }
func (m *machine) leaveBegin(sent func()) { _ = m.step(state.LeaveBegin{}, sent) }
func (m *machine) leaveDone()             { m.do(state.LeaveDone{}) }
func (m *machine) members() int           { return m.s.Counts().Total() }

func (m *machine) userEvent(name string, payload []byte) error {
	return m.step(state.UserEvent{Name: name, Payload: payload}, nil)
}

func (m *machine) live() (int, uint64) { return m.s.Counts().Live(), m.s.MembersHash() }

func (m *machine) compare(peer serf) state.Difference {
	d := peer.(*machine).s.Digest(m.s.DigestRequest())
	m.do(state.RemoteClocks{Member: d.LTime, Event: d.EventLTime, Query: d.QueryLTime})
	return m.s.Compare(d)
}
