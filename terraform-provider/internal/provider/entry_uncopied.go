package provider

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/agent/api"
)

// This file handles a write that has taken effect, but that no other member has confirmed. The apply
// fails, and the next one writes the entry again.

const uncopiedSummary = "No other member has confirmed the entry"

// noteUncopied sets c.uncopied, or fails a creation at once. A failed creation should leave no state:
// Terraform would mark it as tainted, and the next apply would first delete the entry on all hosts.
// Without a state, the next creation must not find the entry in its way.
func (c *entryChange) noteUncopied(ctx context.Context, written api.KVWriteResponse) {
	entry := written.Entries[0]
	creation := c.state.Version.IsNull()
	newKey := entry.Created == entry.Version && len(written.Unchanged) == 0

	switch {
	case creation && c.plan.Overwrite.ValueBool():
		c.diags.AddError(uncopiedSummary, sentence(printable(written.Err().Error()))+"\n\nApply again when the agent "+
			"reaches other members.")
	case creation && newKey && c.agent.UndoCreation(ctx, entry) == nil:
		c.diags.AddError(uncopiedSummary, "The entry was saved only here, on the host of the agent: "+
			printable(written.Uncopied)+".\n\nIt was deleted again. Apply again when the agent reaches other members.")
	default:
		c.uncopied = written.Err()
	}
}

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
