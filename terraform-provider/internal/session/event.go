package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// ErrUnsupported reports that only gossip agents support the request.
var ErrUnsupported = client.ErrUnsupported

// Fire fires a user event at most once and returns the node name of the agent that sent it. It
// waits up to event.Wait for receipts of all members. A Serf agent returns
// [ErrUnsupported], and no event is fired. After an error that is neither [Error.Refused] nor
// [Error.NotSent], the event may have been fired.
func (a *Agent) Fire(
	ctx context.Context, event api.EventReceiptsRequest,
) (node string, receipts api.EventReceiptsResponse, err error) {
	node, err = a.fire(ctx, event, func(ctx context.Context, c *client.Client, _ agentstatus.Status) (err error) {
		receipts, err = c.EventReceipts(ctx, event)
		return err
	})
	return node, receipts, err
}

// ErrNoReceipts reports that the connection ended while the agent waited for receipts.
var ErrNoReceipts = errors.New("the agent closed the connection before it reported the result")

// ErrUnconfirmed reports that the agent has fired an event, but has refused to collect receipts.
var ErrUnconfirmed = errors.New("the event was fired without receipts")

// FireAnyway is like Fire, but also fires the event if the agent cannot collect receipts. With a
// Serf agent, or without event.Wait, the response has only Down. If the agent is isolated or has not
// reached its cluster, the error is [ErrUnconfirmed], or an [*AloneError] if it also sees no other
// live member. It can also be [ErrNoReceipts].
//
// An isolated agent still fires the event, because it may be the last host that is up.
func (a *Agent) FireAnyway(
	ctx context.Context, event api.EventReceiptsRequest,
) (node string, receipts api.EventReceiptsResponse, err error) {
	var doubt error // why other members may lack the event, although it was fired
	node, err = a.fire(ctx, event, func(ctx context.Context, c *client.Client, status agentstatus.Status) (err error) {
		// An agent that is not synced would hold the event back for the whole wait. A later block of
		// the plan may be what it waits for.
		if status.Gossip && status.Synced && event.Wait > 0 {
			receipts, err = c.EventReceipts(ctx, event)
			if err == nil {
				doubt = a.isolatedMeanwhile(ctx, c, receipts)
			}
			if errors.Is(err, client.ErrClosed) && ctx.Err() == nil {
				return ErrNoReceipts
			}
			if _, refused := errors.AsType[*client.RemoteError](err); !refused {
				return err
			}
			// The agent refuses only before it sends the event, so it is not fired twice.
		}

		view, err := a.readMembers(ctx, c, status)
		if err != nil {
			return notSentError{err}
		}
		receipts.Down = failedMembers(view)
		if event.Wait > 0 {
			doubt = doubtWithoutReceipts(status, view)
		}
		return c.UserEvent(ctx, event.Name, event.Payload, event.Coalesce)
	})
	return node, receipts, cmp.Or(err, doubt)
}

// doubtWithoutReceipts returns why other members may lack an event for which the agent collects no
// receipts, or nil. A Serf agent never collects any, and does not report an isolation.
func doubtWithoutReceipts(status agentstatus.Status, view membership.View) error {
	switch {
	case status.Gossip && view.Alone(), !status.Gossip && view.Isolated():
		return &AloneError{view}
	case status.Gossip:
		return ErrUnconfirmed
	}
	return nil
}

// isolatedMeanwhile returns an [*AloneError] if the agent has noticed its isolation only during the
// wait. In the receipts, that looks like members whose handlers have restarted their agents.
func (a *Agent) isolatedMeanwhile(ctx context.Context, c *client.Client, receipts api.EventReceiptsResponse) error {
	died := func(r api.EventReceipt) bool { return r.Status == api.ReceiptDied }
	if !slices.ContainsFunc(receipts.Receipts, died) {
		return nil
	}

	// Without an answer, a handler has restarted this agent, too.
	if alone, _ := a.isolation(ctx, c); alone != nil {
		return alone
	}
	return nil
}

// failedMembers returns the sorted names of the members that have failed.
func failedMembers(view membership.View) (names []string) {
	for _, m := range view.Members {
		if m.Status == membership.Failed {
			names = append(names, m.Name)
		}
	}
	return names
}

// fire calls send at most once, and returns the node name of the agent.
func (a *Agent) fire(
	ctx context.Context, event api.EventReceiptsRequest, send func(context.Context, *client.Client, agentstatus.Status) error,
) (node string, err error) {
	err = a.write(ctx, "fire the event", func(ctx context.Context, c *client.Client) error {
		status, err := a.readStatus(ctx, c)
		if err != nil {
			return notSentError{err}
		}
		node = status.Name

		// The agent ends the wait. This limit is for an agent that hangs.
		longest := event.Wait
		if event.RenewWait {
			longest *= time.Duration(status.Members.Total + 1) // each member renews the wait at most once
		}
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout+longest)
		defer cancel()
		return send(ctx, c, status)
	})
	return node, err
}

// Answers are the results of a query.
type Answers struct {
	Responses map[string][]byte // the first response of each node
	Failed    []string          // the nodes whose handlers have failed, if the query asks for reasons
}

// Query sends a query. It ends at the timeout of the query, or as soon as all expected nodes have
// responded. Filters of tags must match the whole value. onResponse may be nil.
func (a *Agent) Query(
	ctx context.Context, q api.QueryRequest, expected []string, onResponse func(node string, payload []byte),
) (Answers, error) {
	responses := map[string][]byte{}
	var failed []string
	err := a.write(ctx, fmt.Sprintf("send the query %q", q.Name), func(ctx context.Context, c *client.Client) error {
		// Agents accept a match anywhere in the value, so anchor the expressions.
		sent := q
		sent.FilterTags = make(map[string]string, len(q.FilterTags))
		for tag, expr := range q.FilterTags {
			sent.FilterTags[tag] = "^(?:" + expr + ")$"
		}

		stream, err := c.Query(ctx, sent)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }() // the protocol has no other way to end a query early

		missing := make(map[string]bool, len(expected))
		for _, node := range expected {
			missing[node] = true
		}
		for {
			select {
			case record, open := <-stream.C():
				if !open {
					return errors.Join(stream.Err(), errors.New("the agent closed the connection before the end of the query"))
				}
				switch record.Type {
				case api.QueryRecordDone:
					return nil
				case api.QueryRecordSilent:
					if record.Outcome == api.QueryFailed {
						failed = append(failed, record.From)
					}
				case api.QueryRecordResponse:
					if _, duplicate := responses[record.From]; duplicate {
						continue
					}
					responses[record.From] = record.Payload
					if onResponse != nil {
						onResponse(record.From, record.Payload)
					}

					delete(missing, record.From)
					if len(missing) == 0 && len(expected) > 0 {
						return nil
					}
				}
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	})
	return Answers{Responses: responses, Failed: failed}, err
}
