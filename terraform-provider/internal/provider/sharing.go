package provider

import (
	"context"
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// sharingKey is where the private state has a session.Sharing, from a refresh to the next change.
const sharingKey = "sharing"

func loadSharing(ctx context.Context, private privateState, diags *diag.Diagnostics) (sharing session.Sharing) {
	data, d := private.GetKey(ctx, sharingKey)
	diags.Append(d...)
	if json.Unmarshal(data, &sharing) != nil {
		return session.Alone
	}
	return sharing
}

func saveSharing(ctx context.Context, private privateState, sharing session.Sharing, diags *diag.Diagnostics) {
	var data []byte // removes the key
	if sharing != session.Alone {
		data = []byte(`"` + sharing + `"`)
	}
	diags.Append(private.SetKey(ctx, sharingKey, data)...)
}

// sharer is the model of a resource whose object another resource can have, too.
type sharer interface {
	// object returns nil if destroying the resource removes nothing.
	object(*session.Agent) *session.Object
	// asset returns the zero value if destroying the resource removes nothing.
	asset() asset
}

// recordSharing is for a refresh that has found the object. An apply that ends during a rename or a
// replacement leaves two resources with it.
func (r *resourceBase) recordSharing(ctx context.Context, resp *resource.ReadResponse, state sharer) {
	sharing := state.object(r.agent).Read(ctx)
	if sharing != session.Alone {
		r.renames.shared(state.asset())
	}
	saveSharing(ctx, resp.Private, sharing, &resp.Diagnostics)
}

// planDestroy reports whether a plan destroys the resource. If so, it reads the state, and lets
// Delete keep an object that another resource holds, or else reports a rename.
func (r *resourceBase) planDestroy(
	ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, state sharer,
) bool {
	if !req.Plan.Raw.IsNull() {
		return false
	}
	if r.shared == nil || req.State.Raw.IsNull() {
		return true
	}
	resp.Diagnostics.Append(req.State.Get(ctx, state)...)
	r.planRemoval(ctx, resp, state)
	return true
}

// planRemoval is planDestroy for a state that was read already. Reading it again would reset the
// fields that are no attributes.
func (r *resourceBase) planRemoval(ctx context.Context, resp *resource.ModifyPlanResponse, state sharer) {
	if r.shared == nil || resp.Diagnostics.HasError() {
		return
	}

	object := state.object(r.agent)
	heldByOther := object != nil && object.PlanDestroy(ctx)
	if heldByOther {
		saveSharing(ctx, resp.Private, session.Keep, &resp.Diagnostics)
	} else if !r.applying.Load() {
		r.renames.destroyed(state.asset(), &resp.Diagnostics)
	}
}
