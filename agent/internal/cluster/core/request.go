package core

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// ErrBroadcast means that a broadcast was not sent in time. It is sent when a member is reachable.
var ErrBroadcast = errors.New("timed out broadcasting")

// Do applies a local request. If other members are alive, it also waits until the broadcast is sent
// or the timeout has passed. With a timeout of 0 it does not wait for the broadcast. It returns
// errors of package state, ErrBroadcast, ErrStopped, or the error of ctx.
func (c *Core) Do(ctx context.Context, in state.Input, timeout time.Duration) error {
	r, err := c.request(ctx, in)
	if err != nil || r.sent == nil || timeout == 0 {
		return err
	}

	limit := time.NewTimer(timeout)
	defer limit.Stop()
	select {
	case <-r.sent:
		return nil
	case <-limit.C:
		return ErrBroadcast
	case <-ctx.Done():
		return ctx.Err()
	case <-c.stop:
		return ErrStopped
	}
}

// UserEvent sends a user event and returns it with its Lamport time. It does not wait for the
// broadcast.
func (c *Core) UserEvent(ctx context.Context, in state.UserEvent) (*event.User, error) {
	r, err := c.request(ctx, in)
	switch {
	case err != nil:
		return nil, err
	case r.event == nil:
		return nil, ErrDuplicate
	}
	return r.event, nil
}

// request queues an input, and waits until it is applied and published.
func (c *Core) request(ctx context.Context, in state.Input) (reply, error) {
	if err := ctx.Err(); err != nil {
		return reply{}, err
	}

	done := make(chan reply, 1)
	if !c.inbox.put(item{in: in, reply: done}) {
		return reply{}, ErrStopped
	}

	// A queued input takes effect, so from here on the end of ctx is not an error.
	select {
	case r := <-done:
		return r, r.err
	case <-c.stop:
		return reply{}, ErrStopped
	}
}

// ErrDuplicate means that an equal user event with the same Lamport time is known already: another
// member has used the time.
var ErrDuplicate = errors.New("the user event is known already")

type queryID struct {
	ltime lamport.Time
	id    uint32
}

// Answer is an acknowledgement or a response to a query. A member sends at most one of each.
type Answer struct {
	From    string
	Ack     bool
	Payload []byte // of a response; may be nil
}

// Query is a running query of this agent.
type Query struct {
	// Answers receives the answers. It is closed when the query or the core ends.
	Answers <-chan Answer

	core    *Core
	id      queryID
	answers chan Answer
}

// answerRoom is the room in the queue beyond two answers from each member: members that
// joined in the meantime answer too.
const answerRoom = 64

// Query sends a query to the cluster. The caller must read Answers until it is closed, or call
// Cancel.
func (c *Core) Query(ctx context.Context, in state.Query) (*Query, error) {
	r, err := c.request(ctx, in)
	if err != nil {
		return nil, err
	}
	return r.query, nil
}

// Event returns the Lamport time and the ID under which the members know the query.
func (q *Query) Event() *event.Query { return &event.Query{LTime: q.id.ltime, ID: q.id.id} }

// Cancel ends the query early. It may be called at any time, more than once.
func (q *Query) Cancel() { q.core.Post(state.QueryCancel{LTime: q.id.ltime, ID: q.id.id}) }

func (c *Core) startQuery(e state.QueryStarted) *Query {
	answers := make(chan Answer, 2*e.Members+answerRoom)
	q := &Query{Answers: answers, core: c, id: queryID{e.LTime, e.ID}, answers: answers}
	c.queries[q.id] = q
	return q
}

// deliver passes an answer to the reader of a query. It never blocks. If the reader is too slow,
// answers are dropped and counted.
func (c *Core) deliver(id queryID, a Answer) {
	q, ok := c.queries[id]
	if !ok {
		return
	}
	select {
	case q.answers <- a:
	default:
		c.cfg.Metric(state.Metric{Name: "gossip.query.answers_dropped", Value: 1})
	}
}

func (c *Core) endQuery(id queryID) {
	if q, ok := c.queries[id]; ok {
		delete(c.queries, id)
		close(q.answers)
	}
}
