package provider

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/session"
)

// This file fetches the checks of members for package gate, which decides whether they are healthy.

// resultWait is how long one request waits for checks that it has started.
const resultWait = 2 * time.Second

// statusCheck is the name of the one check that stands for all checks of an instance, if its member
// does not report them.
const statusCheck = "status"

// The values of the parameter end. The watch of a member ends with a fresh run of all its checks.
const (
	keepWatching = false
	endWatch     = true
)

// wave is the members of one event. The attribute baseline has it as JSON, for later gates.
type wave struct {
	Service  string                    `json:"service"`
	Required int                       `json:"required"` // members that must stay healthy
	Members  map[string]*watchedMember `json:"members"`
}

// watchedMember is the health of one member of a wave. After the event, its checks must be no worse
// than in Baseline, and stay so during the watch (healthy_for).
type watchedMember struct {
	Baseline *gate.Baseline `json:"baseline"`
	// StatusOnly means that the member or the agent runs Serf.
	StatusOnly bool `json:"status_only,omitempty"`

	phase   phase
	since   time.Time          // start of the watch
	fault   string             // why the member does not count, or ""
	excused []*gate.CheckError // checks that do not pass, and did not before the event
	standby bool               // an ignored check is critical

	// A check that becomes worse during the watch gets one more run.
	retryDue bool // this run is due
	retried  bool // it was made, and the member has not passed since
}

// phase is the progress of a member through the gate.
type phase int

const (
	unverified phase = iota // its results may be those of the old release
	verifying               // its checks were started again, and may still recover
	watching                // it has passed
	ending                  // its checks were started again, to end the watch
	broken                  // it has become worse during the watch
)

// step returns what to ask of a member that runs the release. With end, its watch ends.
func (w *watchedMember) step(end bool) api.GateStep {
	switch {
	case w.phase == unverified:
		return api.GateChanged
	case w.phase == verifying, w.retryDue:
		return api.GateRetry
	case w.phase == watching && end:
		return api.GateWatched
	}
	return api.GateRead
}

// observe compares the checks in a member's answer with their baseline from before the event, and
// updates phase and fault. step is the kind of request that the member has answered.
func (w *watchedMember) observe(
	now time.Time, step api.GateStep, answer api.GateMember, member membership.Member, serviceName string,
) {
	if answer.Error != "" {
		w.fault = "its checks cannot be read: " + answer.Error
		return
	}

	// If the member does not report its checks, use the status of its instances. A baseline of
	// single checks does not apply to that.
	if answer.Unsupported && !w.StatusOnly {
		w.StatusOnly = true
		w.Baseline = &gate.Baseline{Ignore: w.Baseline.Ignore}
	}
	if w.StatusOnly {
		answer.Instances = statusChecks(member, serviceName)
	}

	// Two kinds of request make the member run its checks again: the first after the event, and the
	// one that ends the watch.
	switch step {
	case api.GateChanged:
		w.phase = verifying
	case api.GateWatched:
		w.phase = ending
	}

	stage := gate.Watched
	if w.phase == verifying {
		stage = gate.Changed
	}
	verdict := w.Baseline.Judge(answer.Instances, stage)
	w.recordVerdict(verdict, answer.Instances)

	if w.phase == verifying && w.fault == "" { // the member has passed, so its watch begins
		w.phase = watching
		w.since = now
	}
	// Before the watch begins, a check that has become worse may still recover.
	if w.phase != verifying && verdict.Worse != nil {
		w.handleWorseCheck(verdict, answer.Instances)
	}
}

// recordVerdict stores the result of comparing the checks of the instances with the baseline.
func (w *watchedMember) recordVerdict(verdict gate.Verdict, instances []gate.Instance) {
	w.excused = verdict.Excused
	w.standby = hasIgnoredCritical(instances, w.Baseline.Ignore)

	switch failed := cmp.Or(verdict.Worse, verdict.Open); {
	case failed != nil:
		w.fault = describeCheck(*failed)
	case verdict.Critical() != nil:
		// The check is no worse than before, but nothing shows that the release works there.
		w.fault = describeCheck(*verdict.Critical()) + "; it was critical before, too (see ignore_checks)"
	default:
		w.fault = ""
	}

	// A check that becomes worse during the watch gets one retry. A member that passes earns a new
	// one.
	if verdict.Err() == nil {
		w.retried = false
	} else if w.retryDue { // this verdict is the result of the retry
		w.retried = true
	}
	w.retryDue = false
}

// hasIgnoredCritical reports whether a check that the user ignores is critical, as the check of the
// role is on a standby.
func hasIgnoredCritical(instances []gate.Instance, ignore []string) bool {
	return slices.ContainsFunc(instances, func(i gate.Instance) bool {
		return slices.ContainsFunc(i.Checks, func(c gate.Check) bool {
			return c.Is(ignore) && c.Status == service.Critical
		})
	})
}

// handleWorseCheck decides what follows when a check has become worse during the watch.
func (w *watchedMember) handleWorseCheck(verdict gate.Verdict, instances []gate.Instance) {
	switch {
	case w.StatusOnly:
		// The status may be a late result of the restart, so verify the member again.
		w.phase = verifying
	case !w.retried && canRun(instances, verdict.Worse):
		// Give the check its second chance.
		w.retryDue = true
	default:
		w.phase = broken
		w.fault = "became worse during the watch: " + w.fault
	}
}

// canRun reports whether the agent of a member can run a check again. It cannot run a TTL check.
func canRun(list []gate.Instance, check *gate.CheckError) bool {
	runnable := func(c gate.Check) bool { return !c.TTL && c.Is([]string{check.Check}) }
	return slices.ContainsFunc(list, func(i gate.Instance) bool {
		return i.ID == check.Instance && slices.ContainsFunc(i.Checks, runnable)
	})
}

