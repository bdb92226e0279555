package gossip

import (
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/wire"
)

// queryExpiry empties the queue of queries when all have ended. Nothing else does that while an agent is
// alone, so the first member would run them much later, and in another order. Safe for concurrent use.
type queryExpiry struct {
	mu       sync.Mutex
	deadline time.Time // the last of the queries in the queue; zero if there is none
}

// admit reports whether to queue a query, and extends the deadline of the queue for it. An internal
// query, such as a change of keys, is only for the present members, so it is not queued without
// peers.
func (e *queryExpiry) admit(queue *memberlist.TransmitLimitedQueue, msg []byte, peers int) bool {
	decoded, _ := wire.Decode(msg)
	query, ok := decoded.(*wire.Query)
	if !ok {
		return true
	}
	if peers == 0 && strings.HasPrefix(query.Name, wire.InternalPrefix) {
		return false
	}

	e.expire(queue)
	e.mu.Lock()
	defer e.mu.Unlock()
	if end := time.Now().Add(query.Timeout); end.After(e.deadline) {
		e.deadline = end
	}
	return true
}

// expire empties the queue if all its queries have ended.
func (e *queryExpiry) expire(queue *memberlist.TransmitLimitedQueue) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.deadline.IsZero() && time.Now().After(e.deadline) {
		e.deadline = time.Time{}
		queue.Reset()
	}
}
