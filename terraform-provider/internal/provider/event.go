package provider

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/eventsize"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/session"
	"github.com/gossip/gossip/terraform-provider/internal/validate"
)

// This file has what the resource and the action gossip_event share.

const (
	defaultEventTimeout = 30 * time.Second
	defaultReceiptWait  = 30 * time.Second
	// handlerWait is how long an event without the argument wait waits for the next result of a member.
	// Members may take turns, so a limit for all of them would fail each large enough fleet.
	handlerWait = 5 * time.Minute
	// briefWait is how long to look for failed handlers if they cause only a warning.
	briefWait = 5 * time.Second
)

const descCoalesce = "Whether a member skips this event if it has already handled a newer one of this name. " +
	"If true, repeats with the same payload also merge. Use it if an older event must never follow a newer " +
	"one. Defaults to `false`."

// eventAttributes returns the attributes that the resource and the action define in the same way.
func eventAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"name": schema.StringAttribute{
			Required:            true,
			MarkdownDescription: "Name of the event. Handlers subscribe to it as `user:NAME`.",
			Validators:          []validator.String{validate.EventName()},
		},
		"payload_base64": optionalString("Payload in standard base64, for binary data.", validate.Base64()),
	}
}

// eventArguments are the arguments of an event, without payload_wo.
type eventArguments struct {
	Name          types.String `tfsdk:"name"`
	Payload       types.String `tfsdk:"payload"`
	PayloadBase64 types.String `tfsdk:"payload_base64"`
	Coalesce      types.Bool   `tfsdk:"coalesce"`
}

// event returns the event to fire.
func (a eventArguments) event() (api.EventReceiptsRequest, error) {
	event := api.EventReceiptsRequest{
		Name:     a.Name.ValueString(),
		Payload:  []byte(a.Payload.ValueString()),
		Coalesce: a.Coalesce.ValueBool(),
	}
	if known(a.PayloadBase64) {
		payload, err := base64.StdEncoding.DecodeString(a.PayloadBase64.ValueString())
		if err != nil {
			return event, fmt.Errorf("payload_base64 is not standard base64: %w", err)
		}
		event.Payload = payload
	}
	return event, nil
}

// checkEvent reports, while planning, an event that agents would reject because of its size.
// Without all values, it reports nothing.
func (sh *shared) checkEvent(a eventArguments, diags *diag.Diagnostics) {
	if sh == nil || a.Name.IsUnknown() || a.Payload.IsUnknown() || a.PayloadBase64.IsUnknown() {
		return
	}
	event, err := a.event()
	if err != nil {
		addError(diags, "The payload is not valid", err)
		return
	}
	if size := int64(eventsize.Encoded(len(event.Name), len(event.Payload))); size > sh.eventSizeLimit {
		diags.AddError("The event is too large", fmt.Sprintf("With its encoding, the event has %d bytes, but agents accept "+
			"at most %d. Send a reference to the data instead. If the agents have a higher user_event_size_limit, "+
			"set `event_size_limit` in the provider block to the same value.", size, sh.eventSizeLimit))
	}
}

// receiptsModel is the argument wait of the resource.
type receiptsModel struct {
	Timeout        types.String `tfsdk:"timeout"`
	AcceptFailures types.Int64  `tfsdk:"accept_failures"`
}

// limit returns how long the event waits for receipts, or 0 if m is nil.
func (m *receiptsModel) limit() time.Duration {
	if m == nil {
		return 0
	}
	return min(duration(m.Timeout, defaultReceiptWait), api.MaxEventWait)
}

// skipped reports whether the argument turns the wait off. m may be nil.
func (m *receiptsModel) skipped() bool { return m != nil && m.limit() == 0 }

// firing is an event, and where to report warnings.
type firing struct {
	api.EventReceiptsRequest
	diags *diag.Diagnostics
}

