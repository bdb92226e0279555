package problems

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/bundle"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
)

const checkDeploys = "deploys"

// addDeploys adds the services that do not run their release, or may answer with another one.
func (l *list) addDeploys(services []api.DeployStatus) {
	for _, s := range services {
		if WithoutHosts(s) {
			l.addWithoutHosts(s)
		}
		l.addDifferences(s)
		l.addDrift(s)
		if s.Unfinished() != nil {
			continue
		}
		var unhandled, behind []string
		for _, h := range s.Hosts {
			switch {
			case !h.Serves, h.State.LeftOut(), h.State == api.HostOutdated: // the last two cannot report their release
			case h.State == api.HostNoHandler:
				unhandled = append(unhandled, h.Name)
			case h.Release != s.Release, h.Files != s.Files, h.State == api.HostInstalling, h.State == api.HostFailed, installedOther(h):
				behind = append(behind, h.Name)
			}
		}
		if len(unhandled) > 0 {
			l.add("service "+s.Service+" has hosts without its handler", s.Service, finding(api.LevelWarn, codes.HandlerMissing, checkDeploys,
				"run `sudo gossip service init "+phrase.Argument(s.Service, "NAME")+" ...` there",
				"%s gets traffic on %s, but has no handler for its deploys there", s.Service, phrase.Some(unhandled)))
		}
		if len(behind) > 0 {
			l.add("service "+s.Service+" has hosts without its release", s.Service, finding(api.LevelWarn, codes.ReleaseMissing, checkDeploys,
				runAdvice("deploy", s.Service, "NAME"),
				"%s gets traffic on %s, but its release %s is not installed there", s.Service, phrase.Some(behind), bundle.Name(s.Release, s.Files)))
		}
	}
}

// replacesWorker reports whether a running deploy is replacing an instance without a port. That is no
// outage: the old worker may finish a long job, and new jobs wait in their queue.
func replacesWorker(deploys []api.DeployStatus, d service.Decision) bool {
	return d.Instance.Port == 0 && slices.ContainsFunc(deploys, func(s api.DeployStatus) bool {
		deploy := s.Unfinished()
		return s.Service == d.Instance.Name && deploy != nil && deploy.State == api.RolloutRunning &&
			slices.ContainsFunc(s.Hosts, func(h api.DeployHost) bool { return h.Name == d.Node.Name && h.State == api.HostInstalling })
	})
}

// installedOther reports whether the last install of a host runs, but is not that of its agent.
func installedOther(h api.DeployHost) bool {
	return h.Observed != nil && h.Observed.Failure() == nil && h.Observed.Release != "" && h.Observed.Release != h.Release
}

// WithoutHosts reports whether a service has a release that no host can run.
func WithoutHosts(s api.DeployStatus) bool { return s.Release != "" && len(s.Hosts) == 0 }

func (l *list) addWithoutHosts(s api.DeployStatus) {
	name := phrase.Argument(s.Service, "NAME")
	f := finding(api.LevelWarn, codes.NoHosts, checkDeploys,
		"start its hosts, or run `sudo gossip service init "+name+" ...` on another; if it is no longer needed, run `gossip deploy "+name+" -retire`",
		"%s has the release %s, but no host", s.Service, bundle.Name(s.Release, s.Files))
	if s.Balanced {
		f.Level, f.Text = api.LevelFault, f.Text+", and a load balancer uses it"
	}
	l.add("service "+s.Service+" has no host", s.Service, f)
}

// Retired reports whether a key without a value is that of a service whose release was deleted after
// its last deploy. The list has the newest rollout first.
func Retired(list []api.Rollout, key string) bool {
	i := slices.IndexFunc(list, func(r api.Rollout) bool { return r.Key == key })
	return i >= 0 && phrase.Service(key) != "" && list[i].State.Ended() &&
		(list[i].StableVersion != 0 || list[i].State != api.RolloutRolledBack)
}
