package provider

import (
	"context"
	"fmt"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework/action"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

type rejoinModel struct {
	Peers types.Set `tfsdk:"peers"`
	actionModel
}

func newRejoinAction() action.Action {
	return &agentAction[rejoinModel]{
		name: "rejoin",
		description: "Joins the agent to peers each time it is invoked, like `gossip join`. Succeeds " +
			"if at least one peer is reached, and warns of the others. Requires Terraform 1.14 or newer.",
		attributes: map[string]schema.Attribute{
			"peers": schema.SetAttribute{
				ElementType: types.StringType,
				Required:    true,
				MarkdownDescription: "Gossip addresses of the peers: `host:port`, or `host` for the " +
					"default port of the agent.",
				Validators: []validator.Set{validate.NotEmpty(), setvalidator.ValueStringsAre(validate.Peer())},
			},
		},
		invoke: (*rejoinModel).invoke,
	}
}

// invoke joins the agent to the peers. It fails if none of them is reached.
func (m *rejoinModel) invoke(ctx context.Context, sh *shared, progress func(string), diags *diag.Diagnostics) {
	peers := elements(m.Peers)
	slices.Sort(peers)
	ctx, cancel := operation(ctx, objectDuration(m.Timeouts, "invoke", defaultJoinTimeout))
	defer cancel()

	const (
		anyNode      = ""
		replayEvents = false
	)
	results, err := sh.agent.Join(ctx, anyNode, peers, replayEvents)
	warnStores(results, diags)
	if err != nil {
		addJoinError(diags, err, results)
		return
	}

	if reached(results) == 0 {
		diags.AddError("No peer could be reached", "Result for each peer:\n"+peerLines(results))
		return
	}
	warnUnreached(results, "Invoke the action again when they are up.", diags)
	progress(fmt.Sprintf("reached %d of %d peers", reached(results), len(results)))
}
