package findings

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

// seen returns a host with the parts app and worker, of which one differs.
func seen(part string, code api.DifferenceCode, seconds int) api.DeployHost {
	return api.DeployHost{State: api.HostDiffers, Observed: &api.Observation{
		Parts:       []api.Part{{Name: "app"}, {Name: "worker"}},
		Differences: []api.Difference{{Code: code, Part: part, Text: part + " is " + string(code), Age: api.Duration(time.Duration(seconds) * time.Second)}},
	}}
}

func TestDifferences(t *testing.T) {
	t.Parallel()
	type hosts = []api.DeployHost
	worker := func(code api.DifferenceCode) api.DeployHost { return seen("worker", code, 30) }
	stopped, good, resting := worker(api.DifferenceStopped), worker(""), worker(api.DifferenceImage)
	good.Observed.Differences, resting.State = nil, api.HostMaintenance
	onlyApp := api.DeployHost{Observed: &api.Observation{Parts: []api.Part{{Name: "app"}}}}
	const one = " part-down web on h0: worker is stopped"
	for name, tt := range map[string]struct {
		hosts hosts
		want  string
	}{
		"brief":              {hosts{seen("app", api.DifferenceImage, 29)}, ""},
		"starting":           {hosts{worker(api.DifferenceStarting)}, ""},
		"one host":           {hosts{stopped, good}, "warn" + one},
		"all hosts":          {hosts{stopped, stopped}, "fault part-down web on h0, h1: worker is stopped"},
		"all, in two ways":   {hosts{stopped, worker(api.DifferenceCrashing)}, "fault" + one + "; also affected: h1"},
		"all, one briefly":   {hosts{stopped, seen("worker", api.DifferenceStopped, 1)}, "warn" + one},
		"all included hosts": {hosts{stopped, resting, {State: api.HostDown}}, "fault" + one},
		"all with the part":  {hosts{stopped, onlyApp}, "fault" + one},
		"one is unobserved":  {hosts{stopped, {State: api.HostReady}}, "warn" + one},
		"two parts":          {hosts{stopped, seen("app", api.DifferenceMissing, 30)}, "warn" + one + "|warn part-down web on h1: app is missing"},
		"image":              {hosts{good, worker(api.DifferenceImage)}, "fault wrong-image web on h1: worker is wrong-image"},
		"one-shot":           {hosts{worker(api.DifferenceOneShot)}, "warn one-shot-failed web on h0: worker is one-shot-failed"},
		"tolerated":          {hosts{worker(api.DifferenceTolerated)}, "warn tolerated web on h0: worker is tolerated"},
		"unknown":            {hosts{worker(api.DifferenceUnknown)}, "warn not-known it is not known what runs for web on h0: worker is not-known"},
	} {
		for i := range tt.hosts {
			tt.hosts[i].Name = fmt.Sprint("h", i)
		}
		for _, state := range []api.RolloutState{api.RolloutPromoted, api.RolloutPaused} {
			s := api.DeployStatus{Service: "web", Release: "v2", Hosts: tt.hosts, Deploys: []api.Deploy{{Rollout: api.Rollout{State: state}}}}
			var got []string
			for _, p := range problemsOf(s) {
				got = append(got, fmt.Sprintf("%s %s %s", p.Level, p.Code, p.Text))
				repairs := state.Ended() && name != "tolerated" && name != "unknown"
				if strings.Contains(p.Remedy, "`"+suggest.Command("gossip deploy web v2")+"`") != repairs || p.Subject != "web" {
					t.Errorf("%s, %s: %+v", name, state, p)
				}
			}
			if strings.Join(got, "|") != tt.want {
				t.Errorf("%s, %s: got %q, want %q", name, state, got, tt.want)
			}
		}
	}
}
