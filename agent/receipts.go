package agent

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/peer"
	"github.com/gossip/gossip/agent/internal/receipt"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// The pause between two requests to a member doubles from receiptPause to maxReceiptPause.
	receiptPause, maxReceiptPause = 10 * time.Millisecond, 500 * time.Millisecond
	receiptAnswer                 = 500 * time.Millisecond // how long to wait for one answer
)

// answerReceipt returns the receipt of an event to another agent.
func (a *Agent) answerReceipt(_ string, body []byte, room int) ([]byte, error) {
	id, err := receipt.DecodeID(body)
	if err != nil {
		return nil, err
	}
	// If the request left too little room, the other agent asks again with more.
	return receipt.Encode(a.receipts.Find(id), max(room, peer.MaxPacket-len(a.cfg.NodeName)-64))
}

// EventReceipts sends a user event and collects the receipts of all live members, until all are
// final or the time limit is over. An error means that the event was not sent.
func (a *Agent) EventReceipts(ctx context.Context, req api.EventReceiptsRequest) (api.EventReceiptsResponse, error) {
	return a.FollowEvent(ctx, req, func(api.EventReceipt) {})
}

// FollowEvent is EventReceipts, and reports the receipt of each member whenever its status changes. Several goroutines call report.
func (a *Agent) FollowEvent(
	ctx context.Context, req api.EventReceiptsRequest, report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(max(req.Wait, 0), api.DefaultReceiptWait), api.MaxReceiptWait))
	defer cancel()
	defer context.AfterFunc(a.life, cancel)()

	start, snap := time.Now(), a.View().Load()
	e, err := a.cluster.UserEvent(ctx, req.Name, req.Payload, req.Coalesce)
	if err != nil {
		return api.EventReceiptsResponse{}, err
	}
	resp := api.EventReceiptsResponse{LTime: uint64(e.LTime), OK: true, Receipts: []api.EventReceipt{}}
	for _, m := range snap.Members {
		if m.Status == view.StatusAlive {
			resp.Receipts = append(resp.Receipts, api.EventReceipt{Node: m.Name, Handlers: []api.HandlerRun{}})
		}
	}
	id := receipt.IDOf(e)
	var asking sync.WaitGroup
	for i := range resp.Receipts {
		asking.Go(func() { a.awaitReceipt(ctx, start, id, &resp.Receipts[i], report) })
	}
	asking.Wait()
	resp.Took = api.Duration(time.Since(start))
	for _, r := range resp.Receipts {
		resp.OK = resp.OK && r.Acceptable()
	}
	return resp, nil
}

// repeat calls try until it returns true or ctx ends, with growing pauses.
func repeat(ctx context.Context, try func() (final bool)) {
	for pause := receiptPause; !try(); pause = min(2*pause, maxReceiptPause) {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// awaitReceipt asks one member until its receipt is final or ctx ends.
func (a *Agent) awaitReceipt(ctx context.Context, start time.Time, id receipt.ID, out *api.EventReceipt, report func(api.EventReceipt)) {
	out.Status = api.ReceiptSilent
	repeat(ctx, func() bool {
		before := out.Status
		final := a.askReceipt(ctx, id, out)
		if !final && out.Status != before {
			report(*out)
		}
		return final
	})
	out.Took = api.Duration(time.Since(start))
	report(*out)
}

// askReceipt fills in the receipt of one member. It reports whether the receipt is final.
func (a *Agent) askReceipt(ctx context.Context, id receipt.ID, out *api.EventReceipt) (final bool) {
	if m, ok := a.View().Load().Member(out.Node); !ok || m.Status != view.StatusAlive {
		out.Status = api.ReceiptGone
		return true
	}
	reply, err := a.cluster.Call(ctx, out.Node, peer.KindReceipt, id.Encode(), peer.Options{Tries: 1, Wait: receiptAnswer})
	switch {
	case errors.Is(err, peer.ErrStock), errors.Is(err, peer.ErrUnknownKind):
		out.Status = api.ReceiptUnknown
		return true
	case err != nil:
		return false
	}
	r, err := receipt.Decode(reply.Body)
	if err != nil {
		a.log.Warn("cannot read the receipt of a member", "member", out.Node, "err", err)
		out.Status = api.ReceiptSilent // clients of all releases count it as a failure
		return true
	}
	r.Node = out.Node
	*out = r
	return receipt.Final(r)
}
