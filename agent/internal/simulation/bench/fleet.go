//go:build linux

package bench

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// fleetChecks is the number of checks of each agent in the storm. Each agent applies each change, so the
// machine has about the work of testStorm with half as many agents.
const fleetChecks = 2

// testFleet runs a storm and a deploy in twice a large cluster. Above 129 members, agents no longer send
// their entries directly to all.
func (b *bench) testFleet() error {
	kind := b.gossip(stormAgents)
	kind.flags = []string{ // as after 'gossip service init', but the handler only stores the release
		fmt.Sprintf("-event-handler=entry:%s=cat >%s$GOSSIP_SELF_NAME", api.DeployKey("app"), b.installedOn("")), "-await-entry-handlers",
	}
	return b.withWeb(min(2*b.set.large, maxMass), func(c *webCluster) error {
		c.checks = fleetChecks
		step := func(name string, f func() error) func() error {
			return func() error {
				progress("fleet: %s", name)
				return f()
			}
		}
		return untilError(step("services", c.fill), step("storm", func() error { return c.storm(noTarget, noTarget) }), step("deploy", c.deploy))
	})(kind)
}

// installedOn returns the file in which the handler of an agent stores the release.
func (b *bench) installedOn(name string) string { return filepath.Join(b.dir, "release-"+name) }

// deploy runs 'gossip deploy' with its defaults, and tests what its exit code promises.
func (c *webCluster) deploy() error {
	const release = "v1"
	process, err := serveTCP("127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = process.Close() }()
	definition := fmt.Sprintf(`{"Name": "app", "Port": 80, "Check": {"TCP": %q, "Interval": "2s"}}`, process.Addr())
	err = each(c.all, func(i int) error {
		_, _, err := c.call(i, http.MethodPut, "agent/service/register", definition)
		return err
	})
	if err = cmp.Or(err, c.awaitEverywhere("app")); err != nil {
		return err
	}
	var took time.Duration
	stale := 0
	err = c.watched("deploy", func() error {
		began := time.Now()
		cmd := exec.CommandContext(c.ctx, c.kind.path, "deploy", "-rpc-addr="+c.agents[1].rpcAddr.String(), "app", release) //nolint:gosec // the measured program
		if out, err := c.output(1, cmd); err != nil {
			return fmt.Errorf("gossip deploy: %w: %s", err, out)
		}
		took = time.Since(began)
		for _, a := range c.agents {
			if text, _ := os.ReadFile(c.installedOn(a.name)); string(text) != release {
				stale++
			}
		}
		return untilError(func() error { return c.awaitEverywhere("app") }, c.allPass)
	})
	if err == nil {
		c.add(c.row("deploy, time of the command"), "s", noTarget, took.Seconds())
		c.add(c.row("hosts without the release at its end"), "", atMost(0), float64(stale))
	}
	return err
}
