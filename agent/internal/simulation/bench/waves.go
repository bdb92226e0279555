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

const (
	// deploysInRow is the number of deploys in the largest cluster.
	deploysInRow = 3
	// afterDeploy is how long the agents still work for a deploy after its command has ended.
	afterDeploy = 10 * time.Second
)

// testSlowInstalls deploys to half a large cluster, whose hosts need time for a release.
func (b *bench) testSlowInstalls() error {
	return b.withApp(b.set.large/2, "sleep 2; ", func(c *webCluster) error {
		took, err := c.deploy("v1")
		if err == nil {
			c.add(c.row("an install of 2 s, time of the command"), "s", atMost(55), took.Seconds())
		}
		return err
	})
}

// testScaling compares the deploys in twice a large cluster with one in a tenth of that.
func (b *bench) testScaling() error {
	many := min(2*b.set.large, maxMass)
	few := max(many/10, steadyInstances)
	small, err := b.deployCost(few, 1, noTarget)
	if err != nil {
		return err
	}
	large, err := b.deployCost(many, deploysInRow, atMost(60))
	if err == nil {
		b.add(fmt.Sprintf("CPU time of each agent, %d agents against %d", many, few), "times", atMost(4), large/small)
	}
	return err
}

// deployCost runs some deploys in a cluster of n agents. It returns the median milliseconds of
// processor time that one agent needs for one deploy, above those of an idle agent. goal is for the
// time of the command.
func (b *bench) deployCost(n, deploys int, goal target) (cost float64, err error) {
	err = b.withApp(n, "", func(c *webCluster) error {
		return c.whilePolling("deploys", func() (err error) {
			cost, err = c.timeDeploys(n, deploys, goal)
			return err
		})
	})
	return cost, err
}

// timeDeploys measures the n agents at rest, and then during each deploy. It adds rows for each
// deploy, and returns the median milliseconds of processor time that a deploy adds to one agent.
func (c *webCluster) timeDeploys(n, deploys int, goal target) (float64, error) {
	idle, err := c.cpuDuring(func() error {
		c.sleep(settleTime)
		return nil
	})
	if err != nil {
		return 0, err
	}

	var costs []float64
	for k := range deploys {
		var took time.Duration
		began := time.Now()
		used, err := c.cpuDuring(func() (err error) {
			took, err = c.deploy(fmt.Sprint("v", 1+k))
			c.sleep(afterDeploy)
			return err
		})
		if err != nil {
			return 0, err
		}

		// Subtract what idle agents would have used in the same time.
		baseline := ms(idle) * time.Since(began).Seconds() / settleTime.Seconds()
		costs = append(costs, (ms(used)-baseline)/float64(n))
		c.add(c.row("time of the command"), "s", goal, took.Seconds())
		c.add(c.row("CPU time of each for one deploy, above idle"), "ms", noTarget, costs[k])
	}
	return median(costs), nil
}

// withApp runs f with n agents that have the service app. It is set up as by 'gossip service init', but
// the handler only runs the commands in install, and stores the release.
func (b *bench) withApp(n int, install string, f func(*webCluster) error) error {
	listener, err := serveTCP("127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }()
	definition := fmt.Sprintf(`{"Name": "app", "Port": 80, "Check": {"TCP": %q, "Interval": "2s"}}`, listener.Addr())

	kind := b.gossip(stormAgents)
	kind.flags = []string{
		fmt.Sprintf("-event-handler=entry:%s=%scat >%s$GOSSIP_SELF_NAME",
			api.DeployKey("app"), install, b.installedOn(n, "")),
		"-await-entry-handlers",
	}

	return b.withWeb(n, func(c *webCluster) error {
		c.checks = fleetChecks
		register := func() error {
			return inParallel(c.all, func(i int) error {
				_, _, err := c.call(i, http.MethodPut, "agent/service/register", definition)
				return err
			})
		}
		serving := func() error { return c.awaitEverywhere("app") }
		// All instances must pass before f, and again after it.
		return untilError(register, serving, c.fill, func() error { return f(c) }, serving, c.allPass)
	})(kind)
}

// installedOn returns the file in which the handler of one of n agents stores the release.
func (b *bench) installedOn(n int, name string) string {
	return filepath.Join(b.dir, fmt.Sprintf("release-%d-%s", n, name))
}

// deploy runs 'gossip deploy' with its defaults, and returns its duration. It fails unless each
// agent has installed the release when the command ends.
func (c *webCluster) deploy(release string) (time.Duration, error) {
	progress("%s", c.row("deploy of "+release))
	began := time.Now()
	args := []string{"deploy", "-rpc-addr=" + c.agents[1].rpcAddr.String(), "app", release}
	cmd := exec.CommandContext(c.ctx, c.kind.path, args...) //nolint:gosec // the measured program
	if out, err := c.output(1, cmd); err != nil {
		return 0, fmt.Errorf("gossip deploy: %w: %s", err, out)
	}
	took := time.Since(began)

	return took, inTurn(c.agents, func(a *agent) error {
		text, err := os.ReadFile(c.installedOn(len(c.agents), a.name))
		if string(text) != release {
			return cmp.Or(err, fmt.Errorf("%s has %q after the deploy of %s", a.name, text, release))
		}
		return nil
	})
}
