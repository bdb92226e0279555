package sim

import "time"

// instant is a virtual time, in nanoseconds since the start of the simulation.
type instant int64

func (t instant) plus(d time.Duration) instant  { return t + instant(d) }
func (t instant) minus(u instant) time.Duration { return time.Duration(t - u) }

// origin is the wall time of instant 0 for the state machines.
var origin = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func (t instant) time() time.Time { return origin.Add(time.Duration(t)) }

// eventKind is the kind of an event in the queue.
type eventKind uint8

const (
	arrive       eventKind = iota // packet arrives at node
	probeTick                     // probe the next member
	probeTimeout                  // timeout of the direct probe number arg
	probeEnd                      // end of probe number arg
	gossipTick
	pushPullTick
	suspicionEnd // end of the suspicion of member arg
	stateTick
	call // call f
)

// scheduled is an event in the queue. Events with the same time run in the order in which they were
// added.
type scheduled struct {
	at     instant
	seq    uint64
	f      func()
	packet *packet
	node   int32  // the node that it is for, or noNode
	runID  uint32 // the event is dropped if the node has restarted since; 0 means never
	arg    uint32 // the number of a probe or of a member, depending on the kind
	kind   eventKind
}

// noNode is the node of events that are not for a node.
const noNode int32 = -1

func (e *scheduled) before(f *scheduled) bool {
	if e.at != f.at {
		return e.at < f.at
	}
	return e.seq < f.seq
}

// eventQueue is a heap with four children per parent, which causes fewer cache misses than two.
type eventQueue struct {
	heap []scheduled
	seq  uint64
}

func (a *eventQueue) push(e scheduled) {
	a.seq++
	e.seq = a.seq
	a.heap = append(a.heap, e)

	// Sift up: move later parents down, until the place for e is free.
	h := a.heap
	i := len(a.heap) - 1
	for i > 0 {
		parent := (i - 1) / 4
		if !e.before(&h[parent]) {
			break
		}
		h[i] = h[parent]
		i = parent
	}
	h[i] = e
}

// pop removes the next event. The queue must not be empty.
func (a *eventQueue) pop() scheduled {
	h := a.heap
	first := h[0]
	last := h[len(h)-1]
	h[len(h)-1] = scheduled{}
	h = h[:len(h)-1]
	a.heap = h

	// Sift down from the root: move the earliest child up, until the place for last is free.
	i := 0
	for {
		child := 4*i + 1
		if child >= len(h) {
			break
		}
		least := child
		for c := child + 1; c < min(child+4, len(h)); c++ {
			if h[c].before(&h[least]) {
				least = c
			}
		}
		if !h[least].before(&last) {
			break
		}
		h[i] = h[least]
		i = least
	}
	if len(h) > 0 {
		h[i] = last
	}
	return first
}
