package provider

import (
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/agent/api"
)

func TestCheckReceipts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		ok       bool
		statuses []string
		accepted int64
		want     string // in the error
	}{
		{true, []string{"ok", "no-handler", "superseded", "gone", "unknown"}, 0, ""},
		{false, []string{"ok", "failed"}, 1, ""},
		{false, []string{"ok", "failed"}, 0, "the handler failed"},
		{false, []string{"no-handler", "died"}, 0, "failed before it reported"},
		{false, []string{"ok", ""}, 0, "cannot be read"},
		{true, []string{"postponed"}, 0, `"postponed"`},
		{true, nil, 1, "no receipts"},
		{false, []string{"ok"}, 1, "names no member"},
	} {
		response := api.EventReceiptsResponse{OK: tc.ok}
		for _, status := range tc.statuses {
			response.Receipts = append(response.Receipts, api.EventReceipt{Node: "n", Status: status})
		}
		err := checkReceipts(response, tc.accepted)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}

func TestFireWarnings(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		status string
		down   []string
		want   string
	}{
		{api.ReceiptOK, nil, ""},
		{api.ReceiptUnknown, nil, ""},
		{api.ReceiptNoHandler, nil, "No live member has a handler"},
		{api.ReceiptOK, []string{"web-1", "web-2"}, "web-1, web-2"},
	} {
		var diags diag.Diagnostics
		addFireWarnings(&diags, "deploy", api.EventReceiptsResponse{Receipts: []api.EventReceipt{{Status: tc.status}}, Down: tc.down})
		if diags.HasError() || (len(diags) == 0) != (tc.want == "") || len(diags) > 0 && !strings.Contains(diags[0].Detail(), tc.want) {
			t.Errorf("%+v: got %v", tc, diags)
		}
	}
}
