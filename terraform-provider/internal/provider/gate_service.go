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
	"github.com/gossip/gossip/agent/x/gate"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
)

// baselineWait is how long checks that do not pass get for another run before the event.
const baselineWait = 15 * time.Second

// serviceGate is the part of a gate that watches a service, in this wave and in earlier ones.
// Before the event, it records the checks of each member as a baseline. Afterwards they must be no
// worse: a check that was bad already is excused.
type serviceGate struct {
	*gateModel
	sh      *shared
	own     *wave    // the members of this event
	earlier []*wave  // from the argument earlier
	left    []string // members of earlier waves that have left the cluster
}

// prepare runs before the event. It checks the waves, and records the baseline. It returns nil for a
// gate without a service; m may be nil.
func (m *gateModel) prepare(ctx context.Context, sh *shared, timeout time.Duration, diags *diag.Diagnostics) (*serviceGate, error) {
	if err := m.checkWaves(ctx, sh, timeout, diags); err != nil {
		return nil, err
	}
	if m == nil || !m.hasService() {
		return nil, nil
	}

	g := &serviceGate{
		gateModel: m,
		sh:        sh,
		own:       &wave{Service: m.Service.ValueString(), Members: map[string]*watchedMember{}},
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

	ctx, cancel := operation(ctx, timeout+baselineWait)
	defer cancel()
	return g, g.recordBaselines(ctx)
}

// parseWave decodes the attribute baseline of an earlier event. Its members have passed their gate,
// so they start in the phase watching.
func parseWave(text string) (*wave, error) {
	errInvalid := errors.New("`earlier` accepts only the attribute `baseline` of other gossip_event resources")

	w := &wave{}
	if err := json.Unmarshal([]byte(text), w); err != nil || w.Service == "" {
		return nil, errInvalid
	}
	for _, m := range w.Members {
		if m == nil || m.Baseline == nil {
			return nil, errInvalid
		}
		m.phase = watching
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
		return true, g.pollEarlier(ctx, view, endWatch)
	})

	// endWatch was used only to get a fresh run, but it has also moved the members to the phase
	// ending. Move them back, because they must be watched until this gate passes.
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
	final  bool // waiting cannot repair it
}

func (e *earlierError) Error() string {
	return "an earlier wave is no longer healthy: " + e.result.String()
}

// Permanent ends the gate at once.
func (e *earlierError) Permanent() bool { return e.final }

// pollEarlier reads the checks of the earlier waves; with end, it asks for a fresh run. It returns
// an [*earlierError] if a wave has too few healthy members. Members that have left are not
// required.
func (g *serviceGate) pollEarlier(ctx context.Context, view membership.View, end bool) error {
	var temporaryErr error // of a wave that can still recover; a final error takes precedence
	for _, w := range g.earlier {
		g.left = append(g.left, w.dropLeft(view)...)
		names := w.names(anyMember)
		if err := w.poll(ctx, g.sh.agent, view, names, end); err != nil {
			return err
		}
		if w.Required <= 0 {
			continue
		}

		// Start with all members of the wave as passing, and take away those with a fault.
		rule := gateRule{minCount: w.Required}
		faults := map[string]string{}
		for _, name := range w.names(func(m *watchedMember) bool { return m.fault != "" }) {
			faults[name] = w.Members[name].fault
		}
		result := rule.reject(rule.admit(names), faults)
		if result.passed() {
			continue
		}

		// Too few members are healthy. A member whose checks became worse during the watch is
		// broken, and never counts again. Any other member may recover.
		notBroken := len(names) - len(w.names(isBroken))
		if notBroken < w.Required {
			return &earlierError{result: result, final: true}
		}
		temporaryErr = &earlierError{result: result}
	}
	return temporaryErr
}

