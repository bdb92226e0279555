package provider

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// descChoice ends the descriptions of the resources that can run handlers on all members.
const descChoice = "\n\nSee [when to use an event, an entry or a deploy](../../../docs/reference/terraform/provider.md#event-entry-or-deploy)."

// resourceBase is embedded by all resources.
type resourceBase struct {
	*shared
	name string // without "gossip_"
}

func (r *resourceBase) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.shared = fromProvider(req.ProviderData, &resp.Diagnostics)
}

func (r *resourceBase) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_" + r.name
}

// nodeGone reports whether another node responds because the host was rebuilt with a new node name:
// the cluster reports the old node as left or failed. The resource then no longer exists.
func (r *resourceBase) nodeGone(ctx context.Context, err error) bool {
	var wrong *session.WrongNodeError
	if !errors.As(err, &wrong) {
		return false
	}
	lost, err := r.agent.Gone(ctx, wrong.Want)
	return err == nil && lost
}

// readFailed adds an error of Read, and reports whether there is one. If the address of the agent is
// not known yet, the state is kept without an error. If its host does not answer, the state is kept with
// a warning, because the apply may replace that host. If the host answers, the cause may last for ever,
// and each plan would report "No changes". An import has no state to keep.
func readFailed(diags *diag.Diagnostics, summary string, err error, importing bool) bool {
	switch {
	case err == nil, errors.Is(err, session.ErrUnknownAddress):
		// There is nothing to report.
	case importing, !session.Unreachable(err):
		addError(diags, summary, err)
	case session.HostSilent(err):
		diags.AddWarning(summary, explain(err)+"\n\nTerraform keeps the last known state, which may differ from the "+
			"cluster. A change of this resource waits for the agent. When the agent is back, plan again.")
	default:
		diags.AddError(summary, explain(err)+"\n\nTo plan with the last known state, as to replace this host, "+
			"add `-refresh=false`.")
	}
	return err != nil
}

// markIfStopped precedes readFailed for a resource whose destroy needs no agent, and reports whether it
// has handled err. A destroy begins with a refresh that the provider cannot tell from that of a plan, so
// a stopped agent must not fail it. Instead, the attribute verified becomes false, and the plan shows
// an update.
func markIfStopped(ctx context.Context, resp *resource.ReadResponse, verified, summary string, err error, importing bool) bool {
	if importing || !session.AgentStopped(err) {
		return false
	}
	resp.Diagnostics.AddWarning(summary, explain(err)+"\n\nThe cluster may differ from the state, so the plan shows `"+
		verified+"` as false. Its apply waits for the agent, and restores the configuration.")
	resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root(verified), false)...)
	return true
}

// operation returns the context of a change. Until the timeout, an unreachable agent is retried,
// since its host may still be booting.
func operation(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(session.RetryUntilDeadline(ctx), timeout)
}

// oneTimeResource is embedded by resources that act once, when they are created. Nothing remains on
// the agent that could be read, changed, deleted or imported.
type oneTimeResource struct{ resourceBase }

// oneTime returns a oneTimeResource with this name.
func oneTime(name string) oneTimeResource { return oneTimeResource{resourceBase{name: name}} }

// mayHaveActed reports whether members may have got a request that has failed with err. The resource
// is then saved as tainted. Otherwise create_before_destroy restores the earlier resource, and a
// return to its arguments plans no change.
func mayHaveActed(err error) bool {
	failure, ok := errors.AsType[*session.Error](err)
	if !ok {
		return true
	}
	return !failure.NotSent() && !failure.Refused()
}

// Read keeps the state.
func (*oneTimeResource) Read(context.Context, resource.ReadRequest, *resource.ReadResponse) {}

// Update saves changes that do not require a replacement.
func (*oneTimeResource) Update(_ context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	resp.State.Raw = req.Plan.Raw
}

// Delete removes only the state.
func (*oneTimeResource) Delete(context.Context, resource.DeleteRequest, *resource.DeleteResponse) {}

func (r *oneTimeResource) ImportState(_ context.Context, _ resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	resp.Diagnostics.AddError("A gossip_"+r.name+" cannot be imported", "It acts once, when it is "+
		"created, and agents do not store it. Add the resource and run apply. If it must not act "+
		"again, leave the resource out.")
}
