package rollout

import (
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file has the plans of restarts and repairs, which install the stable release again.

// checkReinstall returns why a restart or repair cannot start.
func checkReinstall(k kind.Kind, hosts []api.DeployHost) error {
	var unable []string
	for _, h := range hosts {
		if !h.Installer && !h.State.LeftOut() {
			unable = append(unable, h.Name)
		}
	}

	switch {
	case k == kind.Restart && len(unable) > 0:
		return fmt.Errorf("nothing would restart on %s; "+
			"a restart requires '%s' with -compose or -run",
			phrase.Some(unable), suggest.Command("gossip service init"))
	case k == kind.Repair && !slices.ContainsFunc(hosts, api.DeployHost.NeedsRepair):
		return errors.New("no host needs a repair")
	}
	return nil
}

// forRepair marks the selected hosts that need no repair as skipped, and returns the options for
// the rest. Only a host whose handler is gossip's installer can be skipped: the promotion runs the
// handlers of skipped hosts without a drain, and only the installer is known to do nothing then.
func forRepair(o api.RolloutOptions, selected []decide.Selected, hosts []api.DeployHost) api.RolloutOptions {
	included := 0
	for i := range selected {
		s := &selected[i]
		s.Down = false // a skipped host does not join the repair when it returns
		if s.Skip != "" {
			continue
		}

		at := slices.IndexFunc(hosts, func(h api.DeployHost) bool { return h.Name == s.Name })
		if at >= 0 {
			host := hosts[at]
			if host.Installer && !host.NeedsRepair() {
				s.Skip = "needs no repair"
				continue
			}
			if cause := repairCause(host); cause != "" {
				s.Notes = slices.Insert(s.Notes, 0, "needed a repair: "+cause)
			}
		}
		included++
	}

	// The waves were chosen for all hosts, and may not fit the remaining ones.
	if _, _, err := o.Sizes(included); err != nil {
		o.Waves = api.DefaultRolloutWaves
	}

	// A repair requires no counted requests.
	if !o.AcceptsAllErrors() {
		o.MaxErrors = ""
	}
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
