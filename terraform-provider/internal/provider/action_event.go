package provider

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/action"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

type eventActionModel struct {
	eventArguments
	WaitTimeout types.String `tfsdk:"wait_timeout"`
	actionModel
}

// newEventAction returns the action gossip_event.
func newEventAction() action.Action {
	attributes := eventAttributes()
	attributes["payload"] = optionalString("Payload as text. Conflicts with `payload_base64`.",
		stringvalidator.ConflictsWith(path.MatchRoot("payload_base64")))
	attributes["coalesce"] = optionalBool(descCoalesce)
	attributes["wait_timeout"] = optionalString("How long to wait for receipts, as `wait.timeout` of the resource. "+
		"Without it, the action waits up to 5 minutes for the next result of a member. It fails if a live member does not handle the event, or if no "+
		"member has a handler. With `0s`, it neither waits nor requires a handler.", validate.Duration(0))

	return &agentAction[eventActionModel]{
		name: "event",
		description: "Fires a user event each time it is invoked. Requires Terraform 1.14 or newer; for older " +
			"versions, use the resource `gossip_event`.\n\nTrigger it with `before_create` and `before_update`: if the " +
			"event fails, Terraform does not make the change that triggered it, and the next apply repeats both. With " +
			"`after_create` and `after_update`, Terraform has already saved the change and does not repeat a failed event.",
		attributes: attributes,
		check: func(m *eventActionModel, sh *shared, diags *diag.Diagnostics) {
			sh.checkEvent(m.eventArguments, diags)
		},
		invoke: (*eventActionModel).invoke,
	}
}

// invoke fires the event, waits for the receipts, and prints each as progress.
func (m *eventActionModel) invoke(ctx context.Context, sh *shared, progress func(string), diags *diag.Diagnostics) {
	event, err := m.event()
	if err != nil {
		addError(diags, "The payload is not valid", err)
		return
	}

	var wait *receiptsModel // nil without wait_timeout
	if known(m.WaitTimeout) {
		wait = &receiptsModel{Timeout: m.WaitTimeout}
	}
	timeout := objectDuration(m.Timeouts, "invoke", defaultEventTimeout)
	if err := sh.admitWithin(ctx, timeout+wait.limit(), session.RequireMembers); err != nil {
		addError(diags, fmt.Sprintf("The event %q could not be fired", event.Name), err)
		return
	}

	node, receipts, err := sh.fire(ctx, timeout, firing{EventReceiptsRequest: event, diags: diags}, wait)
	warnDown(diags, event.Name, receipts)

	fired := err == nil || len(receipts.Receipts) > 0
	if fired {
		progress(fmt.Sprintf("fired %s at %s", event.Name, node))
	}
	for _, receipt := range receipts.Receipts {
		progress(receipt.Node + ": " + receipt.Status)
	}
	if err != nil {
		addFireError(diags, event.Name, "", err)
		return
	}
	warnUnhandled(diags, event.Name, receipts)
}
