package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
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

// attributeDiff is the difference that Terraform has found in one attribute.
type attributeDiff[T attr.Value] struct {
	state, planned T
	update         bool // the resource is neither created nor destroyed
	equivalent     bool // state and planned have the same effect
}

// suppress returns the value to plan, and whether the change replaces the resource.
func (d attributeDiff[T]) suppress(m ignoreEmpty) (value T, replace bool) {
	switch {
	case !d.update:
		return d.planned, false
	case !d.equivalent:
		return d.planned, m.replace
	case known(d.state) && known(d.planned):
		return d.state, false
	default:
		return d.planned, false
	}
}

func isUpdate(state tfsdk.State, plan tfsdk.Plan) bool {
	return !state.Raw.IsNull() && !plan.Raw.IsNull()
}

func (m ignoreEmpty) PlanModifyMap(
	_ context.Context, req planmodifier.MapRequest, resp *planmodifier.MapResponse,
) {
	d := attributeDiff[types.Map]{
		state:      req.StateValue,
		planned:    req.PlanValue,
		update:     isUpdate(req.State, req.Plan),
		equivalent: sameMap(req.StateValue, req.PlanValue),
	}
	resp.PlanValue, resp.RequiresReplace = d.suppress(m)
}

func (m ignoreEmpty) PlanModifySet(
	_ context.Context, req planmodifier.SetRequest, resp *planmodifier.SetResponse,
) {
	d := attributeDiff[types.Set]{
		state:      req.StateValue,
		planned:    req.PlanValue,
		update:     isUpdate(req.State, req.Plan),
		equivalent: sameSet(req.StateValue, req.PlanValue),
	}
	resp.PlanValue, resp.RequiresReplace = d.suppress(m)
}

func (m ignoreEmpty) PlanModifyString(
	_ context.Context, req planmodifier.StringRequest, resp *planmodifier.StringResponse,
) {
	equal := req.StateValue.ValueString() == req.PlanValue.ValueString()
	d := attributeDiff[types.String]{
		state:      req.StateValue,
		planned:    req.PlanValue,
		update:     isUpdate(req.State, req.Plan),
		equivalent: equal && !req.PlanValue.IsUnknown(),
	}
	resp.PlanValue, resp.RequiresReplace = d.suppress(m)
}

func (m ignoreEmpty) PlanModifyInt64(
	_ context.Context, req planmodifier.Int64Request, resp *planmodifier.Int64Response,
) {
	equal := req.StateValue.ValueInt64() == req.PlanValue.ValueInt64()
	d := attributeDiff[types.Int64]{
		state:      req.StateValue,
		planned:    req.PlanValue,
		update:     isUpdate(req.State, req.Plan),
		equivalent: equal && !req.PlanValue.IsUnknown(),
	}
	resp.PlanValue, resp.RequiresReplace = d.suppress(m)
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
