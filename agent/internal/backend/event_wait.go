package backend

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file collects the result of each member for 'gossip event -wait'. It is tested in
// agent/internal/simulation/clusters/members/event_wait_test.go.

// answerReceipt returns the receipt of an event to another agent.
func (b *Backend) answerReceipt(_ string, body []byte, room int) ([]byte, error) {
	id, err := receipt.DecodeID(body)
	if err != nil {
		return nil, err
	}
	skipped := b.cfg.Cluster.SkipsEvents(id.LTime) // first, because the event can arrive in between
	r := b.cfg.Receipts.Find(id)
	if r.Status == api.ReceiptMissing {
		return receipt.EncodeMissing(receipt.Absence{Uptime: time.Since(b.started), Skipped: skipped})
	}
	// If the request left too little room, the other agent asks again with more.
	return receipt.Encode(r, max(room, peer.MaxPacket-len(b.cfg.Self)-64))
}

// followEvent sends a user event, and polls all live members for their receipts until these are
// final, or the wait ends. It calls sent with the result of sending, which is known long before the
// receipts. It calls report, from several goroutines, whenever the status of a receipt changes.
func (b *Backend) followEvent(
	request context.Context, req api.EventReceiptsRequest, sent func(error), report func(api.EventReceipt),
) (api.EventReceiptsResponse, error) {
	wait := req.Wait
	if wait <= 0 {
		wait = api.DefaultReceiptWait
	}
	ctx, cancel := context.WithTimeout(request, api.MaxEventWait)
	defer cancel()
	timeout := time.AfterFunc(wait, cancel)
	defer timeout.Stop()
	stop := context.AfterFunc(b.life, cancel) // also end when the agent stops
	defer stop()

	snap, err := b.connectedView(ctx)
	if err != nil {
		sent(err)
		return api.EventReceiptsResponse{}, err
	}

	// Sending uses the context without the timeout, so that a short wait cannot prevent it.
	start := time.Now()
	e, err := b.cfg.Cluster.UserEvent(request, req.Name, req.Payload, req.Coalesce)
	sent(err)
	if err != nil {
		return api.EventReceiptsResponse{}, err
	}

	// Each live member counts as silent until it answers.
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
	survey := peer.Survey{Again: backOff}
	timedOut := peer.AskAll(ctx, receipts, survey, func(ctx context.Context, _ int, r *api.EventReceipt) bool {
		before := r.Status
		final := b.askReceipt(ctx, id, start, r)
		if final {
			finish(r)
		} else if r.Status != before {
			report(*r)
		}
		if final && req.RenewWait {
			timeout.Reset(wait)
		}
		return final
	})
	for _, i := range timedOut {
		finish(receipts[i])
	}

	resp.Took = api.Duration(time.Since(start))
	resp.Stopped = len(timedOut) > 0 && b.life.Err() != nil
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
				"use another agent, or remove members that no longer exist with '%s'",
				c.Evidence, suggest.Command("gossip force-leave"))
		case c.Synced:
			return snap, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, errors.New("the event was not sent, because this agent has not reached its cluster yet; see '" +
				suggest.Command("gossip info") + "'")
		}
	}
}

// askReceipt asks one member for its receipt of the event that was sent at the given time. out has
// the member's previous receipt, and gets the new one. The result says whether it is final.
func (b *Backend) askReceipt(ctx context.Context, id receipt.ID, sent time.Time, out *api.EventReceipt) (final bool) {
	m, ok := b.cfg.View.Load().Member(out.Node)
	switch {
	case ok && m.Status == view.StatusFailed:
		out.Status = api.ReceiptDied
		return true
	case !ok || m.Status != view.StatusAlive:
		out.Status = api.ReceiptGone
		return true
	}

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
		out.Status = api.ReceiptSilent // clients of all versions count it as a failure
		return true
	}

	// Receipts do not survive a restart, so a missing one can mean that the member has restarted.
	absence := receipt.DecodeAbsence(reply.Body)
	if r.Status == api.ReceiptMissing {
		hadEvent := out.Status == api.ReceiptWaiting || len(out.Handlers) > 0
		switch {
		case hadEvent:
			out.Status = api.ReceiptDied
			return true
		case absence.RestartedWithin(time.Since(sent)):
			out.Status = api.ReceiptDied
			return absence.Skipped // if the event had not arrived before the restart, it still can
		}
	}

	r.Node = out.Node
	*out = r
	return receipt.Final(r) || absence.Skipped
}
