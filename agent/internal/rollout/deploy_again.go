package rollout

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// This file has the plans of restarts and repairs, which install the stable release again.

// checkAgain returns why a restart or repair cannot start.
func checkAgain(k kind.Kind, hosts []api.DeployHost) error {
	var unable []string
	for _, h := range hosts {
		if !h.Installer && !h.State.LeftOut() {
			unable = append(unable, h.Name)
		}
	}
	switch {
	case k == kind.Restart && len(unable) > 0:
		return fmt.Errorf("nothing would restart on %s; a restart requires gossip 0.6.0, and 'gossip service init' with -compose or -run", phrase.Some(unable))
	case k == kind.Repair && !slices.ContainsFunc(hosts, api.DeployHost.NeedsRepair):
		return errors.New("no host needs a repair")
	}
	return nil
}

// forRepair skips the hosts that need no repair. The promotion runs the handlers of these, and only the
// installer is known to do nothing then. So hosts with another handler take their turn.
func forRepair(o api.RolloutOptions, selected []decide.Selected, hosts []api.DeployHost) api.RolloutOptions {
	included := 0
	for i := range selected {
		s := &selected[i]
		s.Down = false
		switch at := slices.IndexFunc(hosts, func(h api.DeployHost) bool { return h.Name == s.Name }); {
		case s.Skip != "":
		case at >= 0 && hosts[at].Installer && !hosts[at].NeedsRepair():
			s.Skip = "needs no repair"
		case at >= 0 && repairCause(hosts[at]) != "":
			s.Notes = slices.Insert(s.Notes, 0, "needed a repair: "+repairCause(hosts[at]))
			fallthrough
		default:
			included++
		}
	}
	if _, _, err := o.Sizes(included); err != nil { // the waves were chosen for all hosts
		o.Waves = api.DefaultRolloutWaves
	}
	o.MaxErrors = ""
	return o
}

// repairCause returns the difference that a repair ends, or "".
func repairCause(h api.DeployHost) string {
	if failure := h.Observed.Failure(); failure != nil {
		return failure.Text
	}
	if at := slices.IndexFunc(h.Drift(), api.Drift.Repairable); at >= 0 {
		return h.Drift()[at].Text
	}
	return ""
}
