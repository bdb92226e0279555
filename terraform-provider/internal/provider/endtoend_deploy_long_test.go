//go:build unix && long

package provider

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/suggest"
)

func TestDeployLife(t *testing.T) {
	t.Parallel()
	d := newDeployed(t)
	d.configure("latest", "")
	d.expect("plan", "Error: The deploy is not valid", `"latest" is no release`)
	d.configure("v1", `wait_for_hosts = "0s"`)
	d.expect(applyNow, "Error: The deploy has not succeeded", suggest.Command("gossip service init web"))

	// The services appear while the apply waits.
	d.configure("v1", "min_hosts = 2")
	var out bytes.Buffer
	log, apply := filepath.Join(d.Dir, "log"), d.command(t, "apply", "-auto-approve")
	apply.Stdout, apply.Stderr, apply.Env = &out, &out, append(apply.Env, "TF_LOG_PROVIDER=info", "TF_LOG_PATH="+log)
	if err := apply.Start(); err != nil {
		t.Fatal(err)
	}
	logged := func() string { text, _ := os.ReadFile(log); return string(text) }
	for i, wait := range []string{"no host has a service", "only 1 of 2 hosts"} {
		agenttest.Poll(t, wait, func() bool { return strings.Contains(logged(), wait) }, logged)
		d.register(d.agents[i])
	}
	err := apply.Wait()
	d.check(out.String(), err, "1 added", "a failure cannot be undone")
	d.runsOnly("v1", "v1 v1")

	d.configure("bad", "")
	d.expect(applyNow, "Error: The deploy has not succeeded", "web keeps v1", "cannot unpack")
	d.runsOnly("v1", "bad v1")
	d.configure("v2", "min_hosts = 3")
	d.expect(applyNow, "1 changed", "Only 2 hosts have the service")
	d.runsOnly("v2", "v2 v2")
	d.configure("v2", "")

	d.byCommand(client.DeployRequest{Undo: true})
	d.expect(applyNow, "1 changed", `"v1" -> "v2"`)
	d.runsOnly("v2", "v1 v1 v2 v2")
	d.byCommand(client.DeployRequest{Release: "theirs"})
	d.expect(applyNow, "1 changed", `"theirs" -> "v2"`)
	d.runsOnly("v2", "theirs theirs v2 v2")

	down := d
	down.addr = loopback.Addr(t)
	down.configure("v2", "")
	d.expect("plan", "1 to change", "Warning: The deploy could not be read")
	down.configure("v3", `timeouts = { update = "1s" }`)
	d.expect(applyNow, "Error: The result of the deploy is not known")
	d.configure("v3", "")
	d.expect("plan -refresh=false", `"v2" -> "v3"`)
	d.configure("v2", "")

	d.expect("destroy -auto-approve", "1 destroyed")
	d.runsOnly("v2", "")
	d.expect("import gossip_deploy.web db", "Error: Cannot import non-existent")
	d.expect("import gossip_deploy.web web", "Import successful")
	d.expect(applyNow, "0 added, 1 changed") // only the options
	d.expect("plan", "No changes")
	d.runsOnly("v2", "")
}

func TestDeployInterrupted(t *testing.T) {
	t.Parallel()
	d := newDeployed(t)
	d.register(d.agents[0])
	d.register(d.agents[1])
	interrupt := func() { d.interruptWith("Error: The result of the deploy is not known")() }
	d.configure("v1", "min_hosts = 2")
	interrupt()
	d.expect(applyNow, "1 added")
	d.runsOnly("v1", "v1 v1")

	for _, revert := range []string{applyNow, applyNow + " -refresh=false"} {
		d.configure("v2", `watch = "1h"`)
		interrupt()
		d.configure("v1", "min_hosts = 2")
		d.expect(revert, "1 changed", "false -> true")
		d.runsOnly("v1", "v2 v1")
	}

	d.configure("v2", "pause_after = 1\ntimeouts = { update = \"5s\" }")
	d.expect(applyNow, "Error: The result of the deploy is not known", "The timeout of 5s has passed")
	d.await("the pause", func(now api.Rollout) bool { return now.NeedsApproval })
	d.configure("v2", "pause_after = 1")
	end := d.applyUntilApproval()
	d.resume()
	end("1 changed")
	d.runsOnly("v2", "v2 v2")
}
