package problems

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

const checkDeploys = "deploys"

// addDeploys warns of hosts that serve a deployed service, but may answer with another release.
func (l *list) addDeploys(services []api.DeployStatus) {
	for _, s := range services {
		if s.Unfinished() != nil {
			continue
		}
		var unhandled, behind []string
		for _, h := range s.Hosts {
			switch {
			case !h.Serves, h.State.LeftOut(), h.State == api.HostOutdated: // the last two cannot report their release
			case h.State == api.HostNoHandler:
				unhandled = append(unhandled, h.Name)
			case h.Release != s.Release, h.State == api.HostInstalling, h.State == api.HostFailed:
				behind = append(behind, h.Name)
			}
		}
		if len(unhandled) > 0 {
			l.add("service "+s.Service+" has hosts without its handler", s.Service, finding(api.LevelWarn, checkDeploys,
				"run `sudo gossip service init "+phrase.Argument(s.Service, "NAME")+" ...` there",
				"%s gets traffic on %s, but has no handler for its deploys there", s.Service, phrase.Some(unhandled)))
		}
		if len(behind) > 0 {
			l.add("service "+s.Service+" has hosts without its release", s.Service, finding(api.LevelWarn, checkDeploys,
				runAdvice("deploy", s.Service, "NAME"),
				"%s gets traffic on %s, but its release %s is not installed there", s.Service, phrase.Some(behind), phrase.Release(s.Release)))
		}
	}
}
