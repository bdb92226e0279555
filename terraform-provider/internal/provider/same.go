package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// ignoreEmpty is a plan modifier that ignores differences without effect: an omitted argument
// equals an empty one, and a null element equals an omitted one. It then plans the value of the
// state.
type ignoreEmpty struct {
	replace bool // a different value replaces the resource
}

func (ignoreEmpty) Description(context.Context) string {
	return "ignores null elements and empty values"
}

func (m ignoreEmpty) MarkdownDescription(ctx context.Context) string { return m.Description(ctx) }

// plan returns the planned value, and whether to replace the resource. exists is false if the
// resource is created or destroyed. same means that state and planned have the same effect.
func plan[T attr.Value](m ignoreEmpty, exists bool, state, planned T, same bool) (T, bool) {
	switch {
	case !exists:
		return planned, false
	case !same:
		return planned, m.replace
	case known(state) && known(planned):
		return state, false
	default:
		return planned, false
	}
}

func (m ignoreEmpty) PlanModifyMap(_ context.Context, req planmodifier.MapRequest, resp *planmodifier.MapResponse) {
	exists := !req.State.Raw.IsNull() && !req.Plan.Raw.IsNull()
	resp.PlanValue, resp.RequiresReplace = plan(m, exists, req.StateValue, req.PlanValue, sameMap(req.StateValue, req.PlanValue))
}

func (m ignoreEmpty) PlanModifySet(_ context.Context, req planmodifier.SetRequest, resp *planmodifier.SetResponse) {
	exists := !req.State.Raw.IsNull() && !req.Plan.Raw.IsNull()
	resp.PlanValue, resp.RequiresReplace = plan(m, exists, req.StateValue, req.PlanValue, sameSet(req.StateValue, req.PlanValue))
}

func (m ignoreEmpty) PlanModifyString(_ context.Context, req planmodifier.StringRequest, resp *planmodifier.StringResponse) {
	exists := !req.State.Raw.IsNull() && !req.Plan.Raw.IsNull()
	same := !req.PlanValue.IsUnknown() && req.StateValue.ValueString() == req.PlanValue.ValueString()
	resp.PlanValue, resp.RequiresReplace = plan(m, exists, req.StateValue, req.PlanValue, same)
}

func (m ignoreEmpty) PlanModifyInt64(_ context.Context, req planmodifier.Int64Request, resp *planmodifier.Int64Response) {
	exists := !req.State.Raw.IsNull() && !req.Plan.Raw.IsNull()
	same := !req.PlanValue.IsUnknown() && req.StateValue.ValueInt64() == req.PlanValue.ValueInt64()
	resp.PlanValue, resp.RequiresReplace = plan(m, exists, req.StateValue, req.PlanValue, same)
}

// sameMap reports whether two maps have the same elements. Unknown elements are different.
func sameMap(a, b types.Map) bool {
	left, leftKnown := mapElements(a)
	right, rightKnown := mapElements(b)
	return leftKnown && rightKnown && maps.Equal(left, right)
}

// sameSet is like sameMap, for sets.
func sameSet(a, b types.Set) bool {
	hasUnknown := func(s types.Set) bool {
		return s.IsUnknown() || slices.ContainsFunc(s.Elements(), attr.Value.IsUnknown)
	}
	if hasUnknown(a) || hasUnknown(b) {
		return false
	}
	return slices.Equal(sortedUnique(elements(a)), sortedUnique(elements(b)))
}
