package provider

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file has the members of a gate, and the results of their handlers.

// selected returns the members that the gate applies to. Without a query, they must offer the service.
func (m *gateModel) selected(view membership.View) ([]membership.Member, error) {
	filter, err := aliveWithTags(m.query().FilterTags)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(filter.Select(view.Members), func(member membership.Member) bool {
		return !known(m.Query) && !m.offeredBy(member)
	}), nil
}

// services returns the services that the token must be allowed to read, so that the gate selects
// the right members.
func (m *gateModel) services() []string {
	names := service.OfTagFilter(m.query().FilterTags)
	if m.hasService() {
		names = append(names, m.Service.ValueString())
	}
	return names
}

func (m *gateModel) offeredBy(member membership.Member) bool {
	return slices.ContainsFunc(member.Services, func(i service.Instance) bool {
		return i.Name == m.Service.ValueString()
	})
}

// selects reports whether a filter selects this member.
func selects(filter membership.Filter, member membership.Member) bool {
	return len(filter.Select([]membership.Member{member})) > 0
}

// addLeft extends down, the list of members that have missed the event. It adds the members that
// match the gate, but have left the cluster. They may return, because with leave_on_terminate an
// agent leaves whenever it is stopped. m may be nil.
func (m *gateModel) addLeft(ctx context.Context, sh *shared, down []string, diags *diag.Diagnostics) []string {
	if m == nil {
		return down
	}

	filter, filterErr := aliveWithTags(m.query().FilterTags)
	filter.Statuses = []string{membership.Leaving, membership.Left}
	ctx, cancel := context.WithTimeout(ctx, defaultRequestTimeout)
	defer cancel()
	view, viewErr := sh.agent.View(ctx)
	if err := errors.Join(filterErr, viewErr); err != nil {
		diags.AddWarning("Cannot check whether selected members have left", explain(err))
		return down
	}

	for _, member := range filter.Select(view.Members) {
		// The services of a member that has left may no longer be known.
		mayHaveService := !m.hasService() || len(member.Services) == 0 || m.offeredBy(member)
		if mayHaveService && !slices.Contains(down, member.Name) {
			down = append(down, member.Name+" (left)")
		}
	}
	return down
}

// warnUnselected warns of members that may have installed the release unchecked. They have the tags
// of this wave, but not the remaining filter_tags, so the gate ignores them. The event reaches them
// anyway, as it does all members. m may be nil.
func (m *gateModel) warnUnselected(ctx context.Context, sh *shared, receipts api.EventReceiptsResponse, diags *diag.Diagnostics) {
	if m == nil || !known(m.CoveredTags) {
		return
	}

	// The filter_tags that are also in covered_tags select the wave.
	waveTags := map[string]string{}
	for tag, expression := range m.query().FilterTags {
		if _, covered := m.CoveredTags.Elements()[tag]; covered {
			waveTags[tag] = expression
		}
	}
	inWave, waveErr := aliveWithTags(waveTags)
	inGate, gateErr := aliveWithTags(m.query().FilterTags)

	ctx, cancel := context.WithTimeout(ctx, defaultRequestTimeout)
	defer cancel()
	view, viewErr := sh.agent.View(ctx)
	if err := errors.Join(waveErr, gateErr, viewErr); err != nil {
		diags.AddWarning("Cannot check whether other members ran the handler", explain(err))
		return
	}

	statuses := map[string]string{}
	for _, r := range receipts.Receipts {
		statuses[r.Node] = r.Status
	}
	var names []string
	for _, member := range inWave.Select(view.Members) {
		status := statuses[member.Name]
		switch {
		case status == api.ReceiptNoHandler, selects(inGate, member):
			// The member has run nothing, or the gate checks it.
		case status == api.ReceiptOK, status == api.ReceiptFailed, status == api.ReceiptRunning:
			names = append(names, member.Name)
		default:
			names = append(names, member.Name+" (not confirmed)")
		}
	}

	if len(names) > 0 {
		diags.AddWarning("Unselected members ran the handler: "+firstNames(names), fmt.Sprintf(
			"These members are in the wave, but do not match `filter_tags`: %s. All members receive all events, so they "+
				"may have installed the release, and the gate has not checked them. Let the handler compare the tags, use "+
				"another name for the event, or use `gossip_deploy`.", strings.Join(names, ", ")))
	}
}

// handlerResults are the members of a gate whose handlers did not succeed.
type handlerResults struct {
	failed map[string]string // why, by name
	died   []string          // they count again if they return, as after a reboot
	absent []string          // they have no handler, but still count
}

// faults returns why members do not count for the gate, by name. approved has the members that meet
// the other conditions; a member that died is excused if it is among them.
func (h handlerResults) faults(approved []string) map[string]string {
	faults := map[string]string{}
	for _, node := range h.died {
		if !slices.Contains(approved, node) {
			faults[node] = "failed while it handled the event"
		}
	}
	maps.Copy(faults, h.failed)
	return faults
}

