package core

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
)

// Work that may block runs in one goroutine for each kind, with a queue of slowDepth. If the queue
// is full, the work is dropped: reconnects are repeated anyway, and a key query without an answer
// counts as failed for the sender.
const (
	slowInternal  = "key query"
	slowReconnect = "reconnect"
	slowDepth     = 16
)

// work runs queued work until the core stops.
func (c *Core) work(queue <-chan func()) {
	for {
		select {
		case f := <-queue:
			f()
		case <-c.stop:
			return
		}
	}
}

// queueSlowWork queues f for the goroutine of its kind, or drops it if that queue is full.
func (c *Core) queueSlowWork(kind string, f func()) {
	select {
	case c.slow[kind] <- f:
	default:
		c.cfg.Log.Warn("dropped work: the queue is full", "kind", kind)
	}
}

// step applies one item and carries out its effects. Calls that must wait until the view is
// published are appended to afterPublish, which is returned.
func (c *Core) step(it item, afterPublish []func()) []func() {
	if it.call != nil {
		c.cfg.State.SetTime(time.Now())
		it.call()
		it.reply <- reply{}
		return afterPublish
	}

	effects, err := c.advance(time.Now(), it.in)
	r := reply{err: err}
	for _, e := range effects {
		afterPublish = c.apply(e, &r, afterPublish)
	}

	if it.reply != nil {
		// After publication, so that the caller sees the result in the view.
		afterPublish = append(afterPublish, func() { it.reply <- r })
	}
	return afterPublish
}

// advance applies one input to the state, unless the rate limit of user events rejects it.
func (c *Core) advance(now time.Time, in state.Input) ([]state.Effect, error) {
	if e, ok := in.(state.UserEvent); ok {
		if err := c.limit.admit(now, len(e.Name)+len(e.Payload)); err != nil {
			c.cfg.Metric(state.Metric{Name: "gossip.events.refused", Value: 1})
			return nil, err
		}
	}
	return c.cfg.State.Step(now, in)
}

// apply carries out one effect of the state machine. It notes in r what the sender of the input
// gets back: the signal of a broadcast, the user event, or the query. Calls that must wait until
// the view is published are appended to afterPublish, which is returned.
func (c *Core) apply(e state.Effect, r *reply, afterPublish []func()) []func() {
	switch e := e.(type) {
	case state.Broadcast:
		var sent chan struct{}
		if e.Notify {
			sent = make(chan struct{})
			r.sent = sent
		}
		if e.Queue == state.QueueEvent {
			c.limit.count(time.Now(), len(e.Msg))
		}
		if e.Intent != nil && c.cfg.Intent != nil {
			c.cfg.Intent(e.Intent)
		}
		c.net.Broadcast(e.Queue, e.Msg, sent)

	case state.Send:
		if err := c.net.Send(e.To, e.Node, e.Msg); err != nil {
			c.cfg.Log.Debug("cannot send a message", "node", e.Node, "addr", e.To, "err", err)
		}

	case state.Reconnect:
		c.queueSlowWork(slowReconnect, func() { c.cfg.Reconnect(e.Name, e.Addr) })

	case state.Emit:
		ev := e.Event
		if q, ok := ev.(*event.Query); ok {
			q.Respond = c.responder(q)
		}
		r.event, _ = ev.(*event.User) // nil for other events
		return append(afterPublish, func() { c.cfg.Emit(ev) })

	case state.Exchanged:
		if c.cfg.Exchanged != nil {
			return append(afterPublish, c.cfg.Exchanged)
		}

	case state.EventsSkipped:
		if c.cfg.EventsSkipped != nil {
			c.cfg.EventsSkipped(e.UpTo, e.History)
		}

	case state.Reaped:
		c.cfg.Reaped(e.Name)

	case state.Departed:
		if c.cfg.Departed != nil {
			c.cfg.Departed(e.Name, e.Addr)
		}

	case state.Quit:
		c.cfg.Quit(e.Reason)

	case state.Probe:
		c.cfg.Probe(e.Addr)

	case state.InternalQuery:
		c.queueSlowWork(slowInternal, func() { c.answerInternalQuery(e) })

	case state.QueryStarted:
		r.query = c.startQuery(e)
	case state.QueryAck:
		c.deliver(queryID{e.LTime, e.ID}, Answer{From: e.From, Ack: true})
	case state.QueryResponse:
		c.deliver(queryID{e.LTime, e.ID}, Answer{From: e.From, Payload: e.Payload})
	case state.QueryDone:
		c.endQuery(queryID{e.LTime, e.ID})

	case state.Metric:
		c.cfg.Metric(e)
	case state.Log:
		c.cfg.Log.Log(e.Level, e.Text)
	}
	return afterPublish
}

// answerInternalQuery runs a key query and sends its answer, if it has one. It may block.
func (c *Core) answerInternalQuery(q state.InternalQuery) {
	answer := c.cfg.Internal(q)
	if answer == nil {
		return
	}

	in := state.Respond{LTime: q.LTime, ID: q.ID, Payload: answer}
	if err := c.Do(context.Background(), in, 0); err != nil {
		c.cfg.Log.Warn("cannot answer a key query", "query", q.Name, "err", err)
	}
}

// responder answers a query through the state machine, which checks the deadline and the size
// limit.
func (c *Core) responder(q *event.Query) func([]byte) error {
	return func(payload []byte) error {
		return c.Do(context.Background(), state.Respond{LTime: q.LTime, ID: q.ID, Payload: payload}, 0)
	}
}
