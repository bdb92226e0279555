package state

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// maxOpen limits the received queries that can still be answered, since anyone can send them. Above
// it, the oldest cannot be answered any more.
const maxOpen = 4096

// openQuery is a received query that this agent may answer.
type openQuery struct {
	key      queryKey
	to       netip.AddrPort // invalid if the query gave no address
	node     string
	own      bool // sent by this agent
	relays   int
	until    time.Time
	answered bool
}

// keepOpen stores a query until its deadline.
func (s *State) keepOpen(q *openQuery) {
	if len(s.open) >= maxOpen {
		delete(s.open, s.openOrder[0])
		s.openOrder = s.openOrder[1:]
		s.count("serf.queries.dropped", "")
	}
	s.open[q.key] = q
	s.openOrder = append(s.openOrder, q.key)
}

// dropOverdue deletes received queries past their deadline.
func (s *State) dropOverdue() {
	kept := s.openOrder[:0]
	for _, key := range s.openOrder {
		if s.now.After(s.open[key].until) {
			delete(s.open, key)
		} else {
			kept = append(kept, key)
		}
	}
	s.openOrder = kept
}

// respond answers a received query (reference 2.7). If the query is unknown, its deadline is over.
func (s *State) respond(key queryKey, payload []byte) error {
	m, err := s.response(key, payload)
	if err != nil {
		return err
	}

	q, known := s.open[key]
	switch {
	case known && q.answered:
		return refuseResponse(ErrAnswered)
	case !known || s.now.After(q.until):
		return refuseResponse(ErrDeadline)
	}
	q.answered = true
	s.reply(q, m)
	return nil
}

// response creates the answer to a query, unless it is too large.
func (s *State) response(key queryKey, payload []byte) (*wire.QueryResponse, error) {
	m := &wire.QueryResponse{LTime: key.time, ID: key.id, From: s.name, Payload: payload}
	if len(wire.Encode(m)) > s.cfg.QueryResponseSizeLimit {
		return nil, refuseResponse(fmt.Errorf("response exceeds limit of %d bytes", s.cfg.QueryResponseSizeLimit))
	}
	return m, nil
}

// refuseResponse adds Serf's prefix. Serf uses it for all queries, not only for key queries.
func refuseResponse(err error) error { return fmt.Errorf("failed to respond to key query: %w", err) }

// ResponseRoom returns how many bytes of payload fit an answer to the query.
func (s *State) ResponseRoom(ltime lamport.Time, id uint32) int {
	const rawHead = 2 // the length field of a long payload needs two more bytes
	empty := len(wire.Encode(&wire.QueryResponse{LTime: ltime, ID: id, From: s.name, Payload: []byte{}}))
	return max(s.cfg.QueryResponseSizeLimit-empty-rawHead, 0)
}

// reply sends an acknowledgement or an answer to the agent that asked, and through relays if
// requested.
func (s *State) reply(q *openQuery, m *wire.QueryResponse) {
	// The answer to a query of this agent needs no network.
	if q.own {
		if s.isRunning(q.key) {
			s.queryResponse(m)
		}
		return
	}

	if !q.to.IsValid() {
		s.logf(hclog.Warn, "query from %s gave no valid address to answer to", q.node)
		return
	}
	raw := wire.Encode(m)
	s.emit(Send{To: q.to, Node: q.node, Msg: raw})

	// As in Serf, a cluster with too few members uses no relays.
	if q.relays == 0 || s.members.counts.Total() < q.relays+1 {
		return
	}
	relay := wire.Encode(&wire.Relay{DestAddr: q.to, DestName: q.node, Inner: raw})
	if len(relay) > s.cfg.QueryResponseSizeLimit {
		s.logf(hclog.Warn, "relayed response exceeds limit of %d bytes; sent directly only",
			s.cfg.QueryResponseSizeLimit)
		return
	}
	for _, peer := range s.chooseRelays(q.relays, q.node) {
		s.emit(Send{To: peer.AddrPort(), Node: peer.Name, Msg: relay})
	}
}

// chooseRelays returns up to n random members that can relay to the given one.
func (s *State) chooseRelays(n int, to string) []*view.Member {
	picked := make([]*view.Member, 0, n)
	candidates := 0
	for _, m := range s.members.sorted {
		canRelay := m.Status == view.StatusAlive && m.ProtocolMax >= relayMemberlist
		if !canRelay || m.Name == s.name || m.Name == to {
			continue
		}

		// Reservoir sampling gives each candidate the same chance.
		candidates++
		if len(picked) < n {
			picked = append(picked, m)
		} else if i := s.rand.IntN(candidates); i < n {
			picked[i] = m
		}
	}
	return picked
}
