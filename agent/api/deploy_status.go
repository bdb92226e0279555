package api

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Commands of deploys. A deploy itself is a rollout with RolloutOptions.Deploy: see client.Deploy.
const (
	CommandDeployStatus   = "x-gossip-deploy-status"   // which release of a service runs where
	CommandDeployAnnounce = "x-gossip-deploy-announce" // set DeployStatus.Requested
	CommandDeployLog      = "x-gossip-deploy-log"      // read the log of a release that has failed
	CommandDeployRetire   = "x-gossip-deploy-retire"   // delete the release of a service without hosts
)

// DeployStatusRequest asks the hosts of a service what they run. Without a name, it asks about each
// service that has a release.
type DeployStatusRequest struct {
	Service string
	// Requests also asks the load balancers, for DeployStatus.FailedShare.
	Requests bool `codec:",omitempty"`
	// CompareTag asks for DeployStatus.TagMoved, which can take some seconds. It requires Service, and
	// the right to deploy it.
	CompareTag bool `codec:",omitempty"`
}

// DeployStatusResponse is sorted by name.
type DeployStatusResponse struct {
	Services []DeployStatus `json:"services"`
}

// DeployAnnounceRequest makes earlier deploys of other releases give way. Hosts whose handler has
// failed run it again at once. The response is Done.
type DeployAnnounceRequest struct {
	Service, Release string
	Files            string `codec:",omitempty"` // as in DeployStatus
	// Repairs leaves out the hosts that need a repair, because that drains them first.
	Repairs bool `codec:",omitempty"`
}

// DeployLogRequest asks a host on which the deploy with an ID has failed. The response is a DeployLog.
type DeployLogRequest struct{ Service, ID, Host string }

// DeployLog has the last lines that a failed release has printed. They are not safe for a terminal.
type DeployLog struct {
	Host string `json:"host"`
	Text string `json:"text"`
	// Encrypted means that only a key of the service can read Text.
	Encrypted bool `json:"encrypted,omitempty"`
	// File is where the host has saved more of the log, which only root can read, or "".
	File string `json:"file,omitempty"`
}

// DeployRetireRequest deletes the release of a service, and its protection. The response is Done.
type DeployRetireRequest struct{ Service string }

// DeployStatus is the state of the deploys of one service.
type DeployStatus struct {
	Service string `json:"service"`
	// Release is the stable value of DeployKey, or "". A text that is too long for a release is cut.
	Release string `json:"release"`
	// Files identifies the files of the release and their key, or is "". With files, Release is only the tag.
	Files     string `json:"files,omitempty"`
	Protected bool   `json:"protected"`
	// Requested is the release that was announced last. It may be forgotten after an hour.
	Requested      string `json:"requested,omitempty"`
	RequestedFiles string `json:"requested_files,omitempty"`
	// Refusal is why no deploy can start now, with the remedy.
	Refusal string       `json:"refusal,omitempty"`
	Hosts   []DeployHost `json:"hosts"`   // sorted by name
	Deploys []Deploy     `json:"deploys"` // newest first
	// Balanced means that a load balancer uses the service.
	Balanced bool `json:"balanced,omitempty"`
	// FailedShare is the share of the recent requests that got 5xx or no answer. It is 0 without
	// DeployStatusRequest.Requests, and for a few stray errors.
	FailedShare float64 `json:"failed_share,omitempty"`
	// TagMoved has the hosts for which the tag of Release names another build than they have installed.
	// It is set only for DeployStatusRequest.CompareTag.
	TagMoved []string `json:"tag_moved,omitempty"`
}

// Unfinished returns the deploy that has not ended, or nil.
func (s DeployStatus) Unfinished() *Deploy {
	for i, d := range s.Deploys {
		if !d.State.Ended() {
			return &s.Deploys[i]
		}
	}
	return nil
}

// Complete returns nil if no deploy is in progress, and each host runs the release with its files.
// Hosts that are down or in maintenance are left out. Otherwise the error has the reason. If several
// hosts are behind, the error explains only the first.
func (s DeployStatus) Complete() error {
	unfinished := s.Unfinished()
	switch {
	case unfinished != nil:
		return fmt.Errorf("the deploy of %s is %s", cmp.Or(unfinished.Release, s.Service), unfinished.State)
	case s.Refusal != "":
		return errors.New(s.Refusal)
	case s.Release == "":
		return fmt.Errorf("%s has no release", s.Service)
	}

	var behind []DeployHost
	for _, h := range s.Hosts {
		upToDate := h.Runs(s.Release) && h.Files == s.Files
		if !upToDate && !h.State.LeftOut() {
			behind = append(behind, h)
		}
	}
	if len(behind) == 0 {
		return nil
	}

	more := ""
	if len(behind) > 1 {
		more = fmt.Sprintf(" and %d more", len(behind)-1)
	}
	return fmt.Errorf("%s is the release of %s, but is not ready on %s%s (%s)",
		s.Release, s.Service, behind[0].Name, more, whyBehind(behind[0], s.Release))
}

