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
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/gate"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// This file refuses a deployment in waves that would miss members, or ignore their health checks.
// covered_tags has the tags that select the waves, with the values of all waves, such as zone = "a|b".

// checkWaves runs before the first wave, which has no earlier waves. m may be nil.
func (m *gateModel) checkWaves(ctx context.Context, sh *shared, timeout time.Duration, diags *diag.Diagnostics) error {
	if m == nil || !known(m.CoveredTags) || len(m.Earlier.Elements()) > 0 {
		return nil
	}

	ctx, cancel := operation(ctx, timeout)
	defer cancel()
	view, err := sh.agent.View(ctx)
	if err != nil {
		return err
	}
	members, err := m.divideByWaves(view)
	if err != nil {
		return err
	}

	tags := strings.Join(slices.Sorted(maps.Keys(m.CoveredTags.Elements())), " and ")
	describe := func(names []string) string {
		return fmt.Sprintf("these members are in no wave, and do not get the release: %s. "+
			"Set their tag %s, or exclude them with `filter_tags`", strings.Join(names, ", "), tags)
	}
	if len(members.missed) > 0 {
		return errors.New(describe(members.missed))
	}
	if len(members.untagged) > 0 {
		addWarnings(diags, "Members are in no wave", []string{describe(members.untagged)})
	}

	if !m.Service.IsNull() {
		return nil
	}
	service, err := checkedService(ctx, sh, members.inWaves)
	if err != nil || service == "" {
		return err
	}
	return fmt.Errorf("members of the waves have health checks for the service %q, but `service` is not set, so a release "+
		"that breaks it would pass. Set `service` to the service that you deploy, or to \"\" to check no health", service)
}

// waveMembers are the alive members that match the service and the other filter_tags of a gate.
type waveMembers struct {
	inWaves []membership.Member
	missed  []string // they are in no wave
	// untagged members have no tag of a wave, and the gate has neither a service nor other filter_tags. So
	// nothing shows whether they are forgotten hosts or, for example, load balancers.
	untagged []string
}

func (m *gateModel) divideByWaves(view membership.View) (members waveMembers, err error) {
	covered, _ := mapElements(m.CoveredTags)
	otherTags := m.query().FilterTags
	for tag := range covered {
		delete(otherTags, tag)
	}
	wanted, wantedErr := aliveWithTags(otherTags)
	anyWave, waveErr := aliveWithTags(covered)
	if err := errors.Join(wantedErr, waveErr); err != nil {
		return members, err
	}

	hasSelection := m.hasService() || len(otherTags) > 0
	for _, member := range wanted.Select(view.Members) {
		tagged := slices.ContainsFunc(slices.Collect(maps.Keys(covered)), func(tag string) bool { return member.Tags[tag] != "" })
		switch {
		case m.hasService() && !m.offeredBy(member):
			// The deployment is not for this member.
		case selects(anyWave, member):
			members.inWaves = append(members.inWaves, member)
		case hasSelection || tagged:
			members.missed = append(members.missed, member.Name)
		default:
			members.untagged = append(members.untagged, member.Name)
		}
	}
	return members, nil
}

// checkedService returns the first service for which one of the members reports a health check, or "".
// Serf agents, and services from tags, have none.
func checkedService(ctx context.Context, sh *shared, members []membership.Member) (string, error) {
	nodes := map[string][]string{} // by service
	for _, member := range members {
		for _, name := range serviceNames(member) {
			nodes[name] = append(nodes[name], member.Name)
		}
	}

	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		answers, err := sh.agent.Gate(ctx, api.GateRequest{Nodes: nodes[name], Service: name, Step: api.GateRead})
		if err != nil {
			return "", err
		}
		hasChecks := func(i gate.Instance) bool { return i.Service == name && len(i.Checks) > 0 }
		for _, answer := range answers {
			if slices.ContainsFunc(answer.Instances, hasChecks) {
				return name, nil
			}
		}
	}
	return "", nil
}

// hasService reports whether the gate checks the health of a service.
func (m *gateModel) hasService() bool { return m.Service.ValueString() != "" }

// emptyServiceNeedsQuery rejects a gate that would check nothing.
type emptyServiceNeedsQuery struct{}

func (emptyServiceNeedsQuery) Description(context.Context) string {
	return "may be empty only if the gate has a query"
}

func (v emptyServiceNeedsQuery) MarkdownDescription(ctx context.Context) string {
	return v.Description(ctx)
}

func (emptyServiceNeedsQuery) ValidateString(ctx context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if !req.ConfigValue.Equal(types.StringValue("")) {
		return
	}

	var query types.String
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, req.Path.ParentPath().AtName("query"), &query)...)
	if query.IsNull() {
		resp.Diagnostics.AddAttributeError(req.Path, "The gate checks nothing", "Set `query`, or give `service` a name.")
	}
}
