package findings

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// addDeploys adds the services that do not run their release, or may answer with another one.
func (l *list) addDeploys(services []api.DeployStatus) {
	for _, s := range services {
		if WithoutHosts(s) {
			l.addWithoutHosts(s)
		}
		l.addDifferences(s)
		l.addDrift(s)
		if s.Unfinished() == nil { // during a deploy, hosts are expected to have different releases
			l.addHostsWithoutRelease(s)
		}
	}
}

// addHostsWithoutRelease warns about hosts that get traffic for a service, but lack its release or
// the handler that would install it.
func (l *list) addHostsWithoutRelease(s api.DeployStatus) {
	var unhandled, behind []string
	for _, h := range s.Hosts {
		// Skip hosts that are down or in maintenance (LeftOut), or that run Serf.
		cannotReport := h.State.LeftOut() || h.State == api.HostOutdated
		if !h.Serves || cannotReport {
			continue
		}

		otherRelease := h.Release != s.Release || h.Files != s.Files
		notInstalled := h.State == api.HostInstalling || h.State == api.HostFailed
		switch {
		case h.State == api.HostNoHandler:
			unhandled = append(unhandled, h.Name)
		case otherRelease || notInstalled || installedOther(h):
			behind = append(behind, h.Name)
		}
	}

	if len(unhandled) > 0 {
		remedy := "run `" +
			suggest.Command("gossip service init", phrase.Argument(s.Service, "NAME"), "...") + "` there"
		f := problems.NewFinding(api.LevelWarn, codes.HandlerMissing, checkDeploys, remedy,
			"%s gets traffic on %s, but has no handler for its deploys there", s.Service, phrase.Some(unhandled))
		l.Add("service "+s.Service+" has hosts without its handler", s.Service, f)
	}
	if len(behind) > 0 {
		remedy := problems.RunAdvice(suggest.Command("gossip deploy", phrase.Argument(s.Service, "NAME")))
		f := problems.NewFinding(api.LevelWarn, codes.ReleaseMissing, checkDeploys, remedy,
			"%s gets traffic on %s, but its release %s is not installed there",
			s.Service, phrase.Some(behind), bundle.Name(s.Release, s.Files))
		l.Add("service "+s.Service+" has hosts without its release", s.Service, f)
	}
}

// replacesWorker reports whether a running deploy is replacing an instance without a port. That is no
// outage: the old worker may finish a long job, and new jobs wait in their queue.
func replacesWorker(deploys []api.DeployStatus, d service.Decision) bool {
	if d.Instance.Port != 0 {
		return false
	}

	installsHere := func(h api.DeployHost) bool { return h.Name == d.Node.Name && h.State == api.HostInstalling }
	return slices.ContainsFunc(deploys, func(s api.DeployStatus) bool {
		deploy := s.Unfinished()
		running := deploy != nil && deploy.State == api.RolloutRunning
		return s.Service == d.Instance.Name && running && slices.ContainsFunc(s.Hosts, installsHere)
	})
}

// installedOther reports whether a host runs its last install without a failure, but that install
// has another release than its agent reports.
func installedOther(h api.DeployHost) bool {
	if h.Observed == nil || h.Observed.Failure() != nil {
		return false
	}
	return h.Observed.Release != "" && h.Observed.Release != h.Release
}

// WithoutHosts reports whether a service has a release that no host can run.
func WithoutHosts(s api.DeployStatus) bool { return s.Release != "" && len(s.Hosts) == 0 }

func (l *list) addWithoutHosts(s api.DeployStatus) {
	name := phrase.Argument(s.Service, "NAME")
	f := problems.NewFinding(api.LevelWarn, codes.NoHosts, checkDeploys,
		"start its hosts, or run `"+suggest.Command("gossip service init", name, "...")+"` on another; "+
			"if it is no longer needed, run `"+suggest.Command("gossip deploy", name, "-retire")+"`",
		"%s has the release %s, but no host", s.Service, bundle.Name(s.Release, s.Files))
	if s.Balanced {
		f.Level = api.LevelFault
		f.Text += ", and a load balancer uses it"
	}
	l.Add("service "+s.Service+" has no host", s.Service, f)
}

// Retired reports whether a key without a value is that of a service whose release was deleted after
// its last deploy. The list has the newest rollout first.
func Retired(list []api.Rollout, key string) bool {
	i := slices.IndexFunc(list, func(r api.Rollout) bool { return r.Key == key })
	if i < 0 || phrase.Service(key) == "" {
		return false
	}

	// After a first deploy that was rolled back, the key has no value either, but never had one.
	latest := list[i]
	firstDeployFailed := latest.StableVersion == 0 && latest.State == api.RolloutRolledBack
	return latest.State.Ended() && !firstDeployFailed
}
