package client

import (
	"context"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// noteFirstHost names what the first host of the own rollout has done. It asks the hosts only once.
func (d *deploy) noteFirstHost(ctx context.Context, r api.Rollout) {
	if d.Note == nil || d.own == nil || d.own.ID != r.ID {
		return
	}
	updated := slices.ContainsFunc(r.Members, func(m api.RolloutMember) bool { return m.Phase == api.PhaseUpdated })
	if !updated || d.askedForActions || !slices.ContainsFunc(d.status.Hosts, func(h api.DeployHost) bool { return h.Installer }) {
		return
	}
	d.askedForActions = true
	if d.refresh(ctx) == nil { // otherwise noteResult names them
		d.noteActions()
	}
}

func (d *deploy) noteActions() {
	for _, h := range d.status.Hosts {
		if i := h.Install; !d.notedActions && i != nil && i.Rollout == d.own.ID && len(i.Actions) > 0 {
			d.notedActions = true
			d.note("containers on %s: %s", h.Name, actionsText(i.Actions))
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
	if d.own != nil {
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