// whyBehind explains why a host does not count as running the stable release and its files.
func whyBehind(h DeployHost, release string) string {
	if h.State != HostReady {
		return strings.TrimSuffix(string(h.State)+": "+h.Detail, ": ")
	}
	if unknown := h.Observed.Find(DifferenceUnknown); unknown != nil {
		return "not known: " + unknown.Text
	}
	if h.Release == release {
		return "it still has other files"
	}
	return "it still has " + cmp.Or(h.Release, "no release")
}

// Deploy is a rollout of DeployKey, without its members.
type Deploy struct {
	Rollout
	// Release is "" if the value is no longer kept, or if the caller may not read it.
	Release string `json:"release"`
	Files   string `json:"files,omitempty"` // as in DeployStatus
	// ReturnFailed has the hosts on which the rollback has failed.
	ReturnFailed []string `json:"return_failed,omitempty"`
}

// HostState is the state of a service on one host, as far as deploys are concerned.
type HostState string

// The values of HostState.
const (
	HostReady      HostState = "ready"      // its handlers have succeeded, and no check is critical
	HostInstalling HostState = "installing" // its handlers have not finished
	HostFailed     HostState = "failed"     // a handler has failed
	HostCritical   HostState = "critical"   // its handlers have succeeded, but its instances do not pass
	HostDiffers    HostState = "differs"    // its handlers and checks succeed, but see DeployHost.Observed

	HostDown        HostState = "down" // or it does not answer
	HostMaintenance HostState = "maintenance"

	HostNoHandler HostState = "no-handler"
	HostNoCheck   HostState = "no-check"
	HostOutdated  HostState = "old-agent" // it runs Serf
)

// LeftOut reports whether a deploy succeeds without the host.
func (s HostState) LeftOut() bool { return s == HostDown || s == HostMaintenance }

// DeployHost is a member with instances of a service.
type DeployHost struct {
	Name  string    `json:"name"`
	State HostState `json:"state"`
	// Release is what its handlers have installed, or are to install. It is "" if that is not known.
	Release string `json:"release,omitempty"`
	Files   string `json:"files,omitempty"` // of Release, as in DeployStatus
	// Detail is the output of the handler or check that fails.
	Detail string `json:"detail,omitempty"`
	Serves bool   `json:"serves"` // an instance can take requests
	// Installer means that it has the handler of 'gossip service init'. Restarts and repairs
	// require that.
	Installer bool `json:"installer,omitempty"`
	// Observed is nil if it is not known what runs: with a handler of the user, for a program
	// without a unit, and until an install has succeeded.
	Observed *Observation `json:"observed,omitempty"`
	// Install is nil if there is nothing to add, or if the record of the install lacks the details.
	Install *InstallStatus `json:"install,omitempty"`
	// Accepts is nil for a host without keys, which installs each tag, and no files.
	Accepts *Acceptance `json:"accepts,omitempty"`
}

// Acceptance says which releases a host with keys installs.
type Acceptance struct {
	Keys []string `json:"keys"` // the IDs of those that it can read
	// AnyTag means that the host accepts each tag without files. That ends with its first install with
	// files. Then it accepts only Tag, its last tag, until one release with files has replaced another.
	AnyTag bool   `json:"any_tag,omitempty"`
	Tag    string `json:"tag,omitempty"`
}

// Runs reports whether the host has installed a release, and its checks and observation confirm that.
func (h DeployHost) Runs(release string) bool {
	return h.State == HostReady && h.Release == release && h.Observed.Find(DifferenceUnknown) == nil
}

// NeedsRepair reports whether a deploy of the stable release installs it again on the host.
func (h DeployHost) NeedsRepair() bool {
	if !h.Installer {
		return false
	}

	repairableDrift := slices.ContainsFunc(h.Drift(), Drift.Repairable)
	switch h.State {
	case HostFailed, HostDiffers:
		return true
	case HostCritical:
		return repairableDrift || h.Observed.Failure() != nil
	case HostReady:
		return repairableDrift
	default:
		return false
	}
}
