package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"
)

// This file handles a write that has taken effect, but that no other member has confirmed. The apply
// fails, and the next one writes the entry again.

const uncopiedSummary = "No other member has confirmed the entry"

// uncopiedKey is present in the private state until a write is confirmed. A refresh keeps it.
const uncopiedKey = "uncopied"

func loadUncopied(ctx context.Context, private privateState, diags *diag.Diagnostics) bool {
	data, d := private.GetKey(ctx, uncopiedKey)
	diags.Append(d...)
	return len(data) > 0
}

func saveUncopied(ctx context.Context, private privateState, uncopied bool, diags *diag.Diagnostics) {
	var data []byte // removes the key
	if uncopied {
		data = []byte("true")
	}
	diags.Append(private.SetKey(ctx, uncopiedKey, data)...)
}
