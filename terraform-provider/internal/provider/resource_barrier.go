package provider

import (
	"context"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

const defaultBarrierTimeout = 5 * time.Minute

// barrierResource is the resource gossip_barrier. Resources that depend on it wait for members.
type barrierResource struct{ oneTimeResource }

func newBarrierResource() resource.Resource { return &barrierResource{oneTime("barrier")} }

type barrierModel struct {
	MinAlive  types.Int64  `tfsdk:"min_alive"`
	Tags      types.Map    `tfsdk:"tags"`
	StableFor types.String `tfsdk:"stable_for"`
	Triggers  types.Map    `tfsdk:"triggers"`
	Timeouts  types.Object `tfsdk:"timeouts"`
	MetAt     types.String `tfsdk:"met_at"`
	Names     types.List   `tfsdk:"names"`
}

func (r *barrierResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Waits during creation until enough members are alive. Resources " +
			"that depend on it are created afterwards, in the same apply. If the agent is " +
			"isolated, the barrier continues to wait. Reading and destroying do not contact the " +
			"agent.",
		Attributes: replaceOnChange(map[string]schema.Attribute{
			"min_alive": schema.Int64Attribute{
				Required: true,
				MarkdownDescription: "Minimum number of alive members that match `tags`, " +
					"including the agent itself.",
				Validators: []validator.Int64{int64validator.AtLeast(1)},
			},
			"tags":       optionalMap(descRequiredTags),
			"stable_for": optionalDuration(descStableFor, 0),
			"triggers":   optionalMap("Any values. If one changes, the barrier waits again."),
			"timeouts":   timeoutsAttribute(map[string]string{"create": "Maximum time to wait. Defaults to 5m."}),

			"met_at": computedString("Time at which the condition was met (RFC 3339, clock of the " +
				"machine that runs Terraform)."),
			"names": computedStrings("Names of the members that were alive at that time, sorted."),
		}, "min_alive", "tags", "triggers"),
	}
}

// Create waits until enough members with the tags are alive, and saves their names and the time.
func (r *barrierResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan barrierModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	filter := membership.Filter{Statuses: []string{membership.Alive}}
	filter.Tags, _ = mapElements(plan.Tags)
	ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, "create", defaultBarrierTimeout))
	defer cancel()
	wait := membership.Wait{Min: plan.MinAlive.ValueInt64(), StableFor: duration(plan.StableFor, 0)}
	_, selected, err := selectMembers(ctx, r.agent, &wait, membership.Guard{RefuseIsolated: true}, filter)
	if err != nil {
		addError(&resp.Diagnostics, "The barrier condition was not met", err)
		return
	}

	var diags diag.Diagnostics
	plan.Names, diags = types.ListValueFrom(ctx, types.StringType, memberNames(selected))
	resp.Diagnostics.Append(diags...)
	plan.MetAt = types.StringValue(time.Now().UTC().Format(time.RFC3339))
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
}
