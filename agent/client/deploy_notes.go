package client

import (
	"context"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// noteFirstHost reports what the install has done with the containers, once this deploy's rollout
// has updated its first host. It asks the hosts only once.
func (d *deploy) noteFirstHost(ctx context.Context, r api.Rollout) {
	if d.Note == nil || d.ownRollout == nil || d.ownRollout.ID != r.ID {
		return
	}

	updated := slices.ContainsFunc(r.Members, func(m api.RolloutMember) bool { return m.Phase == api.PhaseUpdated })
	hasInstaller := slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool { return h.Installer })
	if !updated || !hasInstaller || d.askedForActions {
		return
	}

	d.askedForActions = true
	if err := d.refresh(ctx); err == nil { // otherwise noteResult reports the actions
		d.noteActions()
	}
}

// noteActions reports what this deploy's rollout has done with the containers of one host, once.
func (d *deploy) noteActions() {
	if d.notedActions {
		return
	}
	for _, h := range d.status.Hosts {
		install := h.Install
		if install != nil && install.Rollout == d.ownRollout.ID && len(install.Actions) > 0 {
			d.notedActions = true
			d.note("containers on %s: %s", h.Name, actionsText(install.Actions))
			return
		}
	}
}

// actionsText returns a text such as "run migrate; replace web, worker".
func actionsText(list []api.ServiceAction) string {
	var actions, groups []string
	names := map[string][]string{}
	for _, a := range list {
		if names[a.Action] == nil {
			actions = append(actions, a.Action)
		}
		names[a.Action] = append(names[a.Action], a.Name)
	}

	for _, action := range actions {
		groups = append(groups, action+" "+strings.Join(names[action], ", "))
	}
	return strings.Join(groups, "; ")
}

// noteResult names each drift that remains after a success, with one of its hosts.
func (d *deploy) noteResult() {
	if d.ownRollout != nil {
		d.noteActions()
	}

	named := map[string]bool{}
	for _, h := range d.status.Hosts {
		for _, drift := range h.Drift() {
			if !named[drift.Text] && !h.State.LeftOut() {
				named[drift.Text] = true
				d.note("warning: on %s, %s", h.Name, strings.TrimSuffix(drift.Text+"; "+drift.Remedy, "; "))
			}
		}
	}
}
