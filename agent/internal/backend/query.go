package backend

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// reasonsWait is how long members may take to report why they have not responded to a query.
const reasonsWait = 2 * time.Second

// query sends a query, and returns its answers. In Serf's protocol, a member that has nothing to
// say stays silent. So if the client wants reasons, the agent asks each silent member after the
// timeout for its receipt: the record of what its handlers have done with the query.
func (b *Backend) query(ctx context.Context, req api.QueryRequest) (<-chan api.QueryRecord, error) {
	snap := b.cfg.View.Load()
	sent, answers, err := b.cfg.Cluster.Query(ctx, req)
	wantsReasons := req.Reasons && req.Name != wire.Ping
	if err != nil || !wantsReasons {
		return answers, err
	}

	// Forward the answers, and insert the reasons before the final record.
	records := make(chan api.QueryRecord)
	go func() {
		defer close(records)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		stop := context.AfterFunc(b.life, cancel) // also end when the agent stops
		defer stop()

		responded := map[string]bool{}
		for r := range answers {
			next := []api.QueryRecord{r}
			switch r.Type {
			case api.QueryRecordResponse:
				responded[r.From] = true
			case api.QueryRecordDone:
				silent := silentMembers(snap, req, responded)
				reasons := b.askReasons(ctx, receipt.QueryID(sent), silent)
				next = slices.Concat(reasons, next)
			}

			for _, r := range next {
				select {
				case records <- r:
				case <-ctx.Done():
					return
				}
			}
		}
	}()
	return records, nil
}

// silentMembers returns the live members that a query selects, but that have not responded.
func silentMembers(snap *view.Snapshot, req api.QueryRequest, responded map[string]bool) (silent []*view.Member) {
	for _, m := range snap.Members {
		if m.Status == view.StatusAlive && !responded[m.Name] && req.Selects(m.Name, m.Tags) {
			silent = append(silent, m)
		}
	}
	return silent
}

// askReasons returns a record for each member with the reason why it has not responded.
func (b *Backend) askReasons(ctx context.Context, id receipt.ID, members []*view.Member) []api.QueryRecord {
	records := make([]api.QueryRecord, len(members))
	peer.AskAll(ctx, members, peer.Survey{Timeout: reasonsWait}, func(ctx context.Context, i int, m *view.Member) bool {
		var r api.EventReceipt
		reply, err := b.cfg.Cluster.Call(ctx, m.Name, peer.KindQueryReceipt, id.Encode(), peer.Options{Tries: 2})
		if err == nil {
			r, err = receipt.Decode(reply.Body)
		}
		records[i] = api.QueryRecord{
			Type:    api.QueryRecordSilent,
			From:    m.Name,
			Payload: []byte(silenceReason(r, err)),
			Outcome: silenceOutcome(r, err),
		}
		return true
	})
	return records
}

// silenceOutcome is silenceReason for programs.
func silenceOutcome(r api.EventReceipt, err error) api.QueryOutcome {
	succeeded := func(h api.HandlerRun) bool { return h.State == api.HandlerOK }
	switch {
	case peer.Unsupported(err):
		return api.QueryUnreported
	case slices.ContainsFunc(r.Handlers, succeeded):
		return api.QuerySucceeded
	case r.Status == api.ReceiptFailed:
		return api.QueryFailed
	}
	return ""
}

// silenceReason returns why a member has not responded to a query. r is the member's receipt of
// the query, and err is the error of asking for that receipt.
func silenceReason(r api.EventReceipt, err error) string {
	switch {
	case peer.Unsupported(err):
		return "Serf reports no reason; see the log of the member"
	case err != nil:
		return "the member does not answer"
	case r.Status == api.ReceiptMissing:
		return "the query has not reached its handlers"
	case r.Status == api.ReceiptNoHandler:
		return "no handler for this query"
	}

	// The query has reached handlers, so explain each of them.
	var reasons []string
	for _, h := range r.Handlers {
		var what string
		switch {
		case h.State == api.HandlerQueued:
			what = "still waits for other handlers; raise the timeout, or make it parallel"
		case h.State == api.HandlerRunning:
			what = "is still running; raise the timeout"
		case h.State == api.HandlerDropped:
			what = "did not run: too many events, or a reload removed it"
		case h.State == api.HandlerFailed:
			what = strings.TrimSuffix("failed: "+cmp.Or(h.Error, "unknown error")+": "+h.Output, ": ")
		case h.Output != "":
			what = "responded, but the response was lost or late"
		default:
			what = "succeeded and printed nothing"
		}
		reasons = append(reasons, fmt.Sprintf("handler '%s' %s", h.Command, what))
	}
	if r.More > 0 {
		reasons = append(reasons, fmt.Sprintf("and %d more", r.More))
	}
	return strings.Join(reasons, "; ")
}
