package update

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

// maxOutput is how many bytes of the output of a check an error has.
const maxOutput = 512

// Selection selects instances of this agent. The checks of the node always belong to it.
type Selection func(registry.Service) bool

// Select returns the instances with a service's name and tags. An empty name selects all.
func Select(name string, tags []string) Selection {
	selector := service.Selector{Name: name, Tags: tags}
	return func(s registry.Service) bool { return selector.Matches(service.Node{}, s.Instance) }
}

// With adds the instances of a baseline, which may be nil: a change may have replaced their tags.
func (selected Selection) With(before *gate.Baseline) Selection {
	return func(s registry.Service) bool {
		if selected(s) {
			return true
		}
		return before != nil && slices.ContainsFunc(before.Instances, func(n gate.Noted) bool { return n.ID == s.ID })
	}
}

// Services returns the selected instances.
func (up *Updater) Services(selected Selection) []registry.Service {
	return slices.DeleteFunc(up.cfg.Registry.Services(), func(s registry.Service) bool { return !selected(s) })
}

// Observe returns the checks for the gate, and a channel that is closed when they may have changed.
func (up *Updater) Observe(selected Selection) ([]gate.Instance, <-chan struct{}) {
	return up.observe(selected, 0)
}

// observe is Observe for a caller that holds a number of leases itself. Only an instance with more
// leases than that counts as being changed by another update.
func (up *Updater) observe(selected Selection, own int) (list []gate.Instance, next <-chan struct{}) {
	all, node, next := up.cfg.Registry.Watch()
	for _, s := range all {
		if selected(s) {
			list = append(list, gate.Instance{
				Service:   s.Name,
				ID:        s.ID,
				Checks:    gateChecks(s.Checks, s.ID),
				Updating:  s.Leases > own,
				Withheld:  s.Withheld,
				Container: s.HasProcess(),
			})
		}
	}
	if len(node) > 0 {
		list = append(list, gate.Instance{Checks: gateChecks(node, "")})
	}
	return list, next
}

func gateChecks(checks []registry.Check, serviceID string) (list []gate.Check) {
	for _, c := range checks {
		if c.ServiceID == serviceID {
			list = append(list, gate.Check{
				ID:     c.ID,
				Name:   c.Name,
				TTL:    c.IsTTL(),
				Status: c.Result.Status,
				Last:   c.Raw,
				Output: check.Summary(c.Output, maxOutput),
			})
		}
	}
	return list
}

// PublicText returns the text of an error for readers that may not see the pages of checks, or the
// output of their scripts.
func (up *Updater) PublicText(err error) string {
	failed, ok := errors.AsType[*gate.CheckError](err)
	if !ok || failed.Status == "" { // without a status, the gate has written the output
		return err.Error()
	}

	// Checks can share a name, and this one may be gone by now. So the output stays only as far as
	// each check with the name allows, and not at all without one.
	public := *failed
	found := false
	for _, c := range up.cfg.Registry.Checks() {
		if c.ServiceID == failed.Instance && cmp.Or(c.Name, c.ID) == failed.Check {
			found = true
			public.Output = check.Public(c.Type, public.Output)
		}
	}
	if !found {
		public.Output = "the check was removed since"
	}
	return strings.ReplaceAll(err.Error(), failed.Error(), public.Error())
}

// Recheck discards the last results of the checks that need new ones at a stage, and runs these at once.
func (up *Updater) Recheck(selected Selection, stage gate.Stage) {
	up.eachCheck(selected, func(i gate.Instance, c gate.Check) {
		if stage.Renews(i, c) {
			up.cfg.Registry.Recheck(c.ID)
		}
	})
}

// RecheckFailed is Recheck for the checks that an update may wait for. A caller that polls sees when
// their runs have ended.
func (up *Updater) RecheckFailed(selected Selection, ignore []string) {
	up.eachFailed(selected, ignore, func(_ gate.Instance, c gate.Check) { up.cfg.Registry.Recheck(c.ID) })
}

// Repeat gives another chance to a check whose result is worse than before the update. runs is how
// many of its results have been worse. Repeat returns true if the caller must wait for the next
// result, and false if the failure is final.
func (up *Updater) Repeat(worse *gate.CheckError, runs int) (open bool) {
	mayHaveRecovered := false
	for _, c := range up.cfg.Registry.Checks() {
		if c.ServiceID != worse.Instance || cmp.Or(c.Name, c.ID) != worse.Check {
			continue
		}
		if c.IsTTL() {
			return false // the agent cannot run such a check
		}

		lastRunFailed := c.Raw.Worse(service.Passing)
		if !lastRunFailed {
			// The check has passed since, or is already running again.
			mayHaveRecovered = true
			continue // another check may have the same name
		}

		// A check always gets a second run, and further runs up to failures_before_critical.
		belowThreshold := c.Result.Status != service.Critical && runs < c.FailuresBeforeCritical
		if runs == 1 || belowThreshold {
			up.cfg.Registry.Recheck(c.ID)
			return true
		}
		return false
	}

	// A new result can only help if a bad result has caused the failure.
	return mayHaveRecovered && worse.Status != ""
}

// eachFailed calls do for the checks that can run again, have not passed, and are not ignored.
func (up *Updater) eachFailed(selected Selection, ignore []string, do func(gate.Instance, gate.Check)) {
	up.eachCheck(selected, func(i gate.Instance, c gate.Check) {
		if !c.TTL && c.Last.Worse(service.Passing) && !c.Is(ignore) {
			do(i, c)
		}
	})
}

// UnknownCheck returns the first of some IDs or names that no check of this agent has, or "".
func (up *Updater) UnknownCheck(names []string) string {
	checks := up.cfg.Registry.Checks()
	for _, name := range names {
		if !slices.ContainsFunc(checks, func(c registry.Check) bool { return c.ID == name || c.Name == name }) {
			return name
		}
	}
	return ""
}

func (up *Updater) eachCheck(selected Selection, do func(gate.Instance, gate.Check)) {
	list, _ := up.Observe(selected)
	for _, i := range list {
		for _, c := range i.Checks {
			do(i, c)
		}
	}
}