// fire fires an event, and returns the node name of the agent that sent it and the receipts. wait is
// nil without that argument. The error is a [*receiptsError] if too many members did not handle the
// event, and errNoHandler if none has a handler.
func (sh *shared) fire(ctx context.Context, timeout time.Duration, event firing, wait *receiptsModel) (
	node string, receipts api.EventReceiptsResponse, err error,
) {
	switch {
	case wait == nil:
		event.Wait = handlerWait
		event.RenewWait = true
		node, receipts, err = sh.fireAnyway(ctx, timeout, event)
		if err != nil || len(receipts.Receipts) == 0 {
			return node, receipts, err
		}
		if err = checkByDefault(receipts, event.Wait); err == nil {
			warnNoHandler(event.diags, event.Name, receipts)
		}
		return node, receipts, err
	case wait.skipped():
		return sh.fireAnyway(ctx, timeout, event)
	}

	event.Wait = wait.limit()
	if node, receipts, err = event.send(ctx, timeout, sh.agent.Fire); err != nil {
		return node, receipts, err
	}
	return node, receipts, checkReceipts(receipts, wait.AcceptFailures.ValueInt64())
}

// fireFunc is [session.Agent.Fire] or [session.Agent.FireAnyway].
type fireFunc func(context.Context, api.EventReceiptsRequest) (node string, _ api.EventReceiptsResponse, _ error)

// send calls fire within the timeout, to which the wait is added.
func (f firing) send(
	ctx context.Context, timeout time.Duration, fire fireFunc,
) (string, api.EventReceiptsResponse, error) {
	if f.RenewWait { // only the session knows how long the members can take
		return fire(session.RetryFor(ctx, timeout+f.Wait), f.EventReceiptsRequest)
	}

	ctx, cancel := operation(ctx, timeout+f.Wait)
	defer cancel()
	return fire(ctx, f.EventReceiptsRequest)
}

// fireAnyway fires an event, and returns the receipts that it can get. If these were required, no event
// could restart the agent, or reach the last hosts of a cluster whose other members are down. But an
// event that no other member can have got fails with a [*session.AloneError].
func (sh *shared) fireAnyway(ctx context.Context, timeout time.Duration, event firing) (
	string, api.EventReceiptsResponse, error,
) {
	const advice = "If members lack the event, fire it again; for a resource, use `-replace`."
	node, response, err := event.send(ctx, timeout, sh.agent.FireAnyway)
	switch {
	case errors.Is(err, session.ErrNoReceipts):
		event.diags.AddWarning(fmt.Sprintf("The result of the event %q is unknown", event.Name),
			"The agent closed the connection after the request, as it does if a handler restarts it. "+advice)
	case errors.Is(err, session.ErrUnconfirmed):
		event.diags.AddWarning(fmt.Sprintf("The event %q may not have reached other members", event.Name),
			"The agent has fired it, but cannot collect receipts, as when it is isolated or has not joined. "+
				"Check it with `"+suggest.Command("gossip status")+"`. "+advice)
	default:
		return node, response, err
	}
	return node, api.EventReceiptsResponse{}, nil
}

// fireAndWarn fires an event whose handlers must not fail the apply, and returns the node name of the
// agent. It waits only briefly, and warns of all that a wait would report, except for slow handlers.
func (sh *shared) fireAndWarn(ctx context.Context, timeout time.Duration, event firing) (string, error) {
	event.Wait = briefWait
	node, response, err := sh.fireAnyway(ctx, timeout, event)
	if err != nil {
		return node, err
	}

	warnDown(event.diags, event.Name, response)
	warnNoHandler(event.diags, event.Name, response)
	response.Receipts = slices.DeleteFunc(response.Receipts, isOnlySlow)
	warnUnhandled(event.diags, event.Name, response)
	return node, nil
}

// isOnlySlow reports whether a member has the event, and its handlers can still succeed.
func isOnlySlow(receipt api.EventReceipt) bool {
	inProgress := receipt.Status == api.ReceiptWaiting || receipt.Status == api.ReceiptRunning
	return inProgress && !slices.ContainsFunc(receipt.Handlers, func(h api.HandlerRun) bool {
		return h.State == api.HandlerFailed || h.State == api.HandlerDropped
	})
}

