package findings

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
)

func TestDriftOnlyWarns(t *testing.T) {
	t.Parallel()
	host := func(name string, state api.HostState, drift ...api.Drift) api.DeployHost {
		return api.DeployHost{Name: name, State: state, Install: &api.InstallStatus{Drift: drift}}
	}
	stopped := api.Drift{Part: "db", Text: "db is stopped", Age: api.Duration(time.Minute)}
	kept := api.Drift{Part: "queue", Text: "queue is outdated", Remedy: "recreate it", Age: stopped.Age}
	s := api.DeployStatus{Service: "web", Release: "v2", Hosts: []api.DeployHost{
		host("a", api.HostReady, stopped, kept), host("b", api.HostReady, stopped, api.Drift{Text: "brief"}), host("c", api.HostMaintenance, stopped),
	}}
	var got []string
	for _, p := range problemsOf(s) {
		got = append(got, fmt.Sprintf("%s %s %s: %s", p.Level, p.Code, p.Text, p.Remedy))
	}
	want := []string{
		"warn drift web on a, b: db is stopped: run `" + suggest.Command("gossip deploy web v2") + "` to repair it",
		"warn drift web on a: queue is outdated: recreate it",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
