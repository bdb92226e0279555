package rollout

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file has the rules for the plan of a deploy.

// arrange puts the selected members into waves. For a deploy, it first asks the hosts what they
// run, refuses what cannot work, and adapts the options and members to their state. intended has,
// for each service, the number of nodes that are meant to serve it.
func (m *Manager) arrange(
	ctx context.Context, req *Request, selected []decide.Selected, intended map[string]int,
) (*decide.Plan, error) {
	o := req.Options
	if !req.kind().Deploys() {
		return decide.NewPlan(req.kind(), o, selected, req.recent)
	}

	hosts := m.askHosts(ctx, m.cfg.View.Load(), question{Deploys: []string{o.Service}})[o.Service]

	// An undo is for emergencies, so it may start where an ordinary deploy is refused.
	emergency := req.kind() == kind.Undo
	refused := cmp.Or(checkDeploy(*req), refusal(o.Service, hosts), checkReinstall(req.kind(), hosts))
	if refused != nil && !emergency {
		return nil, refused
	}

	next := bundle.IDOf(req.Value)
	stable := releaseIn(m.store.Get(req.Key))
	if err := checkKeys(req, hosts, next, stable); err != nil {
		return nil, err
	}

	if stable.Tag == "" {
		dropCriticalNotes(selected) // nothing runs before the first release, so critical checks are normal
	}
	included := skipHostsInMaintenance(selected, hosts)

	// The only host of a service is not drained, so the old release serves during the download.
	if included == 1 && intended[o.Service] <= 1 {
		o.NoDrain = true
		o.Drain = nil
	}
	if req.kind() == kind.Repair {
		o = forRepair(o, selected, hosts)
	}

	m.addLastReports(req.Key, selected)
	plan, err := decide.NewPlan(req.kind(), o, selected, req.recent)
	if err != nil {
		return nil, err
	}

	if emergency && next.Files != stable.Files {
		plan.Warnings = append(plan.Warnings,
			"the undo also brings back the files of "+next.String()+", with their passwords")
	}
	entry := m.store.Get(req.Key)
	firstRelease := entry == nil || entry.Deleted
	if firstRelease && next.Files == "" { // with files, the hosts restore their own
		plan.Warnings = append(plan.Warnings,
			"the service "+o.Service+" has no earlier release, so a failure cannot be undone")
	}
	return plan, nil
}

// dropCriticalNotes removes from each member the note that it was critical before the rollout.
func dropCriticalNotes(selected []decide.Selected) {
	for i, s := range selected {
		selected[i].Notes = slices.DeleteFunc(s.Notes, func(note string) bool { return note == noteCritical })
	}
}

// skipHostsInMaintenance marks the selected members that are in maintenance as skipped. It returns
// how many members still take part.
func skipHostsInMaintenance(selected []decide.Selected, hosts []api.DeployHost) (included int) {
	for i, s := range selected {
		maintained := slices.ContainsFunc(hosts, func(h api.DeployHost) bool {
			return h.Name == s.Name && h.State == api.HostMaintenance
		})
		if maintained {
			selected[i].Skip = "is in maintenance"
			selected[i].Down = true
		} else if s.Skip == "" {
			included++
		}
	}
	return included
}

// forDeploy prepares the options of a deploy, before they get their defaults. It clears NoDrain,
// which arrange decides: an undo may have inherited it from a time when the service had one host.
func (req *Request) forDeploy() {
	if req.kind().Deploys() {
		req.Options.NoDrain = false
	}
}

// checkDeploy returns an error unless the key and the value are those of a release of the service.
func checkDeploy(req Request) error {
	if key := api.DeployKey(req.Options.Service); req.Key != key {
		return fmt.Errorf("a deploy of %q changes the key %q, not %q", req.Options.Service, key, req.Key)
	}
	return checkValue(req.Options.Service, req.Value)
}

// refusal returns why a service with these hosts cannot be deployed, or nil.
func refusal(name string, hosts []api.DeployHost) error {
	in := func(state api.HostState) (names []string) {
		for _, h := range hosts {
			if h.State == state {
				names = append(names, h.Name)
			}
		}
		return names
	}

	serf := in(api.HostOutdated)
	unhandled := in(api.HostNoHandler)
	unchecked := in(api.HostNoCheck)
	anyIncluded := slices.ContainsFunc(hosts, func(h api.DeployHost) bool { return !h.State.LeftOut() })

	prepare := "'" +
		suggest.Command("gossip service init", phrase.Argument(name, "NAME"), "-port PORT -check PATH -compose FILE") + "'"
	switch {
	case len(hosts) == 0:
		return fmt.Errorf("no host has a service %q; check the name with '%s', or run %s on its hosts",
			name, suggest.Command("gossip service ls -all"), prepare)
	case len(serf) > 0:
		return fmt.Errorf("the agent is Serf on %s; replace it with gossip, or use '%s'",
			phrase.Some(serf), suggest.Command("gossip rollout start"))
	case len(unhandled) > 0:
		return fmt.Errorf("%s has no handler for %s on %s; run %s there",
			name, api.DeployKey(name), phrase.Some(unhandled), prepare)
	case len(unchecked) > 0:
		return fmt.Errorf("%s has no check on %s, so a broken release would pass; add one, or run %s there",
			name, phrase.Some(unchecked), prepare)
	case !anyIncluded:
		return fmt.Errorf("each host of %s is down or in maintenance; see '%s'",
			name, suggest.Command("gossip why -service", phrase.Argument(name, "NAME")))
	}
	return nil
}

// inMaintenance reports whether an operator has put an instance into maintenance. An instance that
// waits for its entry handlers has the same status, but may need the next release to start at all.
func inMaintenance(i service.Instance) bool {
	return i.WhyMaintenance() == service.ByOperator
}

// leftOut reports whether a deploy skips a member for now, as all its instances are in maintenance.
func leftOut(m *view.Member, o api.RolloutOptions) bool {
	own, _ := instances(m, o)
	return o.Deploy && !slices.ContainsFunc(own, func(c service.Candidate) bool { return !inMaintenance(c.Instance) })
}
