package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

// answerReceipt returns the receipt of an event to another agent.
func (b *Backend) answerReceipt(_ string, body []byte, room int) ([]byte, error) {
	id, err := receipt.DecodeID(body)
	if err != nil {
		return nil, err
	}
	r := b.cfg.Receipts.Find(id)
	if r.Status == api.ReceiptMissing {
		return receipt.EncodeMissing(time.Since(b.started))
	}
	// If the request left too little room, the other agent asks again with more.
	return receipt.Encode(r, max(room, peer.MaxPacket-len(b.cfg.Self)-64))
}

// followEvent is EventReceipts, and reports the receipt of each member whenever its status changes. Several goroutines call report.
// sent gets the result of sending, which is known long before the receipts.
func (b *Backend) followEvent(
	request context.Context, req api.EventReceiptsRequest, sent func(error), report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	ctx, cancel := context.WithTimeout(request, min(cmp.Or(max(req.Wait, 0), api.DefaultReceiptWait), api.MaxReceiptWait))
	defer cancel()
	defer context.AfterFunc(b.life, cancel)()

	snap, err := b.connectedView(ctx)
	if err != nil {
		sent(err)
		return api.EventReceiptsResponse{}, err
	}
	start := time.Now()
	e, err := b.cfg.Cluster.UserEvent(request, req.Name, req.Payload, req.Coalesce) // however short the wait is
	sent(err)
	if err != nil {
		return api.EventReceiptsResponse{}, err
	}
	resp := api.EventReceiptsResponse{LTime: uint64(e.LTime), OK: true, Receipts: []api.EventReceipt{}}
	for _, m := range snap.Members {
		switch m.Status {
		case view.StatusFailed:
			resp.Down = append(resp.Down, m.Name)
		case view.StatusAlive:
			resp.Receipts = append(resp.Receipts, api.EventReceipt{
				Node:     m.Name,
				Status:   api.ReceiptSilent,
				Handlers: []api.HandlerRun{},
			})
		}
	}
	id := receipt.IDOf(e)
	receipts := pointers(resp.Receipts)
	finish := func(r *api.EventReceipt) {
		r.Took = api.Duration(time.Since(start))
		report(*r)
	}
	open := peer.AskAll(ctx, receipts, peer.Survey{Again: backOff}, func(ctx context.Context, _ int, r *api.EventReceipt) bool {
		before := r.Status
		final := b.askReceipt(ctx, id, start, r)
		if final {
			finish(r)
		} else if r.Status != before {
			report(*r)
		}
		return final
	})
	for _, i := range open {
		finish(receipts[i])
	}
	resp.Took = api.Duration(time.Since(start))
	for _, r := range resp.Receipts {
		resp.OK = resp.OK && r.Acceptable()
	}
	return resp, nil
}

// connectedView waits until the agent knows its cluster. An isolated agent returns an error: the
// results would cover few members, and the others would get the event late.
func (b *Backend) connectedView(ctx context.Context) (*view.Snapshot, error) {
	for {
		snap, changed := b.cfg.View.Watch()
		switch c := snap.Confidence; {
		case c.Isolated:
			return nil, fmt.Errorf("the event was not sent, because this agent is isolated (%s); "+
				"use another agent, or remove members that no longer exist with 'gossip force-leave'", c.Evidence)
		case c.Synced:
			return snap, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, errors.New("the event was not sent, because this agent has not reached its cluster yet; see 'gossip info'")
		}
	}
}

// askReceipt fills in the receipt of one member. It reports whether the receipt is final.
func (b *Backend) askReceipt(ctx context.Context, id receipt.ID, sent time.Time, out *api.EventReceipt) (final bool) {
	switch m, ok := b.cfg.View.Load().Member(out.Node); {
	case ok && m.Status == view.StatusFailed:
		out.Status = api.ReceiptDied
		return true
	case !ok || m.Status != view.StatusAlive:
		out.Status = api.ReceiptGone
		return true
	}
	age := time.Since(sent)
	reply, err := b.cfg.Cluster.Call(ctx, out.Node, peer.KindReceipt, id.Encode(), peer.Options{Tries: 1, Wait: answerWait})
	switch {
	case peer.Unsupported(err):
		out.Status = api.ReceiptUnknown
		return true
	case err != nil:
		return false
	}
	r, err := receipt.Decode(reply.Body)
	if err != nil {
		b.log.Warn("cannot read the receipt of a member", "member", out.Node, "err", err)
		out.Status = api.ReceiptSilent // clients of all releases count it as a failure
		return true
	}
	if r.Status == api.ReceiptMissing { // receipts do not survive a restart
		switch {
		case out.Status == api.ReceiptWaiting, len(out.Handlers) > 0:
			out.Status = api.ReceiptDied
			return true
		case receipt.RestartedWithin(reply.Body, age):
			out.Status = api.ReceiptDied
			return false // if the event had not arrived before the restart, it still can
		}
	}
	r.Node = out.Node
	*out = r
	return receipt.Final(r)
}
