package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// ownQuery is a query of this agent that is waiting for answers.
type ownQuery struct {
	key             queryKey
	msg             *wire.Query
	raw             []byte
	deadline        time.Time
	capacity        int // maximum number of acks, and of responses
	acks, responses map[string]bool
	vote            *vote // gets the responses instead of the agent; nil for all but the vote's own query
}

// isRunning reports whether this agent sent the query and still waits for answers.
func (s *State) isRunning(key queryKey) bool {
	q, ok := s.running[key.time]
	return ok && q.key == key
}

// queryResponse delivers the first acknowledgement and the first answer of each member (reference
// 2.7).
func (s *State) queryResponse(m *wire.QueryResponse) {
	q, ok := s.running[m.LTime]
	if !ok {
		s.logf(hclog.Warn, "reply for non-running query (LTime: %d, ID: %d) From: %s", m.LTime, m.ID, m.From)
		return
	}
	if q.key.id != m.ID {
		s.logf(hclog.Warn, "query reply ID mismatch (Local: %d, Response: %d)", q.key.id, m.ID)
		return
	}
	if !s.now.Before(q.deadline) {
		return
	}

	// Acknowledgements and answers are de-duplicated and counted separately.
	seen := q.responses
	counter := "serf.query_responses"
	duplicates := "serf.query_duplicate_responses"
	if m.IsAck() {
		seen = q.acks
		counter = "serf.query_acks"
		duplicates = "serf.query_duplicate_acks"
	}
	if seen[m.From] {
		s.count(duplicates, "")
		return
	}
	if len(seen) >= q.capacity {
		s.logf(hclog.Warn, "Failed to deliver query response, dropping")
		return
	}
	seen[m.From] = true
	s.count(counter, "")

	switch {
	case q.vote != nil:
		// The answers to a vote on a name conflict stay inside the state machine.
		if !m.IsAck() {
			s.countVote(q.vote, m.Payload)
		}
	case m.IsAck():
		s.emit(QueryAck{LTime: m.LTime, ID: m.ID, From: m.From})
	default:
		s.emit(QueryResponse{LTime: m.LTime, ID: m.ID, From: m.From, Payload: m.Payload})
	}
}

// endQueries ends queries past their deadline, in order.
func (s *State) endQueries() {
	var over []*ownQuery
	for _, q := range s.running {
		if !s.now.Before(q.deadline) {
			over = append(over, q)
		}
	}

	slices.SortFunc(over, func(a, b *ownQuery) int { return cmp.Compare(a.key.time, b.key.time) })
	for _, q := range over {
		s.endQuery(q)
	}
}

func (s *State) endQuery(q *ownQuery) {
	delete(s.running, q.key.time)
	if q.vote != nil {
		s.endVote(q.vote)
		return
	}
	s.emit(QueryDone{LTime: q.key.time, ID: q.key.id})
}

// cancelQuery ends a query of this agent early. The query of a vote cannot be cancelled.
func (s *State) cancelQuery(t lamport.Time, id uint32) {
	if q, ok := s.running[t]; ok && q.key.id == id && q.vote == nil {
		s.endQuery(q)
	}
}
