package gossip

import (
	"hash/maphash"
	"sync"
)

// seenSize is the number of messages in each of two generations: several seconds at the highest
// event rate.
const seenSize = 8192

// route is how a message came to this agent.
type route uint8

const (
	routeOwn     route = iota // not received: this agent is the first to send it
	routeRelayed              // from a member that sent it to a few others
	routeDirect               // its first sender sends it to all members
	routeDone                 // sent to other members; further copies are dropped
)

// seen contains hashes of messages that this agent has received or sent. Each member receives
// several copies of a message, and further copies need not be decoded. Forgetting one early is
// harmless: the core also drops duplicates. Safe for concurrent use.
type seen struct {
	seed maphash.Seed

	mu         sync.Mutex
	young, old map[uint64]route
}

func newSeen() *seen { return &seen{seed: maphash.MakeSeed(), young: map[uint64]route{}} }

// receive notes how a message arrived. It returns false if the message has already been forwarded.
func (s *seen) receive(msg []byte, by route) bool {
	h := maphash.Bytes(s.seed, msg)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.get(h) == routeDone {
		return false
	}
	s.put(h, by)
	return true
}

// forward notes that a message is sent to other members now, and returns how it arrived.
func (s *seen) forward(msg []byte) route {
	h := maphash.Bytes(s.seed, msg)
	s.mu.Lock()
	defer s.mu.Unlock()
	by := s.get(h)
	s.put(h, routeDone)
	return by
}

func (s *seen) get(h uint64) route {
	if by, found := s.young[h]; found {
		return by
	}
	return s.old[h]
}

func (s *seen) put(h uint64, by route) {
	if len(s.young) >= seenSize {
		s.old = s.young
		s.young = map[uint64]route{}
	}
	s.young[h] = by
}
