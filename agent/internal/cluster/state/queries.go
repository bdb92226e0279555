package state

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// maxQueryTime limits the timeout of a query, because an open query uses memory.
const maxQueryTime = 24 * time.Hour

// queryKey identifies a query. Two agents can choose the same ID at the same Lamport time, with a
// probability of 1 in 2 billion.
type queryKey struct {
	time lamport.Time
	id   uint32
}

// queryRing contains the queries of the last len(slots) Lamport times, to deliver each once
// (reference 2.7).
type queryRing struct {
	slots []querySlot  // slot t mod len holds time t
	min   lamport.Time // older queries are ignored
}

type querySlot struct {
	time lamport.Time
	ids  []uint32
}

func newQueryRing(size int) queryRing { return queryRing{slots: make([]querySlot, max(size, 1))} }

// add stores a query, and reports whether it did. It refuses a duplicate, a query whose slot has
// been reused for a newer time, and a query whose slot is full.
func (r *queryRing) add(k queryKey) bool {
	slot := &r.slots[uint64(k.time)%uint64(len(r.slots))]
	switch {
	case slot.time > k.time:
		return false
	case slot.time < k.time:
		slot.time = k.time
		slot.ids = slot.ids[:0]
	case slices.Contains(slot.ids, k.id), len(slot.ids) >= maxPerTime:
		return false
	}
	slot.ids = append(slot.ids, k.id)
	return true
}

// DefaultQueryTimeout is the timeout of queries that set none. It grows with the number of digits
// of the cluster size (reference 2.7).
func (s *State) DefaultQueryTimeout() time.Duration {
	digits := 1
	for n := s.members.counts.Live(); n >= 10; n /= 10 {
		digits++
	}
	return s.cfg.GossipInterval * time.Duration(s.cfg.QueryTimeoutMult*digits)
}

// askQuery sends a query of this agent.
func (s *State) askQuery(in Query) error {
	// Of the internal queries, clients may send only a ping without a payload.
	reserved := strings.HasPrefix(in.Name, wire.InternalPrefix)
	plainPing := in.Name == wire.Ping && in.Payload == nil
	if reserved && !plainPing && !in.Internal {
		return ErrReservedName
	}
	q, err := s.startQuery(in)
	if err != nil {
		return err
	}

	// From here on nothing can fail.
	members := s.members.counts.Live()
	if n := len(in.FilterNodes); n > 0 {
		members = min(members, n)
	}
	s.emit(QueryStarted{LTime: q.key.time, ID: q.key.id, Deadline: q.deadline, Members: members})
	s.sendQuery(q)
	return nil
}

// startQuery encodes a query of this agent, and registers it to collect its answers. It sends
// nothing: sendQuery does. After an error, nothing is registered.
func (s *State) startQuery(in Query) (*ownQuery, error) {
	if s.cfg.Protocol < protocolQueries {
		return nil, ErrNoQueries
	}
	timeout := min(in.Timeout, maxQueryTime)
	if timeout <= 0 {
		timeout = s.DefaultQueryTimeout()
	}

	local := s.Local()
	m := &wire.Query{
		LTime:       s.clocks.query.Time(),
		ID:          s.rand.Uint32() &^ (1 << 31), // 31 random bits
		Addr:        local.Addr,
		Port:        local.Port,
		SourceNode:  s.name,
		RelayFactor: in.RelayFactor,
		Timeout:     timeout,
		Name:        in.Name,
		Payload:     in.Payload,
	}
	if in.WantAck {
		m.Flags |= wire.FlagAck
	}
	if len(in.FilterNodes) > 0 {
		m.Filters = append(m.Filters, wire.EncodeNodeFilter(in.FilterNodes))
	}
	for _, tag := range slices.Sorted(maps.Keys(in.FilterTags)) {
		m.Filters = append(m.Filters, wire.EncodeTagFilter(tag, in.FilterTags[tag]))
	}

	raw := wire.Encode(m)
	if len(raw) > s.cfg.QuerySizeLimit {
		return nil, fmt.Errorf("query exceeds limit of %d bytes", s.cfg.QuerySizeLimit)
	}

	q := &ownQuery{
		key:       queryKey{m.LTime, m.ID},
		msg:       m,
		raw:       raw,
		deadline:  s.now.Add(timeout),
		capacity:  2*s.members.counts.Live() + 16,
		acks:      make(map[string]bool),
		responses: make(map[string]bool),
	}

	// Two queries of this agent share a time only if the clock has reached its maximum.
	if stuck, ok := s.running[m.LTime]; ok {
		s.endQuery(stuck)
	}
	s.running[m.LTime] = q
	return q, nil
}

