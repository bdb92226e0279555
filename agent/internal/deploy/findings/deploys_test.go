package findings

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

func problemsOf(s api.DeployStatus) []problems.Problem {
	return problems.Find(problems.Facts{Deploys: Of(nil, []api.DeployStatus{s})})
}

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
	for _, p := range problemsOf(s) {
		got = append(got, string(p.Level)+": "+p.Text)
	}
	if want := []string{
		"warn: web gets traffic on bare, but has no handler for its deploys there",
		"warn: web gets traffic on full, stale, but its release v2@sha256:0123456789ab is not installed there",
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	s.Deploys = []api.Deploy{{Rollout: api.Rollout{State: api.RolloutRunning}}}
	if found := problemsOf(s); len(found) > 0 {
		t.Errorf("during a deploy: %+v", found)
	}
}

func TestReleaseWithoutHosts(t *testing.T) {
	for balanced, want := range map[bool]api.Level{true: api.LevelFault, false: api.LevelWarn} {
		found := problems.Find(problems.Facts{
			Nodes:   api.MembersResponse{Members: []api.Member{{Name: "gone", Status: api.StatusLeft, Tags: map[string]string{"svc:web": "80"}}}},
			Deploys: Of(nil, []api.DeployStatus{{Service: "web", Release: "v1", Balanced: balanced}}),
		})
		if len(found) != 1 || found[0].Level != want || found[0].Code != "no-hosts" || !strings.Contains(found[0].Remedy, "`"+suggest.Command("gossip deploy web -retire")+"`") {
			t.Errorf("balanced %v: %+v", balanced, found)
		}
	}
}

func TestWorkerThatIsReplacedIsNotDown(t *testing.T) {
	for _, c := range []struct {
		port  uint16
		host  api.HostState
		state api.RolloutState
		want  bool
	}{
		{0, api.HostInstalling, api.RolloutRunning, true},
		{80, api.HostInstalling, api.RolloutRunning, false},
		{0, api.HostCritical, api.RolloutRunning, false},
		{0, api.HostInstalling, api.RolloutPromoted, false},
	} {
		s := api.DeployStatus{Service: "mailer", Hosts: []api.DeployHost{{Name: "a", State: c.host}}, Deploys: []api.Deploy{{Rollout: api.Rollout{State: c.state}}}}
		var d service.Decision
		d.Node.Name, d.Instance.Name, d.Instance.Port = "a", "mailer", c.port
		if replacesWorker([]api.DeployStatus{s}, d) != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}