var adviceWhy = "The output of a handler is in the log of the agent on that member, as in " +
	"`journalctl -u gossip`. For other causes, run `" + suggest.Command("gossip why NODE") + "`."

// warnUnhandled names the members that did not handle an event, although its firing has succeeded.
func warnUnhandled(diags *diag.Diagnostics, event string, response api.EventReceiptsResponse) {
	lines := failures(response)
	for _, receipt := range response.Receipts {
		switch receipt.Status {
		case api.ReceiptSuperseded:
			lines = append(lines, "  - "+receipt.Node+": a newer event of this name replaced it before the handlers ran")
		case api.ReceiptGone:
			lines = append(lines, "  - "+receipt.Node+": left the cluster before it reported a result")
		}
	}
	if len(lines) == 0 {
		return
	}

	slices.Sort(lines)
	diags.AddWarning(fmt.Sprintf("Not all members have handled the event %q", event),
		"These members have not reported a success:\n"+printable(strings.Join(lines, "\n"))+
			"\n\nThe next apply does not repeat the event for them. "+adviceWhy)
}

// errNoResult reports that an event was fired, but that the response does not show its result.
var errNoResult = errors.New("the response of the agent is incomplete")

// errNoHandler reports an event that no member has handled, as after a typing error in its name.
var errNoHandler = errors.New("no live member has a handler for it; check the name of the event, and " +
	"`event_handlers` of the agents")

// lacksHandler reports whether each member has reported that it has no handler. Unlike
// [api.EventReceiptsResponse.NoHandler], it does not count a member that has left: its handler may have
// stopped the agent.
func lacksHandler(response api.EventReceiptsResponse) bool {
	mayHaveHandler := func(r api.EventReceipt) bool { return r.Status != api.ReceiptNoHandler }
	return len(response.Receipts) > 0 && !slices.ContainsFunc(response.Receipts, mayHaveHandler)
}

// checkReceipts returns nil only if the response shows that at most accepted members failed, and that
// one may have a handler.
func checkReceipts(response api.EventReceiptsResponse, accepted int64) error {
	failed := failures(response)
	switch {
	case len(response.Receipts) == 0:
		return fmt.Errorf("%w: it has no receipts", errNoResult)
	case !response.OK && len(failed) == 0:
		return fmt.Errorf("%w: it reports a failure, but names no member", errNoResult)
	case int64(len(failed)) > accepted:
		return &receiptsError{members: len(response.Receipts), accepted: accepted, failed: failed}
	case lacksHandler(response):
		return errNoHandler
	}
	return nil
}

// checkByDefault is checkReceipts for an event without the argument wait, which has waited up to limit
// for each result.
// A handler may restart its agent, so results that a restart has lost are no failure. A member that is
// down may have the only handler, and would run it once for each repeated apply when it returns.
func checkByDefault(response api.EventReceiptsResponse, limit time.Duration) error {
	if lacksHandler(response) && len(response.Down) == 0 {
		return errNoHandler
	}

	// An agent that stops answers early, with the receipts that it has so far. One of 0.11.0 does not
	// say so, but it does not renew the wait either.
	early := response.Stopped || time.Duration(response.Took) < limit-time.Second
	stopped := early && slices.ContainsFunc(response.Receipts, isOnlySlow)
	members := len(response.Receipts)
	response.Receipts = slices.DeleteFunc(slices.Clone(response.Receipts), func(r api.EventReceipt) bool {
		unfinished := isOnlySlow(r) || r.Status == api.ReceiptMissing || r.Status == api.ReceiptSilent
		return r.Status == api.ReceiptDied || (stopped && unfinished)
	})

	if failed := failures(response); len(failed) > 0 {
		return &receiptsError{members: members, failed: failed}
	}
	return nil
}

