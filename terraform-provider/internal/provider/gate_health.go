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

// services returns those that the token must be allowed to read for selected.
func (m *gateModel) services() []string {
	names := service.OfTagFilter(m.query().FilterTags)
	if known(m.Service) {
		names = append(names, m.Service.ValueString())
	}
	return names
}

func (m *gateModel) offeredBy(member membership.Member) bool {
	return slices.ContainsFunc(member.Services, func(i service.Instance) bool {
		return i.Name == m.Service.ValueString()
	})
}

// warnUncovered names the members that are in no wave, if this is the first one; m may be nil.
func (m *gateModel) warnUncovered(ctx context.Context, sh *shared, diags *diag.Diagnostics) {
	if m == nil || !known(m.CoveredTags) || len(m.Earlier.Elements()) > 0 {
		return
	}
	covered, _ := mapElements(m.CoveredTags)
	others := m.query().FilterTags
	maps.DeleteFunc(others, func(tag, _ string) bool {
		_, ok := covered[tag]
		return ok
	})
	wanted, err1 := aliveWithTags(others)
	inWave, err2 := aliveWithTags(covered)
	ctx, cancel := operation(ctx, defaultRequestTimeout)
	defer cancel()
	view, err3 := sh.agent.View(ctx)
	if err := errors.Join(err1, err2, err3); err != nil {
		diags.AddWarning("Cannot check whether all members are in a wave", explain(err))
		return
	}
	var names []string
	for _, member := range wanted.Select(view.Members) {
		if len(inWave.Select([]membership.Member{member})) == 0 && (!known(m.Service) || m.offeredBy(member)) {
			names = append(names, member.Name)
		}
	}
	if len(names) > 0 {
		diags.AddWarning("Members are in no wave", fmt.Sprintf("These members are in no wave, and do not get the release: %s. "+
			"Set their tag %s, or exclude them with `filter_tags`.", strings.Join(names, ", "), strings.Join(slices.Sorted(maps.Keys(covered)), " and ")))
	}
}

// addLeft adds the selected members that have left to those that were down. With leave_on_terminate,
// an agent that is only stopped has left. m may be nil.
func (m *gateModel) addLeft(ctx context.Context, sh *shared, down []string, diags *diag.Diagnostics) []string {
	if m == nil {
		return down
	}
	filter, err1 := aliveWithTags(m.query().FilterTags)
	filter.Statuses = []string{membership.Leaving, membership.Left}
	ctx, cancel := context.WithTimeout(ctx, defaultRequestTimeout)
	defer cancel()
	view, err2 := sh.agent.View(ctx)
	if err := errors.Join(err1, err2); err != nil {
		diags.AddWarning("Cannot check whether selected members have left", explain(err))
		return down
	}
	for _, member := range filter.Select(view.Members) {
		// The services of a member that has left may no longer be known.
		if !slices.Contains(down, member.Name) && (!known(m.Service) || len(member.Services) == 0 || m.offeredBy(member)) {
			down = append(down, member.Name+" (left)")
		}
	}
	return down
}