// sendQuery delivers a query of this agent to itself and sends it to all members.
func (s *State) sendQuery(q *ownQuery) {
	s.query(q.msg)
	s.emit(Broadcast{Queue: QueueQuery, Msg: q.raw})
	if len(q.raw) <= maxGossiped {
		return
	}
	for _, m := range s.members.sorted {
		if m.Status == view.StatusAlive && m.Name != s.name {
			s.emit(Send{To: m.AddrPort(), Node: m.Name, Msg: q.raw})
		}
	}
}

// maxGossiped is the size in bytes of a message that fits into a gossip packet with any cluster name
// and with encryption. Gossip may not carry a larger query, so its sender sends it to each member.
const maxGossiped = 1100

// query handles a received query and reports whether to pass it on. Queries whose filters exclude
// this agent are passed on too.
func (s *State) query(m *wire.Query) bool {
	clock := &s.clocks.query
	plausible := s.witness(clock, m.LTime)
	if !plausible || m.LTime < s.queries.min {
		return false
	}
	if tooOld(m.LTime, clock.Time(), len(s.queries.slots)) {
		s.logf(hclog.Warn, "received old query %s from time %d (current: %d)", m.Name, m.LTime, clock.Time())
		return false
	}
	key := queryKey{m.LTime, m.ID}
	if isNew := s.queries.add(key); !isNew {
		return false
	}

	s.count("serf.queries", "")     // the total
	s.count("serf.queries", m.Name) // by name
	if s.matches(m) {
		s.deliver(key, m)
	}
	return !m.NoBroadcast() && !crashesSerf(m)
}

// crashesSerf reports whether a query makes stock agents older than 0.11 panic (reference 1.6,
// 2.10). No agent sends such queries, so they are attacks, and are not passed on.
func crashesSerf(m *wire.Query) bool {
	if slices.ContainsFunc(m.Filters, func(f []byte) bool { return len(f) == 0 }) {
		return true
	}
	switch m.Name {
	case wire.InstallKey, wire.UseKey, wire.RemoveKey, wire.ListKeys:
		return len(m.Payload) == 0
	}
	return false
}

// deliver acknowledges a query if its sender asks for that, and passes it to the part of the agent
// that answers it. The state machine answers pings and votes itself. Key queries and the queries of
// users stay open for a later Respond.
func (s *State) deliver(key queryKey, m *wire.Query) {
	q := &openQuery{
		key:    key,
		to:     netip.AddrPortFrom(m.Addr.Unmap(), m.Port),
		node:   m.SourceNode,
		own:    s.isRunning(key),
		relays: int(m.RelayFactor),
		until:  s.now.Add(min(max(m.Timeout, 0), maxQueryTime)),
	}
	if m.WantsAck() {
		s.reply(q, &wire.QueryResponse{LTime: key.time, ID: key.id, From: s.name, Flags: wire.FlagAck})
	}
	if m.Name == wire.Ping {
		return // the acknowledgement is the answer
	}

	switch m.Name {
	case wire.Conflict:
		s.answerConflict(q, string(m.Payload))
	case wire.InstallKey, wire.UseKey, wire.RemoveKey, wire.ListKeys:
		s.logf(hclog.Info, "Received %s query", strings.TrimPrefix(m.Name, wire.InternalPrefix))
		s.keepOpen(q)
		s.emit(InternalQuery{LTime: key.time, ID: key.id, Name: m.Name, Payload: m.Payload, From: m.SourceNode})
	default:
		if rest, internal := strings.CutPrefix(m.Name, wire.InternalPrefix); internal {
			s.logf(hclog.Warn, "Unhandled internal query '%s'", rest)
			return
		}
		s.keepOpen(q)
		s.emitEvent(&event.Query{
			LTime:    key.time,
			ID:       key.id,
			Name:     m.Name,
			Payload:  m.Payload,
			From:     m.SourceNode,
			Deadline: q.until,
		})
	}
}
