// Package sim simulates clusters of agents in one process, to measure clusters of up to 10,000
// agents. It consists of models of memberlist 0.7 and of the Serf layer, and a network with latency,
// loss, duplication and partitions. One event queue with virtual time drives all of it. There are no
// goroutines and only one source of random numbers, so a seed repeats a run exactly. Minutes of a
// thousand agents take seconds.
//
// # Accuracy
//
// The tests replace the model of the Serf layer by the state machines of package state: both send the
// same packets at the same time. They compare the model of memberlist with memberlist itself, on a
// network in memory (package simnet), and run fault scenarios with both. Packet sizes are computed
// from memberlist's encoding.
//
// # What is left out
//
// Computing time of agents, bandwidth and queues of the network, compression and encryption, queries,
// changes of tags, name conflicts, and network coordinates except for their size.
package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Config sets up a simulation.
type Config struct {
	// Nodes is the maximum number of agents. They are numbered from 0.
	Nodes int
	// Seed is the seed of all random numbers.
	Seed    uint64
	Timing  Timing
	Network Network
}

// Counters has statistics of the network since the start.
type Counters struct {
	Packets, PacketBytes uint64 // sent, with IP and UDP headers
	Streams, StreamBytes uint64 // number of connections, and their bytes with headers
	Lost, Duplicated     uint64 // random loss and duplication of packets
	Cut                  uint64 // packets to another partition, or to an agent that is not running
	Overflowed           uint64 // packets to a frozen agent with a full socket buffer
}

// World is a simulated cluster. It is not safe for concurrent use.
type World struct {
	cfg        Config
	now        instant
	eventQueue eventQueue
	rand       *rand.Rand
	nodes      []node
	index      map[string]int32
	counters   Counters
	steps      uint64 // number of processed events

	rules   state.Config // of the Serf layer, without the source of random numbers
	newSerf func(*node) serf

	nextProbe uint32 // the number of the latest probe

	// Caches and buffers that all nodes share, to avoid allocations.
	lastAlive []*message // the latest alive message of each member
	free      []*packet  // packets for reuse
	scratch   []*message // the messages of a gossip tick
	picked    []int32    // the result of pick
	batch     []int32    // the members that pick shuffles

	// Hooks for tests and measurements; may be nil.
	onEvent  func(at int32, e *wire.UserEvent)           // a user event is delivered
	onMember func(at, subject int32, status view.Status) // the status changes; StatusNone: reaped
	onSend   func(from, to int32, p *packet, bytes int)  // a packet is sent
	onArrive func(at int32, p *packet)                   // a packet arrives
}

// New returns a world without running agents.
func New(cfg Config) *World {
	w := &World{
		cfg:       cfg,
		rand:      rand.New(rand.NewPCG(cfg.Seed, 0x676f73736970)), //nolint:gosec // repeatable by design
		nodes:     make([]node, cfg.Nodes),
		index:     make(map[string]int32, cfg.Nodes),
		lastAlive: make([]*message, cfg.Nodes),
		rules:     state.DefaultConfig(),
		newSerf:   newSerfModel,
	}
	w.rules.GossipInterval = cfg.Timing.GossipInterval
	w.rules.Quarantine = cfg.Timing.Quarantine

	for i := range w.nodes {
		n := &w.nodes[i]
		n.w = w
		n.id = int32(i)
		n.name = fmt.Sprintf("n%05d", i)
		w.index[n.name] = n.id
	}
	return w
}

// newRand returns the random numbers for one run of an agent's Serf layer.
func (w *World) newRand(n *node) *rand.Rand {
	return rand.New(rand.NewPCG(w.cfg.Seed, uint64(n.id)<<32|uint64(n.runID))) //nolint:gosec // repeatable by design
}

// find returns the number of a node, or noNode.
func (w *World) find(name string) int32 {
	if id, ok := w.index[name]; ok {
		return id
	}
	return noNode
}

// Now returns the virtual time since the start.
func (w *World) Now() time.Duration { return time.Duration(w.now) }

// Run simulates the next d.
func (w *World) Run(d time.Duration) {
	end := w.now.plus(d)
	for len(w.eventQueue.heap) > 0 && w.eventQueue.heap[0].at <= end {
		w.step()
	}
	w.now = end
}

// RunUntil runs the simulation until done returns true, or for at most limit. done is called after
// each event. RunUntil returns its last result.
func (w *World) RunUntil(done func() bool, limit time.Duration) bool {
	end := w.now.plus(limit)
	for !done() {
		if len(w.eventQueue.heap) == 0 || w.eventQueue.heap[0].at > end {
			w.now = end
			return done()
		}
		w.step()
	}
	return true
}

// step advances the time to the next event, and runs it. The timers of a stopped or restarted agent
// are dropped. Those of a frozen agent wait for the end of the freeze.
func (w *World) step() {
	e := w.eventQueue.pop()
	w.now = e.at
	w.steps++
	if e.node == noNode {
		e.f()
		return
	}

	n := &w.nodes[e.node]
	if e.kind == arrive {
		w.arrive(n, e)
		return
	}

	fromEarlierRun := e.runID != 0 && e.runID != n.runID
	if !n.up || fromEarlierRun {
		return
	}
	if n.frozen {
		n.held = append(n.held, e)
		return
	}
	n.dispatch(e)
}

// dispatch calls the node's handler for an event.
func (n *node) dispatch(e scheduled) {
	switch e.kind {
	case probeTick:
		n.probeTick()
	case probeTimeout:
		n.probeTimeout(e.arg)
	case probeEnd:
		n.probeEnd(e.arg)
	case gossipTick:
		n.gossip()
	case pushPullTick:
		n.pushPullTick()
	case suspicionEnd:
		n.suspicionEnd(int32(e.arg))
	case stateTick:
		n.stateTick()
	case call:
		e.f()
	case arrive:
		n.receive(e.packet)
	}
}

// after schedules an event for this run of the node, and returns its time.
func (n *node) after(d time.Duration, what eventKind, arg uint32) instant {
	at := n.w.now.plus(d)
	n.w.eventQueue.push(scheduled{at: at, node: n.id, runID: n.runID, kind: what, arg: arg})
	return at
}

// call schedules a function for this run of the node.
func (n *node) call(d time.Duration, f func()) {
	n.w.eventQueue.push(scheduled{at: n.w.now.plus(d), node: n.id, runID: n.runID, kind: call, f: f})
}

// later schedules a function that is not for a node.
func (w *World) later(d time.Duration, f func()) {
	w.eventQueue.push(scheduled{at: w.now.plus(d), node: noNode, f: f})
}