// warnUnselected names the members of the wave that the other filter_tags exclude. Events reach all
// members, so these may install the release. m may be nil.
func (m *gateModel) warnUnselected(ctx context.Context, sh *shared, receipts api.EventReceiptsResponse, diags *diag.Diagnostics) {
	if m == nil || !known(m.CoveredTags) {
		return
	}
	tags := m.query().FilterTags
	maps.DeleteFunc(tags, func(tag, _ string) bool {
		_, ok := m.CoveredTags.Elements()[tag]
		return !ok
	})
	inWave, err1 := aliveWithTags(tags)
	selected, err2 := aliveWithTags(m.query().FilterTags)
	ctx, cancel := context.WithTimeout(ctx, defaultRequestTimeout)
	defer cancel()
	view, err3 := sh.agent.View(ctx)
	if err := errors.Join(err1, err2, err3); err != nil {
		diags.AddWarning("Cannot check whether other members ran the handler", explain(err))
		return
	}
	statuses := map[string]string{}
	for _, r := range receipts.Receipts {
		statuses[r.Node] = r.Status
	}
	var names []string
	for _, member := range inWave.Select(view.Members) {
		switch status := statuses[member.Name]; {
		case status == api.ReceiptNoHandler, len(selected.Select([]membership.Member{member})) > 0:
		case status == api.ReceiptOK, status == api.ReceiptFailed, status == api.ReceiptRunning:
			names = append(names, member.Name)
		default:
			names = append(names, member.Name+" (not confirmed)")
		}
	}
	if len(names) > 0 {
		diags.AddWarning("Unselected members ran the handler: "+strings.Join(names[:min(len(names), 3)], ", "), fmt.Sprintf(
			"These members are in the wave, but do not match `filter_tags`: %s. All members receive all events, so they "+
				"may have installed the release, and the gate has not checked them. Let the handler compare the tags, use "+
				"another name for the event, or use `gossip_deploy`.", strings.Join(names, ", ")))
	}
}

// handlerResults are the members of a gate whose handlers did not succeed.
type handlerResults struct {
	failed map[string]string // why, by name
	died   []string          // they count again if they return, as after a reboot
}

// faults returns why these members do not count, if the approved ones meet the other conditions.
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

// fire is shared.fire; m may be nil. If the gate checks handlers, it also returns their
// results, and a [*receiptsError] if the gate cannot pass with them.
func (m *gateModel) fire(ctx context.Context, sh *shared, timeout time.Duration, event firing, wait *receiptsModel) (
	node string, receipts api.EventReceiptsResponse, handlers handlerResults, err error,
) {
	if m == nil || known(m.Query) && !m.CheckHandlers.ValueBool() {
		node, receipts, err = sh.fire(ctx, timeout, event, wait)
		return node, receipts, handlers, err
	}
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
	failed := map[string]string{}
	handlers.failed = failed
	for _, r := range receipts.Receipts {
		selected := slices.ContainsFunc(members, func(member membership.Member) bool { return member.Name == r.Node })
		switch {
		case !selected:
		case r.Status == api.ReceiptDied && known(m.Query):
			handlers.died = append(handlers.died, r.Node)
		// Without a query, only the receipt shows that the health is that of the new release.
		case r.Status == api.ReceiptFailed, !known(m.Query) && !r.Acceptable():
			line := failures(api.EventReceiptsResponse{Receipts: []api.EventReceipt{r}})[0]
			failed[r.Node] = strings.TrimPrefix(line, "  - "+r.Node+": ")
		}
	}
	if rule, _ := m.rule(); err == nil && len(failed) > 0 && len(members)-len(failed) < rule.required(len(members)) {
		err = &receiptsError{
			members:  len(members),
			accepted: int64(max(len(members)-rule.required(len(members)), 0)),
			failed:   faultLines(failed),
		}
	}
	return node, receipts, handlers, err
}

// fireForReceipts fires an event, and returns the receipts that it can get. A gate with a query also
// works without them: with a Serf agent, or if the deployment restarts the agent.
func (m *gateModel) fireForReceipts(ctx context.Context, sh *shared, timeout time.Duration, event firing) (
	string, api.EventReceiptsResponse, error,
) {
	waiting := event
	waiting.Wait = min(duration(m.Timeout, defaultGateTimeout), api.MaxReceiptWait)
	node, receipts, err := waiting.send(ctx, timeout, sh.agent.Fire)
	failure, ok := errors.AsType[*session.Error](err)
	switch {
	case !known(m.Query):
	case errors.Is(err, session.ErrUnsupported):
		return sh.fire(ctx, timeout, event, nil)
	case ok && !failure.NotSent() && !failure.Refused() && ctx.Err() == nil:
		err = nil
	}
	return node, receipts, err
}