// skipsHandlers reports whether the gate ignores the results of handlers. Without a query it needs them.
// With one, check_handlers decides, and defaults to true unless the event has its own wait.
func (m *gateModel) skipsHandlers(wait *receiptsModel) bool {
	if m.CheckHandlers.IsNull() {
		return known(m.Query) && wait != nil
	}
	return known(m.Query) && !m.CheckHandlers.ValueBool()
}

// fire fires the event, and returns the node name of the agent and the receipts. If the gate checks
// handlers, it also returns their results, and a [*receiptsError] if the gate cannot pass with
// them. m is nil without a gate, and wait is nil without the argument wait.
func (m *gateModel) fire(ctx context.Context, sh *shared, timeout time.Duration, event firing, wait *receiptsModel) (
	node string, receipts api.EventReceiptsResponse, handlers handlerResults, err error,
) {
	switch {
	case m == nil, wait.skipped(), wait != nil && m.skipsHandlers(wait):
		node, receipts, err = sh.fire(ctx, timeout, event, wait)
		return node, receipts, handlers, err
	case m.skipsHandlers(wait):
		node, err = sh.fireAndWarn(ctx, timeout, event)
		return node, receipts, handlers, err
	}

	// Select the members before the event can change them.
	reading, cancel := operation(ctx, timeout)
	defer cancel()
	view, err := sh.agent.ViewOf(reading, m.services()...)
	if err != nil {
		return "", receipts, handlers, err
	}
	members, err := m.selected(view)
	if err != nil {
		return "", receipts, handlers, err
	}

	if wait != nil {
		node, receipts, err = sh.fire(ctx, timeout, event, wait)
	} else {
		node, receipts, err = m.fireForReceipts(ctx, sh, timeout, event)
	}
	if err == nil && lacksHandler(receipts) {
		err = errNoHandler
	}
	handlers = m.evaluateReceipts(receipts, members)
	if len(handlers.absent) > 0 && !lacksHandler(receipts) {
		event.diags.AddWarning("Members of the gate have no handler: "+firstNames(handlers.absent),
			"These members can pass with the former release, because they have no handler for the event: "+
				printable(strings.Join(handlers.absent, ", "))+". Check `event_handlers` of their agents.")
	}

	// Fail at once if so many handlers have failed that too few members remain to pass the gate.
	rule, _ := m.rule() // an error concerns only the expected response, which is not used here
	required := rule.required(len(members))
	remaining := len(members) - len(handlers.failed)
	if err == nil && len(handlers.failed) > 0 && remaining < required {
		err = &receiptsError{
			members:  len(members),
			accepted: int64(max(len(members)-required, 0)),
			failed:   faultLines(handlers.failed),
		}
	}
	return node, receipts, handlers, err
}

// evaluateReceipts returns those members of the gate whose handlers did not succeed.
func (m *gateModel) evaluateReceipts(receipts api.EventReceiptsResponse, members []membership.Member) handlerResults {
	handlers := handlerResults{failed: map[string]string{}}
	for _, r := range receipts.Receipts {
		selected := slices.ContainsFunc(members, func(member membership.Member) bool { return member.Name == r.Node })
		if !selected {
			continue
		}

		// Passing checks could still come from the old release. Without a query, only the receipt
		// shows that the member has handled the event, so a missing confirmation is a failure.
		unconfirmed := !known(m.Query) && !r.Acceptable()
		switch {
		case r.Status == api.ReceiptNoHandler:
			handlers.absent = append(handlers.absent, r.Node)
		case r.Status == api.ReceiptDied && known(m.Query):
			// The member can still return, and respond to the query.
			handlers.died = append(handlers.died, r.Node)
		case r.Status == api.ReceiptFailed, unconfirmed:
			// Keep only the reason from the line "  - NODE: REASON".
			line := failures(api.EventReceiptsResponse{Receipts: []api.EventReceipt{r}})[0]
			handlers.failed[r.Node] = strings.TrimPrefix(line, "  - "+r.Node+": ")
		}
	}
	return handlers
}

// fireForReceipts fires an event, and returns the receipts that it can get. A gate with a query also
// works without them: with a Serf agent, or if the deployment restarts the agent.
func (m *gateModel) fireForReceipts(ctx context.Context, sh *shared, timeout time.Duration, event firing) (
	string, api.EventReceiptsResponse, error,
) {
	waiting := event
	waiting.Wait = min(duration(m.Timeout, defaultGateTimeout), api.MaxEventWait)
	if known(m.Query) && m.CheckHandlers.IsNull() {
		return sh.fireAnyway(ctx, timeout, waiting)
	}
	node, receipts, err := waiting.send(ctx, timeout, sh.agent.Fire)
	if !known(m.Query) {
		return node, receipts, err // the gate depends on the receipts, so each error counts
	}

	// A Serf agent has fired nothing. Fire the event without waiting for receipts.
	if errors.Is(err, session.ErrUnsupported) {
		return sh.fireAnyway(ctx, timeout, event)
	}

	// The event may have restarted the agent before it could answer. The query will show whether
	// the event has arrived.
	failure, ok := errors.AsType[*session.Error](err)
	mayBeFired := ok && !failure.NotSent() && !failure.Refused()
	if mayBeFired && ctx.Err() == nil {
		return node, receipts, nil
	}
	return node, receipts, err
}
