//go:build unix

package provider

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// deployed is a workspace that deploys to two hosts, whose handler is that of [release].
type deployed struct{ release }

func newDeployed(t *testing.T) deployed { return deployed{newReleaseOf(t, api.DeployKey("web"))} }

func (d deployed) register(a *agent.Agent) {
	definition := fmt.Sprintf(`{"name": "web", "port": 80, "check": {"tcp": %q, "interval": "1s"}}`, d.addr)
	if _, err := a.ServiceRegister(d.t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
		d.t.Fatal(err)
	}
}

func (d deployed) configure(release, more string) {
	if !strings.Contains(more, "watch") {
		more += "\nwatch = \"0s\""
	}
	d.Write(d.t, "main.tf", source+fmt.Sprintf("provider \"gossip\" { address = %q }\n"+
		"resource \"gossip_deploy\" \"web\" {\nservice = \"web\"\nrelease = %q\ndrain = \"0s\"\n%s\n}\n", d.addr, release, more))
}

// runsOnly checks that both hosts run a release, and the runs of handlers since the last call.
func (d deployed) runsOnly(release, runs string) {
	d.t.Helper()
	s, err := d.client.DeployStatus(d.t.Context(), "web")
	if err != nil || s.Complete() != nil || s.Release != release || len(s.Hosts) != 2 || d.runs() != runs {
		d.t.Fatalf("got %+v, %v and the runs %q, want %s and %q", s, err, d.runs(), release, runs)
	}
	d.Write(d.t, "runs", "")
}

func (d deployed) byCommand(req client.DeployRequest) {
	d.t.Helper()
	req.Service, req.Options = "web", api.RolloutOptions{Watch: new(api.Duration), Drain: new(api.Duration)}
	if _, err := client.Deploy(d.t.Context(), client.Config{Addr: d.addr}, req); err != nil {
		d.t.Fatal(err)
	}
}

func TestDeployNamesOverriddenGuards(t *testing.T) {
	t.Parallel()
	d := newDeployed(t)
	for _, a := range d.agents {
		d.register(a)
	}
	d.configure("v1", "min_hosts = 2")
	d.expect(applyNow, "1 added")

	if err := d.client.ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}); err != nil {
		t.Fatal(err)
	}
	d.configure("v2", "force = true")
	d.expect(applyNow, "1 changed", "Warning: force has overridden guards", "guard last-instance, which protects traffic")
}

func TestDeployWaitsForOtherRollouts(t *testing.T) {
	t.Parallel()
	d := newDeployed(t)
	d.register(d.agents[0])
	d.register(d.agents[1])
	for i := range 16 {
		name := fmt.Sprint("other", i)
		if _, err := d.agents[0].ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: fmt.Appendf(nil, `{"name": %q, "port": 81}`, name)}); err != nil {
			t.Fatal(err)
		}
		options := api.RolloutOptions{Service: name, Watch: new(api.Duration(time.Hour)), NoDrain: true, Force: true}
		if _, err := d.client.RolloutStart(t.Context(), api.RolloutStartRequest{Key: name, Value: []byte("1"), Options: options}); err != nil {
			t.Fatal(err)
		}
	}
	d.configure("v1", "min_hosts = 2\ntimeout = \"1s\"")
	d.expect(applyNow, "Error: The deploy has not succeeded", "has not started within 1s")

	d.configure("v1", "min_hosts = 2")
	var out bytes.Buffer
	log, apply := filepath.Join(d.Dir, "log"), d.command(t, "apply", "-auto-approve")
	apply.Stdout, apply.Stderr, apply.Env = &out, &out, append(apply.Env, "TF_LOG_PROVIDER=info", "TF_LOG_PATH="+log)
	if err := apply.Start(); err != nil {
		t.Fatal(err)
	}
	logged := func() string { text, _ := os.ReadFile(log); return string(text) }
	agenttest.Poll(t, "the wait", func() bool { return strings.Contains(logged(), "16 rollouts have not ended") }, logged)
	if _, err := d.client.RolloutControl(t.Context(), api.RolloutControlRequest{Key: "other0", Action: api.RolloutAbort}); err != nil {
		t.Fatal(err)
	}
	err := apply.Wait()
	d.check(out.String(), err, "1 added")
}