// recordBaselines records the checks of the selected members before the event, as their baselines.
func (g *serviceGate) recordBaselines(ctx context.Context) error {
	view, err := g.view(ctx)
	if err != nil {
		return err
	}
	members, err := g.selected(view)
	if err != nil {
		return err
	}

	// First give the checks that do not pass another run, since the baseline would excuse them.
	ignore := elements(g.IgnoreChecks)
	req := api.GateRequest{
		Nodes:   memberNames(members),
		Service: g.own.Service,
		Step:    api.GateRetry,
		Ignore:  ignore,
		Wait:    baselineWait,
	}
	answers, err := g.sh.agent.Gate(ctx, req)
	if err != nil {
		return err
	}
	if err := g.checkIgnored(ctx, view, answers); err != nil {
		return err
	}

	// Then ask for the baselines.
	req.Step = api.GateNote
	req.Wait = 0
	if answers, err = g.sh.agent.Gate(ctx, req); err != nil {
		return err
	}
	for _, member := range members {
		answer := answers[member.Name]
		switch {
		case answer.Unsupported:
			// With Serf, only the status in the member list is known.
			g.own.Members[member.Name] = &watchedMember{
				Baseline:   gate.Note(statusChecks(member, g.own.Service), ignore),
				StatusOnly: true,
			}
		case answer.Baseline != nil:
			g.own.Members[member.Name] = &watchedMember{Baseline: answer.Baseline}
		default:
			g.addWithoutBaseline(member.Name)
		}
	}

	return g.dropExcusesOfInstalled(ctx)
}

// addWithoutBaseline adds a member without a baseline. All its checks must pass.
func (g *serviceGate) addWithoutBaseline(name string) {
	g.own.Members[name] = &watchedMember{Baseline: &gate.Baseline{Ignore: elements(g.IgnoreChecks)}}
}

// checkIgnored returns an error for a name in ignore_checks that no member has. The check may exist
// only in another wave, so it asks the other members before it fails.
func (g *serviceGate) checkIgnored(ctx context.Context, view membership.View, answers map[string]api.GateMember) error {
	// statusCheck is always valid: it stands for the checks of members that do not report them.
	unknown := slices.DeleteFunc(elements(g.IgnoreChecks), func(name string) bool { return name == statusCheck })
	unknown = unmatchedChecks(unknown, answers)
	if len(unknown) == 0 {
		return nil
	}

	others := slices.DeleteFunc(slices.Clone(view.Members), func(m membership.Member) bool {
		return m.Status != membership.Alive || !g.offeredBy(m)
	})
	otherAnswers, err := g.sh.agent.Gate(ctx, api.GateRequest{Nodes: memberNames(others), Service: g.own.Service})
	unknown = unmatchedChecks(unknown, otherAnswers)
	if err != nil || len(unknown) == 0 || len(others) == 0 {
		return err
	}
	return fmt.Errorf("no member with the service %q has the check %q of `ignore_checks`", g.own.Service, unknown[0])
}

// unmatchedChecks removes the names of the checks that the answers have, and returns the rest. If a
// member has not reported its checks, it may have any of them, so the result is empty.
func unmatchedChecks(names []string, answers map[string]api.GateMember) []string {
	for _, answer := range answers {
		if answer.Unsupported || answer.Error != "" {
			return nil
		}
		for _, instance := range answer.Instances {
			for _, check := range instance.Checks {
				names = slices.DeleteFunc(names, func(name string) bool { return check.Is([]string{name}) })
			}
		}
	}
	return names
}

// dropExcusesOfInstalled removes the excuses of members that already run the release, if they
// cannot remember their checks from before it. An earlier apply may have broken them. A member runs
// the release if it responds to the query as expected.
func (g *serviceGate) dropExcusesOfInstalled(ctx context.Context) error {
	query := g.query()
	query.FilterNodes = g.own.names(func(m *watchedMember) bool {
		return m.StatusOnly && slices.ContainsFunc(m.Baseline.Instances, func(n gate.Noted) bool { return len(n.Bad) > 0 })
	})
	if !known(g.Query) || len(query.FilterNodes) == 0 {
		return nil
	}

	rule, err := g.rule()
	if err != nil {
		return err
	}
	sent, err := g.sh.sendQuery(ctx, query, nil)
	for _, name := range rule.evaluate(sent.queried, sent.Responses).expected {
		g.own.Members[name].Baseline.Intersect(&gate.Baseline{}) // an empty baseline excuses nothing
	}
	return err
}

// evaluate takes the result of the query, in which result.expected has the members that pass so
// far. It rejects those whose handlers have failed or whose service is not healthy. Without a
// query, all selected members start as passing.
func (g *serviceGate) evaluate(
	ctx context.Context, rule gateRule, result gateResult, handlers handlerResults,
) (gateResult, error) {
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
	result = rule.reject(result, g.lostMembers(view, result))

	// Members that were not selected before the event have no baseline.
	for _, name := range result.expected {
		if g.own.Members[name] == nil {
			g.addWithoutBaseline(name)
		}
	}

	// Read the checks. If the gate passes with them, confirm that with a fresh run.
	result, err = g.pollWaves(ctx, rule, result, view, keepWatching)
	if err == nil && result.passed() {
		result, err = g.pollWaves(ctx, rule, result, view, endWatch)
	}
	if err != nil {
		return result, err
	}

	// A broken member, whose checks became worse while it was watched, never counts again. With
	// too many of them, further waiting is useless.
	g.own.Required = result.required
	tolerated := max(result.queried-result.required, 0)
	result.cannotPass = len(g.own.names(isBroken)) > tolerated
	return result, nil
}

