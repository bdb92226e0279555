package receipt_test

import (
	"bytes"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
)

func FuzzDecode(f *testing.F) {
	valid, err := receipt.Encode(api.EventReceipt{
		Status: api.ReceiptFailed, Handlers: []api.HandlerRun{{Command: "deploy", State: api.HandlerFailed, Exit: 3}},
	}, 1000)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(valid)
	f.Add(receipt.ID{LTime: 7}.Encode())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if id, err := receipt.DecodeID(raw); err == nil && !bytes.HasPrefix(raw, id.Encode()) {
			t.Errorf("%x was read as %+v", raw, id)
		}
		if r, err := receipt.Decode(raw); err == nil && r.Status == "" {
			t.Errorf("a receipt without a status: %+v", r)
		}
	})
}
