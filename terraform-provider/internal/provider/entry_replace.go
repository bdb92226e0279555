package provider

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// This file lets a replacement with the same key overwrite the entry. Terraform replaces a resource
// whose creation has failed on one member, and a deletion would reach all healthy members.

// successorKey is where the private state of a planned creation has the key of its entry. Terraform
// gives that private state to the Delete that precedes the creation. Create does not inherit it.
const successorKey = "successor"

func saveSuccessor(ctx context.Context, private privateState, key string, diags *diag.Diagnostics) {
	data, _ := json.Marshal(key) // strings always encode
	diags.Append(private.SetKey(ctx, successorKey, data)...)
}

// hasSuccessor reports whether a Delete is the first half of a replacement that keeps the key.
func hasSuccessor(ctx context.Context, private privateState, key string, diags *diag.Diagnostics) bool {
	data, d := private.GetKey(ctx, successorKey)
	diags.Append(d...)
	var successor string
	return json.Unmarshal(data, &successor) == nil && successor == key
}

// keepReplaced saves a state after the second half of such a replacement has failed. Without one, the
// next apply would find the earlier value in its way, and a destroy would leave it.
func (r *entryResource) keepReplaced(ctx context.Context, planned tfsdk.Plan, saved *tfsdk.State, diags *diag.Diagnostics) {
	var kept entryModel
	diags.Append(planned.Get(ctx, &kept)...)
	version, skipped := r.agent.SkippedDeletion(kept.Key.ValueString())
	if !skipped {
		return
	}
	kept.Version = types.Int64Value(int64(version)) //nolint:gosec // below 2^53
	kept.Complete = types.BoolValue(false)
	diags.Append(saved.Set(ctx, &kept)...)
}
