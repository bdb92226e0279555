package provider

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/gate"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
)

// noteWait is how long checks that do not pass get for another run before the event.
const noteWait = 15 * time.Second

// serviceGate is the part of a gate that watches a service, in this wave and in earlier ones.
type serviceGate struct {
	*gateModel
	sh      *shared
	own     *wave
	earlier []*wave
	left    []string // members of earlier waves
}

// prepare checks the earlier waves, and notes the baseline. It returns nil for a gate without a
// service; m may be nil.
func (m *gateModel) prepare(ctx context.Context, sh *shared, timeout time.Duration) (*serviceGate, error) {
	if m == nil || !known(m.Service) {
		return nil, nil
	}
	g := &serviceGate{
		gateModel: m,
		sh:        sh,
		own:       &wave{Service: m.Service.ValueString(), Members: map[string]*watched{}},
	}
	for _, text := range elements(m.Earlier) {
		w, err := parseWave(text)
		if err != nil {
			return nil, err
		}
		g.earlier = append(g.earlier, w)
	}
	if err := g.checkEarlier(ctx); err != nil {
		return g, err
	}
	ctx, cancel := operation(ctx, timeout+noteWait)
	defer cancel()
	return g, g.note(ctx)
}

func parseWave(text string) (*wave, error) {
	w := &wave{}
	valid := json.Unmarshal([]byte(text), w) == nil && w.Service != ""
	for _, m := range w.Members {
		valid = valid && m != nil && m.Baseline != nil
		if valid {
			m.phase = watching
		}
	}
	if !valid {
		return nil, errors.New("`earlier` accepts only the attribute `baseline` of other gossip_event resources")
	}
	return w, nil
}

// view returns a member list that can be trusted.
func (g *serviceGate) view(ctx context.Context) (membership.View, error) {
	view, err := g.sh.agent.ViewOf(ctx, g.services()...)
	if err == nil && view.Distrust != "" {
		err = errors.New("the health of the service is unknown: " + view.Distrust)
	}
	return view, err
}

// checkEarlier waits until the earlier waves pass a fresh run of their checks.
func (g *serviceGate) checkEarlier(ctx context.Context) error {
	if len(g.earlier) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, duration(g.Timeout, defaultGateTimeout))
	defer cancel()
	err := poll.Until(ctx, duration(g.Interval, defaultGateInterval), poll.MinTry, func(ctx context.Context) (bool, error) {
		view, err := g.view(ctx)
		if err != nil {
			return false, err
		}
		return true, g.pollEarlier(ctx, view, true)
	})
	for _, w := range g.earlier {
		for _, m := range w.Members {
			if m.phase == ending {
				m.phase = watching
			}
		}
	}
	return err
}

// earlierError reports that too few members of an earlier wave are healthy.
type earlierError struct {
	result gateResult
	final  bool
}

func (e *earlierError) Error() string {
	return "an earlier wave is no longer healthy: " + e.result.String()
}

// Permanent ends the gate at once.
func (e *earlierError) Permanent() bool { return e.final }

func (g *serviceGate) pollEarlier(ctx context.Context, view membership.View, end bool) (failure error) {
	for _, w := range g.earlier {
		g.left = append(g.left, w.dropLeft(view)...)
		names := w.names(anyMember)
		if err := w.poll(ctx, g.sh.agent, view, names, end); err != nil {
			return err
		}
		if w.Required <= 0 {
			continue
		}
		rule := gateRule{minCount: w.Required}
		faults := map[string]string{}
		for _, name := range w.names(func(m *watched) bool { return m.fault != "" }) {
			faults[name] = w.Members[name].fault
		}
		if result := rule.reject(rule.admit(names), faults); !result.passed() {
			result.secret = g.secret
			if len(names)-len(w.names(isBroken)) < w.Required {
				return &earlierError{result, true}
			}
			failure = &earlierError{result: result}
		}
	}
	return failure
}

// note records the checks of the selected members.
func (g *serviceGate) note(ctx context.Context) error {
	view, err := g.view(ctx)
	if err != nil {
		return err
	}
	members, err := g.selected(view)
	if err != nil {
		return err
	}
	ignore := elements(g.IgnoreChecks)
	req := api.GateRequest{
		Nodes:   memberNames(members),
		Service: g.own.Service,
		Step:    api.GateRetry,
		Ignore:  ignore,
		Wait:    noteWait,
	}
	answers, err := g.sh.agent.Gate(ctx, req)
	if err != nil {
		return err
	}
	if err := g.checkIgnored(ctx, view, answers); err != nil {
		return err
	}
	req.Step = api.GateNote
	req.Wait = 0
	if answers, err = g.sh.agent.Gate(ctx, req); err != nil {
		return err
	}
	for _, member := range members {
		switch answer := answers[member.Name]; {
		case answer.Unsupported:
			g.own.Members[member.Name] = &watched{
				Baseline:   gate.Note(statusChecks(member, g.own.Service), ignore),
				StatusOnly: true,
			}
		case answer.Baseline != nil:
			g.own.Members[member.Name] = &watched{Baseline: answer.Baseline}
		default:
			g.add(member.Name)
		}
	}
	return g.distrustInstalled(ctx)
}

// add adds a member without a baseline. All its checks must pass.
func (g *serviceGate) add(name string) {
	g.own.Members[name] = &watched{Baseline: &gate.Baseline{Ignore: elements(g.IgnoreChecks)}}
}

