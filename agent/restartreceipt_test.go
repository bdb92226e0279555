package agent

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// The event waits in the coalescer when the agent restarts, and is not delivered again.
func TestReceiptOfRestartedMember(t *testing.T) {
	withFleet(t, func(t *testing.T, f fleet) {
		f.boot("", 0, 0, 1)
		done := make(chan api.EventReceiptsResponse)
		go func() {
			resp, _ := f.nth(0).EventReceipts(t.Context(), api.EventReceiptsRequest{Name: "deploy", Coalesce: true})
			done <- resp
		}()
		time.Sleep(300 * time.Millisecond)
		f.Stop(nthName(1))
		f.up(place{}.with(0), 1)
		if resp := <-done; resp.OK || len(resp.Receipts) != 2 || resp.Receipts[1].Status != api.ReceiptDied {
			t.Errorf("got %+v", resp)
		}
	})
}
