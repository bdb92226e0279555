package provider

import (
	"fmt"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
)

// asset is something in the cluster that destroying a resource removes. Its name is "" while it is
// not known. The zero value is none.
type asset struct{ kind, name string }

// The kinds of assets that a rename must never create again.
const (
	invitationKind = "gossip_invitation"
	clusterKind    = "gossip_cluster"
)

// report adds the diagnostic for an asset that one plan destroys and creates: an error for an
// invitation or a cluster, and otherwise a warning.
func (a asset) report(diags *diag.Diagnostics) {
	var harm string
	switch a.kind {
	case invitationKind:
		harm = "The new one would have another key, so new hosts could not join the cluster."
	case clusterKind:
		harm = "The new one would bootstrap the cluster again, perhaps on a host that is only isolated."
	}
	if harm != "" {
		diags.AddError(fmt.Sprintf("This plan destroys the %s of %q and creates another", a.kind, a.name), harm+
			" If you have renamed the resource, add a `moved` block. Otherwise remove the old one in an apply of its own.")
		return
	}

	// Of several warnings with the same summary, Terraform shows only one.
	summary := fmt.Sprintf("This plan may delete the %s %q", a.kind, a.name)
	if a == membershipAsset {
		summary = "This plan may make the agent leave its cluster"
	}
	diags.AddWarning(summary, "Its resource is destroyed or replaced. Even if a new resource takes its place, Terraform "+
		"may destroy the old one first, and all members see that at once. If you have renamed the resource, add a `moved` block.")
}

// planRename registers a resource of the configuration. Terraform plans a replacement twice, and
// shows only the warnings of the first time.
func (r *resourceBase) planRename(req resource.ModifyPlanRequest, state, plan asset, diags *diag.Diagnostics) {
	switch {
	case r.shared == nil:
		// Terraform only validates.
	case req.State.Raw.IsNull():
		r.renames.created(plan, diags)
	case state != plan:
		r.renames.destroyed(state, diags)
		r.renames.created(plan, diags)
	}
}

// renames finds the assets that one plan destroys and creates. Terraform plans resources in any order,
// and does not show them to each other, so the later one of the two adds the warning.
//
// The provider cannot prevent the deletion. While it destroys a resource, it does not know whether a
// creation follows. At the end of the apply, it could no longer report a failed deletion.
type renames struct {
	mu    sync.Mutex
	roles map[asset]role
}

// role is a set of flags for what the resources of a plan do with an asset.
type role int

const (
	isDestroyed role = 1 << iota // a resource of the state has it, and is destroyed
	isCreated                    // a new resource has it
)

// add gives an asset one more role. The caller must hold mu.
func (r *renames) add(a asset, more role) {
	if r.roles == nil {
		r.roles = map[asset]role{}
	}
	r.roles[a] |= more
}

// destroyed registers an asset that the plan destroys, and reports it if the plan may also create
// it.
func (r *renames) destroyed(a asset, diags *diag.Diagnostics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(a, isDestroyed)

	unnamed := asset{kind: a.kind} // a new asset whose name is not known yet may be this one
	if r.roles[a]&isCreated != 0 || r.roles[unnamed]&isCreated != 0 {
		a.report(diags)
	}
}

// created registers an asset that the plan creates, and reports it if the plan may also destroy it.
func (r *renames) created(a asset, diags *diag.Diagnostics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(a, isCreated)

	if a.name != "" {
		if r.roles[a]&isDestroyed != 0 {
			a.report(diags)
		}
		return
	}

	// The name is not known yet, so it may be any destroyed asset of this kind.
	for other, role := range r.roles {
		if other.kind == a.kind && role&isDestroyed != 0 {
			other.report(diags)
		}
	}
}

// applied forgets an asset that has been created. With create_before_destroy, Terraform then plans
// to destroy the replaced resource, which is no rename.
func (r *renames) applied(a asset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.roles, a)
}
