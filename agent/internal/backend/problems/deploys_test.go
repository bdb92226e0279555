package problems

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
)

func TestDeployWarnings(t *testing.T) {
	release := "v2@sha256:" + strings.Repeat("0123456789abcdef", 4)
	s := api.DeployStatus{Service: "web", Release: release, Hosts: []api.DeployHost{
		{Name: "good", State: api.HostReady, Release: release, Serves: true},
		{Name: "unchecked", State: api.HostNoCheck, Release: release, Serves: true},
		{Name: "new", State: api.HostInstalling, Release: release},
		{Name: "silent", State: api.HostDown, Serves: true},
		{Name: "earlier", State: api.HostOutdated, Serves: true},
		{Name: "bare", State: api.HostNoHandler, Serves: true},
		{Name: "full", State: api.HostFailed, Release: release, Serves: true},
		{Name: "stale", State: api.HostReady, Release: "v1", Serves: true},
	}}
	var got []string
	for _, p := range Find(Facts{Deploys: []api.DeployStatus{s}}) {
		got = append(got, string(p.Level)+": "+p.Text)
	}
	if want := []string{
		"warn: web gets traffic on bare, but has no handler for its deploys there",
		"warn: web gets traffic on full, stale, but its release v2@sha256:0123456789ab is not installed there",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.Deploys = []api.Deploy{{Rollout: api.Rollout{State: api.RolloutRunning}}}
	if found := Find(Facts{Deploys: []api.DeployStatus{s}}); len(found) > 0 {
		t.Errorf("during a deploy: %+v", found)
	}
}