// statusChecks returns the instances of a service with their status as their only check.
func statusChecks(member membership.Member, name string) (list []gate.Instance) {
	for _, i := range member.Services {
		if i.Name == name {
			status := i.Status
			if status == service.Maintenance { // hides the checks; outOfTraffic reports it
				status = service.Passing
			}
			list = append(list, gate.Instance{
				Service: name,
				ID:      i.ID,
				Checks: []gate.Check{
					{ID: statusCheck, Status: status, Last: status, Output: i.Output},
				},
			})
		}
	}
	return list
}

// outOfTraffic returns why a member's instance of the named service gets no requests, or "" if all
// do. With acceptCritical, it does not report critical instances.
func outOfTraffic(member membership.Member, name string, acceptCritical bool) string {
	why := fmt.Sprintf("has no service %q", name)
	for _, i := range member.Services {
		if i.Name != name {
			continue
		}
		state, reason := service.Classify(member.Node, i)
		accepted := acceptCritical && state == service.StateCritical
		if !state.Usable() && !accepted {
			return fmt.Sprintf("%s does not serve, because %s", i.ID, reason)
		}
		why = ""
	}
	return why
}

// poll asks the named members for their checks, and evaluates them. With end, their watches end.
func (w *wave) poll(ctx context.Context, agent *session.Agent, view membership.View, names []string, end bool) error {
	if err := w.ask(ctx, agent, view, names, end); err != nil {
		return err
	}

	// Checks that have just become worse get their one more run at once.
	retry := w.names(func(m *watchedMember) bool { return m.retryDue })
	return w.ask(ctx, agent, view, retry, end)
}

// ask sends each named member its next step, and evaluates the answer. With end, their watches end.
func (w *wave) ask(ctx context.Context, agent *session.Agent, view membership.View, names []string, end bool) error {
	// Group the members by step, so that each step needs one request.
	steps := map[api.GateStep][]string{}
	for _, name := range names {
		m := w.Members[name]
		member, _ := view.Member(name)
		switch {
		case m.phase == broken:
			// This is final, so there is nothing to ask.
		case member.Status != membership.Alive:
			m.fault = "is no longer alive"
		case m.StatusOnly:
			// The member cannot answer, so its status in the view is used.
			m.observe(time.Now(), m.step(end), api.GateMember{}, member, w.Service)
		default:
			step := m.step(end)
			steps[step] = append(steps[step], name)
		}
	}

	for step, nodes := range steps {
		ignore := w.Members[nodes[0]].Baseline.Ignore // the same for the whole wave
		answers, err := agent.Gate(ctx, api.GateRequest{
			Nodes:   nodes,
			Service: w.Service,
			Step:    step,
			Ignore:  ignore,
			Wait:    resultWait,
		})
		if err != nil {
			return err
		}

		for _, name := range nodes {
			member, _ := view.Member(name)
			answer, ok := answers[name]
			if !ok {
				answer.Error = errNoResult.Error()
			}
			w.Members[name].observe(time.Now(), step, answer, member, w.Service)
		}
	}
	return nil
}

// faults returns why members that run the release do not count yet, by name. To count, a member
// must be healthy and in traffic for the time watch. A fault restarts that time.
func (w *wave) faults(now time.Time, view membership.View, names []string, watch time.Duration) map[string]string {
	faults := map[string]string{}
	for _, name := range names {
		m := w.Members[name]
		member, _ := view.Member(name)
		if why := m.whyNotServing(member, w.Service); why != "" {
			faults[name] = why
			if m.phase == watching {
				m.since = now
			}
		} else if now.Sub(m.since) < watch {
			faults[name] = fmt.Sprintf("%s has not been healthy for %v yet", w.Service, watch)
		}
	}
	return faults
}

// whyNotServing returns why the member is out of traffic, or else its fault, or "".
func (w *watchedMember) whyNotServing(member membership.Member, serviceName string) string {
	if w.phase == broken || member.Status != membership.Alive {
		return w.fault
	}

	// A standby is meant to be critical. For a member with a fault, that fault is reported in place
	// of the critical status.
	acceptCritical := w.standby || w.fault != ""
	return cmp.Or(outOfTraffic(member, serviceName, acceptCritical), w.fault)
}

// names returns the sorted names of the members that meet a condition.
func (w *wave) names(is func(*watchedMember) bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.Members)), func(name string) bool {
		return !is(w.Members[name])
	})
}

func anyMember(*watchedMember) bool  { return true }
func isBroken(m *watchedMember) bool { return m.phase == broken }

// dropLeft removes the members that have left, unless they are broken, and returns them.
func (w *wave) dropLeft(view membership.View) (left []string) {
	for name, m := range w.Members {
		member, _ := view.Member(name)
		hasLeft := member.Status != membership.Failed && member.Status != membership.Alive
		if hasLeft && m.phase != broken {
			delete(w.Members, name)
			left = append(left, name)
		}
	}
	w.Required -= len(left)
	return left
}

// sendResult sends a step to the named members that keep a baseline, and returns those that did not
// answer.
func (w *wave) sendResult(ctx context.Context, agent *session.Agent, step api.GateStep, names []string) []string {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return w.Members[name].StatusOnly })
	answers, err := agent.Gate(ctx, api.GateRequest{Nodes: names, Service: w.Service, Step: step})
	return slices.DeleteFunc(names, func(name string) bool { return err == nil && answers[name].Error == "" })
}
