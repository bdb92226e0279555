package cluster

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/core"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/cluster/tags"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// View returns the store of the newest snapshot of the members.
func (c *Cluster) View() *view.Store { return c.view }

// Tags returns the tags of this agent.
func (c *Cluster) Tags() *tags.Set { return c.tags }

// announceTags sends new tags to the members. It waits until the change is being sent, at most the
// broadcast timeout.
func (c *Cluster) announceTags(tags map[string]string, meta []byte) error {
	// Not the context of the caller: once the file is written, the change must be completed.
	if err := c.core.Do(context.Background(), state.LocalTags{Tags: tags}, 0); err != nil {
		return err
	}
	return c.gossip.UpdateMeta(meta, c.cfg.BroadcastTimeout)
}

// UserEvent sends a user event to all members, this one included. With coalesce, receivers merge
// equal events, and skip this one after a newer event of its name. Name and payload together are
// limited (user_event_size_limit).
func (c *Cluster) UserEvent(ctx context.Context, name string, payload []byte, coalesce bool) (*event.User, error) {
	return c.core.UserEvent(ctx, state.UserEvent{Name: name, Payload: payload, Coalesce: coalesce})
}

// SkipsEvents reports whether user events of a Lamport time are too old to be delivered in this run.
func (c *Cluster) SkipsEvents(t lamport.Time) bool {
	var oldest lamport.Time
	c.core.Inspect(func(s *state.State) { oldest, _ = s.EventTimes() })
	return t < oldest
}

// Query sends a query and returns the answers of the members. The last record has type done. The
// query ends with ctx. sent has its Lamport time and ID.
func (c *Cluster) Query(
	ctx context.Context, req api.QueryRequest,
) (sent *event.Query, _ <-chan api.QueryRecord, _ error) {
	q, err := c.core.Query(ctx, state.Query{
		Name:        req.Name,
		Payload:     req.Payload,
		FilterNodes: req.FilterNodes,
		FilterTags:  req.FilterTags,
		WantAck:     req.RequestAck,
		RelayFactor: req.RelayFactor,
		Timeout:     req.Timeout,
	})
	if err != nil {
		return nil, nil, err
	}

	records := make(chan api.QueryRecord)
	started := c.life.Go(func() {
		defer close(records)
		defer q.Cancel()

		// Forwarding ends with the context of the caller, or when the cluster stops.
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		unregister := context.AfterFunc(c.life, cancel)
		defer unregister()

		forwardAnswers(ctx, q.Answers, records)
	})
	if !started {
		q.Cancel()
		return nil, nil, core.ErrStopped
	}
	return q.Event(), records, nil
}

// forwardAnswers sends a record for each answer, and the record "done" when answers is closed. It
// returns early if ctx ends.
func forwardAnswers(ctx context.Context, answers <-chan core.Answer, records chan<- api.QueryRecord) {
	for {
		select {
		case answer, open := <-answers:
			select {
			case records <- queryRecord(answer, open):
			case <-ctx.Done():
				return
			}
			if !open {
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// queryRecord converts an answer for RPC. If the query is not open any more, it returns the record
// "done".
func queryRecord(answer core.Answer, open bool) api.QueryRecord {
	switch {
	case !open:
		return api.QueryRecord{Type: api.QueryRecordDone}
	case answer.Ack:
		return api.QueryRecord{Type: api.QueryRecordAck, From: answer.From}
	default:
		return api.QueryRecord{Type: api.QueryRecordResponse, From: answer.From, Payload: answer.Payload}
	}
}
