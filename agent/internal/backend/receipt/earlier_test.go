package receipt_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/receipt"
)

func TestReceiptsOfFirstRelease(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]string{
		`{"p":""}`:           api.ReceiptMissing,
		`{"p":"waiting"}`:    api.ReceiptWaiting,
		`{"p":"lost"}`:       api.ReceiptLost,
		`{"p":"superseded"}`: api.ReceiptSuperseded,
		`{"p":"handed"}`:     api.ReceiptNoHandler,
		`{"p":"handed","r":[{"c":"a","s":"ok","d":5}],"m":2}`:        api.ReceiptOK,
		`{"p":"handed","r":[{"c":"a","s":"queued"}]}`:                api.ReceiptRunning,
		`{"p":"handed","r":[{"c":"a","s":"failed","x":3,"e":"no"}]}`: api.ReceiptFailed,
	} {
		r, err := receipt.Decode([]byte(body))
		if err != nil || r.Status != want || r.Handlers == nil {
			t.Errorf("%s: got %+v, %v, want %s", body, r, err, want)
		}
		b, err := receipt.Encode(r, 1000)
		if err != nil || !strings.HasSuffix(string(b), body[1:]) || !strings.Contains(string(b), `"status":"`+want) {
			t.Errorf("%s is sent as %s, %v", body, b, err)
		}
	}
}

func TestUnreadableReceipts(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		``, `null`, `{}`, `{"status":"postponed"}`, `{"status":"unknown"}`, `{"p":"ok"}`,
		`{"p":"handed","m":1}`, `{"p":"handed","r":[{"s":"postponed"}]}`,
	} {
		if r, err := receipt.Decode([]byte(body)); err == nil {
			t.Errorf("%s was read as %+v", body, r)
		}
	}
}

func TestShortenedReceiptKeepsFailure(t *testing.T) {
	t.Parallel()
	for n := range 200 {
		text := strings.Repeat("&", n) // six bytes each in JSON
		b, err := receipt.Encode(api.EventReceipt{Status: api.ReceiptFailed, Handlers: []api.HandlerRun{
			{Command: text, State: api.HandlerOK},
			{Command: text, State: api.HandlerFailed, Error: text, Output: text},
		}}, 1000)
		if err != nil || len(b) > 1000 || !json.Valid(b) || !strings.Contains(string(b), `"s":"failed"`) {
			t.Fatalf("texts of %d bytes: %s, %v", n, b, err)
		}
	}
}
