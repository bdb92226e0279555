package provider

import (
	"context"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/boolplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/listplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/mapplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// The provider block, data sources, resources and actions all use the attributes of package
// resource/schema, so that they can share them. Only resources use defaults and plan modifiers; the
// others ignore them.

// objectOptions accepts objects in which all values are null.
var objectOptions = basetypes.ObjectAsOptions{UnhandledNullAsEmpty: true}

// known reports whether a value is neither null nor unknown.
func known(v attr.Value) bool { return !v.IsNull() && !v.IsUnknown() }

// converted returns the attributes as the type that another schema package uses.
func converted[A any](attributes map[string]schema.Attribute) map[string]A {
	result := make(map[string]A, len(attributes))
	for name, attribute := range attributes {
		result[name] = attribute.(A) //nolint:forcetypeassert // all packages define the same interface
	}
	return result
}

func optionalString(description string, validators ...validator.String) schema.StringAttribute {
	return schema.StringAttribute{Optional: true, MarkdownDescription: description, Validators: validators}
}

func optionalBool(description string) schema.BoolAttribute {
	return schema.BoolAttribute{Optional: true, MarkdownDescription: description}
}

// optionalCount returns an optional number that must not be less than least.
func optionalCount(description string, least int64) schema.Int64Attribute {
	return schema.Int64Attribute{
		Optional:            true,
		MarkdownDescription: description,
		Validators:          []validator.Int64{int64validator.AtLeast(least)},
	}
}

// optionalDuration returns an optional duration that must not be less than least.
func optionalDuration(description string, least time.Duration) schema.StringAttribute {
	attribute := optionalString(description, validate.Duration(least))
	attribute.PlanModifiers = []planmodifier.String{sameDuration{}}
	return attribute
}

// optionalMap returns an optional map of strings.
func optionalMap(description string, validators ...validator.Map) schema.MapAttribute {
	return schema.MapAttribute{
		ElementType:         types.StringType,
		Optional:            true,
		MarkdownDescription: description,
		Validators:          validators,
	}
}

// optionalObject returns an optional object with these attributes.
func optionalObject(description string, attributes map[string]schema.Attribute) schema.SingleNestedAttribute {
	return schema.SingleNestedAttribute{Optional: true, MarkdownDescription: description, Attributes: attributes}
}

// replaceOnChange makes a change of the named attributes replace the resource, unless the change
// has no effect, such as from null to empty. It modifies the map, and returns it.
func replaceOnChange(attributes map[string]schema.Attribute, names ...string) map[string]schema.Attribute {
	replace := ignoreEmpty{replace: true}
	for _, name := range names {
		switch a := attributes[name].(type) {
		case schema.StringAttribute:
			a.PlanModifiers = []planmodifier.String{replace}
			attributes[name] = a
		case schema.Int64Attribute:
			a.PlanModifiers = []planmodifier.Int64{replace}
			attributes[name] = a
		case schema.MapAttribute:
			a.PlanModifiers = []planmodifier.Map{replace}
			attributes[name] = a
		case schema.SetAttribute:
			a.PlanModifiers = []planmodifier.Set{replace}
			attributes[name] = a
		default:
			panic("no plan modifier for the attribute " + name)
		}
	}
	return attributes
}

// Computed attributes of a resource keep the value of the state, unless ModifyPlan changes it.

func computedString(description string) schema.StringAttribute {
	return schema.StringAttribute{
		Computed:            true,
		MarkdownDescription: description,
		PlanModifiers:       []planmodifier.String{stringplanmodifier.UseStateForUnknown()},
	}
}

func computedInt64(description string) schema.Int64Attribute {
	return schema.Int64Attribute{
		Computed:            true,
		MarkdownDescription: description,
		PlanModifiers:       []planmodifier.Int64{int64planmodifier.UseStateForUnknown()},
	}
}

func computedBool(description string) schema.BoolAttribute {
	return schema.BoolAttribute{
		Computed:            true,
		MarkdownDescription: description,
		PlanModifiers:       []planmodifier.Bool{boolplanmodifier.UseStateForUnknown()},
	}
}

// computedStrings returns a computed list of strings.
func computedStrings(description string) schema.ListAttribute {
	return schema.ListAttribute{
		Computed:            true,
		ElementType:         types.StringType,
		MarkdownDescription: description,
		PlanModifiers:       []planmodifier.List{listplanmodifier.UseStateForUnknown()},
	}
}

func computedMap(element attr.Type, description string) schema.MapAttribute {
	return schema.MapAttribute{
		Computed:            true,
		ElementType:         element,
		MarkdownDescription: description,
		PlanModifiers:       []planmodifier.Map{mapplanmodifier.UseStateForUnknown()},
	}
}

// computedObjects returns a computed list of objects with these attributes.
func computedObjects(description string, attributes map[string]schema.Attribute) schema.ListNestedAttribute {
	return schema.ListNestedAttribute{
		Computed:            true,
		MarkdownDescription: description,
		NestedObject:        schema.NestedAttributeObject{Attributes: attributes},
	}
}

// objectType returns the type of an object with these attributes. Module tests can mock only maps
// without a nested schema.
func objectType(attributes map[string]schema.Attribute) attr.Type {
	return schema.NestedAttributeObject{Attributes: attributes}.Type()
}

// timeoutsAttribute returns the argument timeouts. descriptions has an entry for each operation:
// create, read, update, delete or invoke.
func timeoutsAttribute(descriptions map[string]string) schema.Attribute {
	attributes := map[string]schema.Attribute{}
	for operation, description := range descriptions {
		attributes[operation] = optionalDuration(description, 0)
	}
	return optionalObject("Timeouts of operations.", attributes)
}

// duration parses a duration that a validator has accepted. Without a value it returns the default.
func duration(v types.String, absent time.Duration) time.Duration {
	if !known(v) {
		return absent
	}
	d, err := time.ParseDuration(v.ValueString())
	if err != nil {
		return absent // an unknown value is validated again when it is known
	}
	return d
}

// objectDuration is like duration, for an attribute of an object.
func objectDuration(object types.Object, name string, absent time.Duration) time.Duration {
	text, ok := object.Attributes()[name].(types.String)
	if !ok {
		return absent
	}
	return duration(text, absent)
}

// sameDuration avoids a change if a duration is only written differently, such as 60s instead of
// 1m.
type sameDuration struct{}

func (sameDuration) Description(context.Context) string {
	return "ignores a different notation of the same duration"
}

func (m sameDuration) MarkdownDescription(ctx context.Context) string { return m.Description(ctx) }

func (sameDuration) PlanModifyString(_ context.Context, req planmodifier.StringRequest, resp *planmodifier.StringResponse) {
	if !known(req.StateValue) || !known(req.PlanValue) {
		return
	}
	old, err := time.ParseDuration(req.StateValue.ValueString())
	if err != nil {
		return
	}
	if now, err := time.ParseDuration(req.PlanValue.ValueString()); err == nil && now == old {
		resp.PlanValue = req.StateValue
	}
}
