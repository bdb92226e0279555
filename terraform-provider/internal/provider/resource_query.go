package provider

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

const maxRelayFactor = 255

// queryResource is the resource gossip_query.
type queryResource struct{ oneTimeResource }

func newQueryResource() resource.Resource { return &queryResource{oneTime("query")} }

type queryModel struct {
	queryArguments
	RelayFactor types.Int64  `tfsdk:"relay_factor"`
	Triggers    types.Map    `tfsdk:"triggers"`
	Timeouts    types.Object `tfsdk:"timeouts"`

	Responses       types.Map    `tfsdk:"responses"`
	ResponsesBase64 types.Map    `tfsdk:"responses_base64"`
	Responded       types.List   `tfsdk:"responded"`
	AskedAt         types.String `tfsdk:"asked_at"`
}

func (r *queryResource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	attributes := queryAttributes()
	attributes["relay_factor"] = schema.Int64Attribute{
		Optional: true,
		MarkdownDescription: "Number of other members that relay each response, for networks that lose " +
			"packets. Defaults to `0`.",
		Validators: []validator.Int64{int64validator.Between(0, maxRelayFactor)},
	}
	attributes["triggers"] = optionalMap("Any values. If one changes, the query is sent again.")
	attributes["timeouts"] = timeoutsAttribute(map[string]string{
		"create": "Timeout for the whole operation. Defaults to 30s, or to query_timeout plus 10s if that is longer.",
	})

	attributes["responses"] = computedMap(types.StringType, "Responses that are UTF-8 text, by node name.")
	attributes["responses_base64"] = computedMap(types.StringType, "All responses in standard base64, by node name.")
	attributes["responded"] = computedStrings("Names of the nodes that responded, sorted.")
	attributes["asked_at"] = computedString("Time at which the query ended (RFC 3339, clock of the machine " +
		"that runs Terraform).")
	resp.Schema = schema.Schema{
		MarkdownDescription: "Sends a query to the cluster when the resource is created, and " +
			"stores the responses. If the query or `triggers` change, the query is sent again. " +
			"Reading and destroying do not contact the agent. **The responses are stored in the " +
			"state**, so do not query secrets.",
		Attributes: replaceOnChange(attributes, "name", "payload", "filter_nodes", "filter_tags", "relay_factor", "triggers"),
	}
}

// Create sends the query, and saves the responses. If it fails when members may have got the query,
// it still saves the state. The resource is then tainted, and the next apply sends the query again.
func (r *queryResource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var plan queryModel
	resp.Diagnostics.Append(req.Plan.Get(ctx, &plan)...)
	if resp.Diagnostics.HasError() {
		return
	}

	query := plan.query()
	query.RelayFactor = uint8(plan.RelayFactor.ValueInt64()) //nolint:gosec // a validator limits it
	ctx, cancel := operation(ctx, objectDuration(plan.Timeouts, "create", plan.defaultTimeout()))
	defer cancel()
	if err := r.admit(ctx, session.RequireMembers); err != nil {
		addError(&resp.Diagnostics, fmt.Sprintf("The query %q failed", query.Name), err)
		return
	}

	result, err := r.sendQuery(ctx, query, nil)
	if err == nil {
		err = plan.checkResponses(result)
	}
	if err != nil {
		addError(&resp.Diagnostics, fmt.Sprintf("The query %q failed", query.Name), err)
		if len(result.queried) == 0 || !mayHaveActed(err) {
			return
		}
	} else {
		result.warnMissing(query.Name, &resp.Diagnostics)
	}

	plan.setResults(ctx, result.Responses, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &plan)...)
}

// setResults sets the computed attributes.
func (m *queryModel) setResults(ctx context.Context, responses map[string][]byte, diags *diag.Diagnostics) {
	text := map[string]string{}
	raw := map[string]string{}
	for node, payload := range responses {
		raw[node] = base64.StdEncoding.EncodeToString(payload)
		if utf8.Valid(payload) {
			text[node] = string(payload)
		}
	}

	var more diag.Diagnostics
	m.Responses, more = types.MapValueFrom(ctx, types.StringType, text)
	diags.Append(more...)
	m.ResponsesBase64, more = types.MapValueFrom(ctx, types.StringType, raw)
	diags.Append(more...)
	m.Responded, more = types.ListValueFrom(ctx, types.StringType, sortedUnique(slices.Collect(maps.Keys(responses))))
	diags.Append(more...)
	m.AskedAt = types.StringValue(time.Now().UTC().Format(time.RFC3339))
}

func (r *queryResource) ModifyPlan(_ context.Context, req resource.ModifyPlanRequest, _ *resource.ModifyPlanResponse) {
	r.seeCreation(req)
}
