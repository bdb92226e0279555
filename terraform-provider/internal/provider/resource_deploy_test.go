//go:build unix

package provider

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/suggest"
)

func deployWithCore(t *testing.T) (deployed, *core) {
	r, c := withCore(t, "gossip_deploy", api.DeployKey("web"))
	return deployed{r}, c
}

// releaseOf returns a deploy that watches each host for this time.
func releaseOf(name, watch string) string {
	return fmt.Sprintf(`"service": "web", "release": %q, "drain": "0s", "watch": %q`, name, watch)
}

// The hosts follow the configuration, also after other deploys. A destruction leaves them alone.
func TestDeployFollowsTheConfiguration(t *testing.T) {
	t.Parallel()
	d, c := deployWithCore(t)
	c.planFails(releaseOf("latest", "0s"), `"latest" is no release`)
	c.applyFails(releaseOf("v1", "0s")+`, "wait_for_hosts": "0s"`, suggest.Command("gossip service init web"))

	// The apply waits for a service, and then for enough hosts.
	const impatient = `, "min_hosts": 2, "timeouts": {"create": "1s"}`
	c.applyFails(releaseOf("v1", "0s")+impatient, "The timeout of 1s has passed")
	d.register(d.agents[0])
	c.applyFails(releaseOf("v1", "0s")+impatient, "The timeout of 1s has passed")

	d.register(d.agents[1])
	c.applies(toCreate, releaseOf("v1", "0s")+`, "min_hosts": 2`)
	d.runsOnly("v1", "v1 v1")

	c.applyFails(releaseOf("bad", "0s"), "web keeps v1")
	c.has(attributes{"release": "v1", "complete": "false"})
	d.runsOnly("v1", "bad v1")

	// Only a creation waits for min_hosts.
	c.applies(toUpdate, releaseOf("v2", "0s")+`, "min_hosts": 3`)
	wantError(t, c.warnings.String(), "Only 2 hosts have the service")
	d.runsOnly("v2", "v2 v2")

	c.applies(toUpdate, releaseOf("v2", "0s"))
	d.byCommand(client.DeployRequest{Release: "theirs"})
	c.applies(toUpdate, releaseOf("v2", "0s"))
	d.runsOnly("v2", "theirs theirs v2 v2")

	c.imports("web", "drain", "watch")
	if got, errs := c.tryImport("db"); !got.value.IsNull() || errs != "" {
		t.Errorf("a service without a release is imported as %v, with the errors %q", got, errs)
	}

	// Without the agent, the state keeps its release. If its host answers, the plan shows an update.
	c.silence()
	c.plans(noChange, releaseOf("v2", "0s"))
	c.address = loopback.Addr(t)
	c.settings = noRetries
	c.plans(toUpdate, releaseOf("v2", "0s"))
	c.applyFails(releaseOf("v3", "0s"), "Check that the agent is running")
	c.has(attributes{"release": "v2"})

	// When the agent is back, the update installs nothing.
	actions := c.plans(toUpdate, releaseOf("v2", "0s"))
	c.address = d.addr
	if errs := c.applyPlan(actions); errs != "" {
		t.Fatal(errs)
	}

	c.address = loopback.Addr(t)
	c.destroys()
	d.runsOnly("v2", "")
}

// The plan of a new resource does not show the release that the cluster runs.
func TestNewDeployKeepsAnotherRelease(t *testing.T) {
	t.Parallel()
	d, c := deployWithCore(t)
	d.register(d.agents[0])
	d.register(d.agents[1])
	const both = `, "min_hosts": 2`

	// A first release that has failed is not in the way of its repair.
	c.applyFails(releaseOf("bad", "0s")+both, "has not succeeded")
	c.applies(toCreate, releaseOf("v7", "0s")+both)
	d.runsOnly("v7", "bad v7 v7")

	clear(c.state)
	errs := c.applyPlan(c.plans(toCreate, releaseOf("v1", "0s")))
	for _, want := range []string{"the cluster has v7", "terraform import gossip_deploy.NAME web", "`overwrite = true`"} {
		wantError(t, errs, want)
	}
	c.applies(toCreate, releaseOf("v7", "0s"))
	d.runsOnly("v7", "")

	// The plan of a replacement does show it.
	c.taint()
	c.applies(toReplace, releaseOf("v8", "0s"))
	d.runsOnly("v8", "v8 v8")

	clear(c.state)
	c.applies(toCreate, releaseOf("v9", "0s")+`, "overwrite": true`)
	wantError(t, c.warnings.String(), "The cluster had v8")
	d.runsOnly("v9", "v9 v9")
}

// After an interruption, the next apply completes the deploy, or returns to the earlier release.
func TestDeployAfterAnInterruption(t *testing.T) {
	t.Parallel()
	d, c := deployWithCore(t)
	d.register(d.agents[0])
	d.register(d.agents[1])
	const unknown = "The result of the deploy is not known"
	first := releaseOf("v1", "0s") + `, "min_hosts": 2`
	d.interruptCore(c, first, unknown)
	c.applies(toCreate, first)
	d.runsOnly("v1", "v1 v1")

	d.interruptCore(c, releaseOf("v2", "1h"), unknown)
	c.has(attributes{"release": "v1", "complete": "false"})
	c.applies(toUpdate, first)
	d.runsOnly("v1", "v2 v1")

	// The timeout ends only the wait for a deploy that needs an approval.
	paused := releaseOf("v2", "0s") + `, "pause_after": 1`
	c.applyFails(paused+`, "timeouts": {"update": "2s"}`, "The timeout of 2s has passed")
	c.has(attributes{"release": "v1", "complete": "false"})
}
