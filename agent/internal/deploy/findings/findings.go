// Package findings decides which rollouts and deploys need attention, for 'gossip status' and the web
// page. Like package problems, it is pure, and uses only answers of the RPC protocol.
package findings

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Values of api.Finding.Check.
const (
	checkRollouts = "rollouts"
	checkDeploys  = "deploys"
)

type list struct{ problems.List }

// Of returns the part of problems.Facts for these rollouts and deployed services.
func Of(rollouts []api.Rollout, services []api.DeployStatus) problems.Deploys {
	var l list
	l.addRollouts(rollouts)
	l.addUnhandled(rollouts)
	l.addDeploys(services)
	return problems.Deploys{
		Problems: l.List,
		Replaces: func(d service.Decision) bool { return replacesWorker(services, d) },
	}
}

// addUnhandled warns about hosts that get traffic for the service of a rollout, but do not apply its key.
func (l *list) addUnhandled(rollouts []api.Rollout) {
	for _, r := range rollouts {
		if len(r.Unhandled) == 0 {
			continue
		}

		name := r.Options.Service
		remedy := "add the handler there; if those hosts need none, leave them out of the next rollout with -tag or -node"
		f := problems.NewFinding(api.LevelWarn, codes.HandlerMissing, checkRollouts, remedy,
			"%s gets traffic on %s, but has no handler or template for %s there", name, phrase.Some(r.Unhandled), r.Key)
		l.Add("service "+name+" has hosts without a handler for "+r.Key, name, f)
	}
}

// addRollouts warns about rollouts that are paused or rolling back.
func (l *list) addRollouts(rollouts []api.Rollout) {
	for _, r := range rollouts {
		if r.State.Ended() || r.State == api.RolloutRunning {
			continue
		}

		title := fmt.Sprintf("the rollout of %s is %s", r.Key, r.State)
		remedy := problems.RunAdvice(suggest.Command("gossip rollout status", phrase.Argument(r.Key, "KEY")))
		if r.Options.Deploy {
			title = fmt.Sprintf("the deploy of %s is %s", r.Options.Service, r.State)
			remedy = problems.RunAdvice(suggest.Command("gossip deploy", phrase.Argument(r.Options.Service, "NAME")))
		}

		code := codes.RollingBack
		if r.State == api.RolloutPaused {
			code = codes.RolloutPaused
			remedy += ", then `" +
				suggest.Command("gossip rollout resume") + "` or `abort` with the ID " + r.ID
		}
		l.Add(title, r.ID, problems.NewFinding(api.LevelWarn, code, checkRollouts, remedy, "%s: %s", title, r.Reason))
	}
}
