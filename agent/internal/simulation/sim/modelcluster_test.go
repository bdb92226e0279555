//go:build long

package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// modelCluster runs scenarios in a World with real state machines.
type modelCluster struct {
	*World
	left   []bool
	recent [50]delivery // a ring
	next   int
}

// delivery is a packet that arrived.
type delivery struct {
	at     instant
	to     int32
	packet packet
}

var _ testCluster = (*modelCluster)(nil)

// newModelCluster returns a cluster with the given number of agents: of gossip, or with Serf's timing.
// Timeouts of a day are shorter.
func newModelCluster(seed uint64, agents int, gossip bool) *modelCluster {
	cfg := Config{Nodes: agents, Seed: seed, Timing: SerfLAN(), Network: LAN()}
	if gossip {
		cfg.Timing = GossipLAN()
	}
	w := newMachines(cfg, gossip)
	w.rules.ReconnectInterval = 5 * time.Second
	if gossip {
		w.rules.ReconnectTimeout = 15 * time.Minute
	}
	s := &modelCluster{World: w, left: make([]bool, agents)}
	s.onArrive = func(at int32, p *packet) {
		d := &s.recent[s.next%len(s.recent)]
		msgs := append(d.packet.msgs[:0], p.msgs...)
		*d = delivery{s.now, at, *p}
		d.packet.msgs = msgs
		s.next++
	}
	return s
}

// Recent lists the latest packets, one a line.
func (s *modelCluster) Recent() string {
	var b strings.Builder
	for i := range s.recent {
		if d := &s.recent[(s.next+i)%len(s.recent)]; d.at > 0 {
			fmt.Fprintf(&b, "%v %s to %s: %s\n", time.Duration(d.at), s.nodes[d.packet.from].name, s.nodes[d.to].name, s.format(&d.packet))
		}
	}
	return b.String()
}

func (s *modelCluster) format(p *packet) string {
	var parts []string
	switch p.purpose {
	case ping:
		parts = append(parts, "ping")
	case ack:
		parts = append(parts, "ack")
	case indirect:
		parts = append(parts, "ping "+s.nodes[p.target].name)
	case nack:
		parts = append(parts, "nack")
	case request:
		parts = append(parts, "request or answer")
	case carry:
	}
	for _, m := range p.msgs {
		switch m.kind {
		case aliveMessage:
			parts = append(parts, fmt.Sprintf("alive %s/%d", s.nodes[m.subject].name, m.inc))
		case suspectMessage:
			parts = append(parts, fmt.Sprintf("suspect %s/%d by %s", s.nodes[m.subject].name, m.inc, s.nodes[m.from].name))
		case deadMessage:
			parts = append(parts, fmt.Sprintf("dead %s/%d by %s", s.nodes[m.subject].name, m.inc, s.nodes[m.from].name))
		case userMessage:
			parts = append(parts, fmt.Sprintf("%s %+v", m.decoded.Type(), m.decoded))
		}
	}
	return strings.Join(parts, ", ")
}

// Start implements testCluster.
func (s *modelCluster) Start(id int, seeds []int) {
	s.left[id] = false
	s.World.Start(id)
	if len(seeds) > 0 {
		s.JoinUntil(id, seeds, time.Second)
	}
}

// Leave lets an agent leave, after a freeze if it is frozen.
func (s *modelCluster) Leave(id int) {
	s.left[id] = true
	s.nodes[id].call(0, func() { s.World.Leave(id) })
}

// Event lets an agent send a user event, after a freeze if it is frozen.
func (s *modelCluster) Event(id int, name string) error {
	if !s.Up(id) {
		return fmt.Errorf("agent %d does not run", id+1)
	}
	s.nodes[id].call(0, func() { _ = s.UserEvent(id, name, nil) }) // a name alone is never too large
	return nil
}

// Running implements testCluster.
func (s *modelCluster) Running(id int) bool { return s.Up(id) && !s.left[id] }

// Name returns an agent's name.
func (s *modelCluster) Name(id int) string { return s.nodes[id].name }

// State implements testCluster. A World has no revisions.
func (s *modelCluster) State(id int) agentState {
	n := &s.nodes[id]
	state := agentState{Life: int(n.starts)}
	if m, ok := n.serf.(*machine); ok {
		state.Members = m.s.Members()
		state.MemberTime, state.EventTime = uint64(m.s.Clocks().Member), uint64(m.s.Clocks().Event)
	}
	return state
}

// Observe implements testCluster.
func (s *modelCluster) Observe(log *scenarioLog) {
	s.onEvent = func(at int32, e *wire.UserEvent) { log.Delivered(int(at), e.Name) }
	s.onMember = func(at, subject int32, status view.Status) {
		log.Changed(int(at), int(subject), status, s.Up(int(subject)))
	}
}
