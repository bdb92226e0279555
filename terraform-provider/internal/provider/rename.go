package provider

import (
	"fmt"
	"strings"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
)

// asset is something in the cluster that destroying a resource removes. Its name is "" while it is
// not known. The zero value is none.
type asset struct{ kind, name string }

// The kinds of assets that a rename must not create again. Each is the type of its resource.
const (
	invitationKind = "gossip_invitation"
	clusterKind    = "gossip_cluster"
	entryKind      = "gossip_entry"
	externalKind   = "gossip_external_service"
)

// report adds the diagnostic for an asset that a plan destroys, and may create again. certain means
// that the plan does create it, and that no other resource of the state keeps it.
func (a asset) report(certain bool, diags *diag.Diagnostics) {
	switch {
	case a.kind == invitationKind:
		a.refuse("The new one would have another key, so new hosts could not join the cluster.", diags)
	case a.kind == clusterKind:
		a.refuse("The new one would bootstrap the cluster again, perhaps on a host that is only isolated.", diags)
	case certain && (a.kind == entryKind || a.kind == externalKind):
		a.refuse("Terraform may destroy the old one first, and all members would see that deletion.", diags)
	default:
		a.warn(diags)
	}
}

func (a asset) refuse(harm string, diags *diag.Diagnostics) {
	// Terraform does not wrap indented lines.
	diags.AddError(fmt.Sprintf("This plan destroys the %s of %q and creates another", a.kind, a.name), harm+
		" If you have renamed the resource, add this block with its old and its new address:\n\n"+
		fmt.Sprintf("  moved {\n    from = %s.OLD\n    to   = %[1]s.NEW\n  }\n\n", a.kind)+
		"If the items of a list with `count` have shifted, use `for_each`, with such a block for each item. Otherwise "+
		"remove the old resource in an apply of its own. To destroy everything, run `terraform destroy -refresh=false`.")
}

func (a asset) warn(diags *diag.Diagnostics) {
	// Of several warnings with the same summary, Terraform shows only one.
	noun := strings.ReplaceAll(strings.TrimPrefix(a.kind, "gossip_"), "_", " ")
	summary := fmt.Sprintf("This plan may delete the %s %q", noun, a.name)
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
	case r.applying.Load():
		// The plan has reported all renames. An error now would leave one half done.
	case req.State.Raw.IsNull():
		r.renames.created(plan, diags)
	case state != plan:
		r.renames.destroyed(state, diags)
		r.renames.created(plan, diags)
	}
}

// renames finds the assets that one plan destroys and creates. Terraform plans resources in any order,
// and does not show them to each other, so the later one of the two reports it.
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
	isShared                     // two resources of the state have it
)

// add gives an asset one more role. The caller must hold mu.
func (r *renames) add(a asset, more role) {
	if r.roles == nil {
		r.roles = map[asset]role{}
	}
	r.roles[a] |= more
}

// shared registers an asset that two resources of the state have. That is what a failed replacement with
// create_before_destroy leaves. The next plan destroys both and creates a third, which is no rename.
func (r *renames) shared(a asset) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(a, isShared)
}

// destroyed registers an asset that the plan destroys, and reports it if the plan may also create
// it.
func (r *renames) destroyed(a asset, diags *diag.Diagnostics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(a, isDestroyed)

	unnamed := asset{kind: a.kind} // a new asset whose name is not known yet may be this one
	if r.roles[a]&isCreated != 0 || r.roles[unnamed]&isCreated != 0 {
		a.report(r.isRenamed(a), diags)
	}
}

// created registers an asset that the plan creates, and reports it if the plan may also destroy it.
func (r *renames) created(a asset, diags *diag.Diagnostics) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.add(a, isCreated)

	if a.name != "" {
		if r.roles[a]&isDestroyed != 0 {
			a.report(r.isRenamed(a), diags)
		}
		return
	}

	// The name is not known yet, so it may be any destroyed asset of this kind.
	for other, role := range r.roles {
		if other.kind == a.kind && role&isDestroyed != 0 {
			const certain = false
			other.report(certain, diags)
		}
	}
}

// isRenamed reports whether the plan certainly passes an asset from one resource to another. The caller
// must hold mu.
func (r *renames) isRenamed(a asset) bool { return r.roles[a] == isDestroyed|isCreated }