// checkIgnored returns an error for a name in ignore_checks that no member has. The check may exist
// only in another wave, so it asks the other members before it fails.
func (g *serviceGate) checkIgnored(ctx context.Context, view membership.View, answers map[string]api.GateMember) error {
	unknown := slices.DeleteFunc(elements(g.IgnoreChecks), func(name string) bool { return name == statusCheck })
	drop := func(answers map[string]api.GateMember) {
		for _, answer := range answers {
			if answer.Unsupported || answer.Error != "" {
				unknown = nil
			}
			for _, i := range answer.Instances {
				for _, c := range i.Checks {
					unknown = slices.DeleteFunc(unknown, func(name string) bool { return c.Is([]string{name}) })
				}
			}
		}
	}
	drop(answers)
	if len(unknown) == 0 {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(view.Members), func(m membership.Member) bool {
		return m.Status != membership.Alive || !g.offeredBy(m)
	})
	answers, err := g.sh.agent.Gate(ctx, api.GateRequest{Nodes: memberNames(others), Service: g.own.Service})
	drop(answers)
	if err != nil || len(unknown) == 0 || len(others) == 0 {
		return err
	}
	return fmt.Errorf("no member with the service %q has the check %q of `ignore_checks`", g.own.Service, unknown[0])
}

// distrustInstalled removes the excuses of members that already run the release, if they cannot
// remember their checks from before it. An earlier apply may have broken them.
func (g *serviceGate) distrustInstalled(ctx context.Context) error {
	query := g.query()
	query.FilterNodes = g.own.names(func(m *watched) bool {
		return m.StatusOnly && slices.ContainsFunc(m.Baseline.Instances, func(n gate.Noted) bool { return len(n.Bad) > 0 })
	})
	if !known(g.Query) || len(query.FilterNodes) == 0 {
		return nil
	}
	rule, err := g.rule()
	if err != nil {
		return err
	}
	queried, responses, err := g.sh.sendQuery(ctx, query, nil)
	for _, name := range rule.evaluate(queried, responses).expected {
		g.own.Members[name].Baseline.Limit(&gate.Baseline{})
	}
	return err
}

// evaluate takes the members out of a result whose service is not healthy. Without a query, it makes
// the result.
func (g *serviceGate) evaluate(ctx context.Context, rule gateRule, result gateResult, handlers handlerResults) (gateResult, error) {
	view, err := g.view(ctx)
	if err != nil {
		return result, err
	}
	if !known(g.Query) {
		members, err := g.selected(view)
		if err != nil {
			return result, err
		}
		result = rule.admit(memberNames(members))
	}
	result = rule.reject(result, handlers.faults(result.expected))
	lost := map[string]string{} // the release may have ended the member or its registration
	for name, m := range g.own.Members {
		member, _ := view.Member(name)
		switch {
		case result.rejected[name] != "":
		case m.phase == broken:
			lost[name] = m.fault
		case member.Status == membership.Failed:
			lost[name] = "is no longer alive"
		case member.Status == membership.Alive && !known(g.Query) && !g.offeredBy(member):
			lost[name] = outOfTraffic(member, g.own.Service, false)
		}
	}
	result = rule.reject(result, lost)
	for _, name := range result.expected {
		if g.own.Members[name] == nil {
			g.add(name)
		}
	}

	watch := duration(g.HealthyFor, 0)
	for _, end := range []bool{false, true} {
		if err := g.own.poll(ctx, g.sh.agent, view, result.expected, end && watch > 0); err != nil {
			return result, err
		}
		result = rule.reject(result, g.own.faults(time.Now(), view, result.expected, watch))
		if err := g.pollEarlier(ctx, view, end); err != nil {
			return result, err
		}
		if !result.passed() {
			break
		}
	}
	g.own.Required = result.required
	result.hopeless = len(g.own.names(isBroken)) > max(result.queried-result.required, 0)
	return result, nil
}

// finish reports the result to the members, adds the warnings, and returns the attribute baseline.
// approved is empty after a failure. g may be nil.
func (g *serviceGate) finish(ctx context.Context, approved []string, diags *diag.Diagnostics) types.String {
	if g == nil {
		return types.StringNull()
	}
	warn := func(summary, detail string, names []string) {
		if len(names) > 0 {
			diags.AddWarning(summary, explain(fmt.Errorf(detail, strings.Join(names, ", "))))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, poll.MinTry)
	defer cancel()
	silent := g.own.mark(ctx, g.sh.agent, api.GateAccept, approved)
	for _, w := range g.earlier {
		silent = append(silent, w.mark(ctx, g.sh.agent, api.GateReject, w.names(isBroken))...)
	}
	warn("Members did not get the result of the gate", "the next gate may compare the checks of these members with another baseline: %s", silent)
	warn("The gate cannot see single checks", "these members, or the agent of the provider, run Serf or an earlier release: %s. "+
		"The gate knows only the last status of their instances, so set `healthy_for` above the interval of the checks. "+
		"In `ignore_checks`, only \""+statusCheck+"\" applies to them", g.own.names(func(m *watched) bool {
		return m.StatusOnly
	}))
	warn("Members of earlier waves were not watched", "these members have left the cluster: %s", slices.Sorted(slices.Values(g.left)))

	var excused []string
	passed := wave{Service: g.own.Service, Members: map[string]*watched{}}
	for _, name := range approved {
		passed.Members[name] = g.own.Members[name]
		for _, fault := range g.own.Members[name].excused {
			excused = append(excused, fmt.Sprintf("%s (%s)", name, fault.Check))
		}
	}
	warn("Checks have warnings", "these checks did not pass before the event either, so the gate accepts them: %s", excused)
	passed.Required = min(g.own.Required, len(approved))
	text, _ := json.Marshal(passed) // has only texts and numbers
	return types.StringValue(string(text))
}

func memberNames(members []membership.Member) []string {
	names := make([]string, len(members))
	for i, member := range members {
		names[i] = member.Name
	}
	return names
}