// lostMembers returns the members of this wave that are broken, have failed, or have lost the
// service, each with the reason. The release may have caused that, so they must not just drop out
// of the gate.
func (g *serviceGate) lostMembers(view membership.View, result gateResult) map[string]string {
	lost := map[string]string{}
	for name, m := range g.own.Members {
		member, _ := view.Member(name)
		switch {
		case result.rejected[name] != "":
			// The result has a reason already.
		case m.phase == broken:
			lost[name] = m.fault
		case member.Status == membership.Failed:
			lost[name] = "is no longer alive"
		case member.Status == membership.Alive && !known(g.Query) && !g.offeredBy(member):
			// Without a query, the gate selects by the service, so the result lacks this member.
			const acceptCritical = false
			lost[name] = outOfTraffic(member, g.own.Service, acceptCritical)
		}
	}
	return lost
}

// pollWaves reads the checks of this wave and of the earlier ones, and rejects the members of this
// wave that do not count yet. With end, it asks for a fresh run; in this wave only with
// healthy_for.
func (g *serviceGate) pollWaves(
	ctx context.Context, rule gateRule, result gateResult, view membership.View, end bool,
) (gateResult, error) {
	watch := duration(g.HealthyFor, 0)
	if err := g.own.poll(ctx, g.sh.agent, view, result.expected, end && watch > 0); err != nil {
		return result, err
	}

	result = rule.reject(result, g.own.faults(time.Now(), view, result.expected, watch))
	return result, g.pollEarlier(ctx, view, end)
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

	silent := g.sendResults(ctx, approved)
	warn("Members did not get the result of the gate",
		"the next gate may compare the checks of these members with another baseline: %s", silent)
	statusOnly := g.own.names(func(m *watchedMember) bool { return m.StatusOnly })
	warn("The gate cannot see single checks", "these members, or the agent of the provider, run Serf: %s. "+
		"The gate knows only the last status of their instances, so set `healthy_for` above the interval of the checks. "+
		"In `ignore_checks`, only \""+statusCheck+"\" applies to them", statusOnly)
	warn("Members of earlier waves were not watched",
		"these members have left the cluster: %s", slices.Sorted(slices.Values(g.left)))

	if len(approved) > 0 { // otherwise the gate has failed
		var unhealthy []string
		for _, w := range g.earlier {
			unhealthy = append(unhealthy, w.names(func(m *watchedMember) bool { return m.fault != "" })...)
		}
		warn("Members of earlier waves have not passed again", "the minimum of their wave is met without these members: %s", unhealthy)
	}

	var excused []string
	for _, name := range approved {
		for _, fault := range g.own.Members[name].excused {
			excused = append(excused, fmt.Sprintf("%s (%s)", name, fault.Check))
		}
	}
	warn("Checks have warnings", "these checks did not pass before the event either, so the gate accepts them: %s", excused)

	return g.baselineAttribute(approved)
}

// sendResults tells the approved members that they have passed, and the broken members of earlier
// waves that they have failed after all. It returns the members that did not get the message.
//
// A member keeps its baseline until it has passed. Otherwise the checks that a failed deployment
// has broken would be excused in the next attempt.
func (g *serviceGate) sendResults(ctx context.Context, approved []string) (silent []string) {
	ctx, cancel := context.WithTimeout(ctx, poll.MinTry)
	defer cancel()
	silent = g.own.sendResult(ctx, g.sh.agent, api.GateAccept, approved)
	for _, w := range g.earlier {
		silent = append(silent, w.sendResult(ctx, g.sh.agent, api.GateReject, w.names(isBroken))...)
	}
	return silent
}

// baselineAttribute encodes the approved members, so that later waves can continue to watch them.
func (g *serviceGate) baselineAttribute(approved []string) types.String {
	passed := wave{Service: g.own.Service, Members: map[string]*watchedMember{}}
	for _, name := range approved {
		passed.Members[name] = g.own.Members[name]
	}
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