// warnNoHandler reports errNoHandler where it must not fail the apply.
func warnNoHandler(diags *diag.Diagnostics, event string, response api.EventReceiptsResponse) {
	if lacksHandler(response) {
		diags.AddWarning(fmt.Sprintf("No handler ran for the event %q", event), explain(errNoHandler))
	}
}

// warnDown reports members that the result does not cover.
func warnDown(diags *diag.Diagnostics, event string, response api.EventReceiptsResponse) {
	if len(response.Down) > 0 {
		diags.AddWarning(fmt.Sprintf("Members were down when the event %q was fired", event),
			"These members may handle it later, or never: "+strings.Join(response.Down, ", "))
	}
}

// receiptsError reports that an event was fired, but that too many members did not handle it.
type receiptsError struct {
	members  int
	accepted int64
	failed   []string
}

func (e *receiptsError) Error() string {
	return fmt.Sprintf("%d of %d members did not handle the event (accepted: %d):\n%s",
		len(e.failed), e.members, e.accepted, strings.Join(e.failed, "\n"))
}

// addFireError reports an error of fire. next says what happens next, and may be empty.
func addFireError(diags *diag.Diagnostics, event, next string, err error) {
	summary := fmt.Sprintf("The event %q could not be fired", event)
	detail := explain(err)
	var (
		receipts *receiptsError
		alone    *session.AloneError
		failure  *session.Error
	)
	switch {
	case errors.As(err, &alone):
		summary = fmt.Sprintf("The event %q was fired, but has reached no other member", event)
		detail += "\n\n" + adviceAlone + " If the event is meant only for this host, set `wait = { timeout = \"0s\" }`, " +
			"or `wait_timeout = \"0s\"` in an action."
	case errors.As(err, &receipts):
		summary = fmt.Sprintf("The event %q was fired, but members did not handle it", event)
		detail += "\n\n" + adviceWhy
	case errors.Is(err, errNoHandler):
		summary = fmt.Sprintf("The event %q was fired, but no handler ran", event)
		detail += "\n\nIf the event needs no handler, as for a fleet of zero hosts or a program that reads the event " +
			"stream, set `wait = { timeout = \"0s\" }`, or `wait_timeout = \"0s\"` in an action."
	case errors.Is(err, errNoResult):
		summary = fmt.Sprintf("The event %q was fired, but its result is unknown", event)
		detail += "\n\nCheck that the agent is a live member, and not newer than the provider."
	case errors.As(err, &failure) && !failure.NotSent() && !failure.Refused():
		detail += "\n\nThe event may have been fired."
	}

	if next != "" {
		detail += " " + next
	}
	diags.AddError(summary, detail)
}

// failures returns a line for each member that did not receive the event or did not handle it. It
// omits the output of handlers: see conceal.go.
func failures(response api.EventReceiptsResponse) []string {
	reasons := map[string]string{
		api.ReceiptFailed:  "the handler failed",
		api.ReceiptLost:    "the agent received the event, but was too slow to handle it",
		api.ReceiptSkipped: "skipped the event, because a newer one of this name came first",
		api.ReceiptMissing: "did not receive the event in time",
		api.ReceiptSilent:  "did not respond, or its response cannot be read",
		api.ReceiptDied:    "restarted or failed before it reported a result; its handlers may have run",
		api.ReceiptWaiting: "did not handle the event in time",
		api.ReceiptRunning: "the handler was still running",
	}

	var lines []string
	for _, receipt := range response.Receipts {
		if receipt.Acceptable() {
			continue
		}
		reason := cmp.Or(reasons[receipt.Status],
			fmt.Sprintf("the result %q cannot be read; upgrade the provider and its agent", receipt.Status))

		var runs []string
		for _, run := range receipt.Handlers {
			if run.State != api.HandlerOK {
				runs = append(runs, run.Command+": "+cmp.Or(run.Error, run.State))
			}
		}

		line := "  - " + receipt.Node + ": " + reason
		if len(runs) > 0 {
			line += " (" + strings.TrimSpace(strings.Join(runs, "; ")) + ")"
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}
