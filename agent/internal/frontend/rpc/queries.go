package rpc

import (
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/event"
)

// startQuery sends a query and passes on the answers. Only the end of the connection ends it early.
func (c *conn) startQuery(seq uint64, req api.QueryRequest) answer {
	if reserved(req) {
		return answer{err: api.ErrReservedQuery}
	}

	if !c.addTask() {
		return answer{err: errTooMany}
	}
	records, err := c.backend.Query(c.ctx, req)
	if err != nil {
		c.removeTask()
		return answer{err: err}
	}

	// The records must follow the answer to the request.
	return answer{afterReply: func() {
		c.tasks.Go(func() {
			defer c.removeTask()
			for {
				select {
				case r, ok := <-records:
					if !ok { // the query is done
						return
					}
					if !c.sendRecord(seq, r) {
						return
					}
				case <-c.ctx.Done():
					return
				}
			}
		})
	}}
}

// addTask counts a query towards maxTasks. It returns false at that limit.
func (c *conn) addTask() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams.tasks >= maxTasks {
		return false
	}
	c.streams.tasks++
	return true
}

func (c *conn) removeTask() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams.tasks--
}

// maxPending is the maximum number of queries that a connection can answer. Above it, the oldest is
// removed.
const maxPending = 1024

// pendingQueries are the queries that were streamed to a connection and can be answered on it, by
// their IDs on this connection: 1, 2, 3 and so on. The connection's mu guards them.
type pendingQueries struct {
	last  uint64 // the newest ID
	first uint64 // the lowest ID
	byID  map[uint64]*event.Query
}

// addQuery remembers a query that is streamed to the client, and returns the ID with which the client
// can respond. The remembered queries have the IDs from first to last.
func (c *conn) addQuery(q *event.Query) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()

	p := &c.queries
	if p.byID == nil {
		p.byID = make(map[uint64]*event.Query)
		p.first = 1
	}

	// Forget the oldest queries while they have expired, or while there is no room for one more. Most
	// queries expire in the order of their IDs.
	now := time.Now()
	for ; p.first <= p.last; p.first++ {
		oldest := p.byID[p.first]
		answerable := oldest != nil && now.Before(oldest.Deadline)
		hasRoom := p.last-p.first < maxPending-1
		if answerable && hasRoom {
			break
		}
		delete(p.byID, p.first)
	}

	p.last++
	p.byID[p.last] = q
	return p.last
}

// respond answers a query of one of this connection's streams.
func (c *conn) respond(_ uint64, req api.RespondRequest) answer {
	c.mu.Lock()
	q := c.queries.byID[req.ID]
	if q != nil && !time.Now().Before(q.Deadline) {
		delete(c.queries.byID, req.ID)
		q = nil
	}
	c.mu.Unlock()

	// For an unknown or expired query, q is nil, and the backend returns the error.
	return answer{err: c.backend.Respond(q, req.Payload)}
}
