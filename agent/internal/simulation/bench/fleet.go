//go:build linux

package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// fleetSettings are those of 'gossip service init', but the handler only stores the release.
const fleetSettings = `service {
  name = "app"
  port = 80
  check {
    tcp      = %q
    interval = "2s"
  }
}
event_handlers       = [%q]
await_entry_handlers = true
`

// testFleet runs a storm and a deploy in twice a large cluster. Above 129 members, agents no longer send
// their entries directly to all.
func (b *bench) testFleet() error {
	process, err := serveTCP("127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = process.Close() }()
	config, kind := filepath.Join(b.dir, "app.hcl"), b.gossip(stormAgents)
	handler := fmt.Sprintf("entry:%s=cat >%s$GOSSIP_SELF_NAME", api.DeployKey("app"), b.installedOn(""))
	if err := os.WriteFile(config, fmt.Appendf(nil, fleetSettings, process.Addr(), handler), 0o600); err != nil {
		return err
	}
	kind.flags = []string{"-config-file=" + config}
	return b.withWeb(min(2*b.set.large, maxMass), func(c *webCluster) error {
		return untilError(c.fill, func() error { return c.storm(noTarget, noTarget) }, c.deploy)
	})(kind)
}

// installedOn returns the file in which the handler of an agent stores the release.
func (b *bench) installedOn(name string) string { return filepath.Join(b.dir, "release-"+name) }

// deploy runs 'gossip deploy' with its defaults, and tests what its exit code promises.
func (c *webCluster) deploy() error {
	const release = "v1"
	var took time.Duration
	stale := 0
	err := c.watched("deploy", func() error {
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
		return untilError(func() error { return c.await("app", len(c.all)) }, c.allPass)
	})
	if err == nil {
		c.add(c.row("deploy, time of the command"), "s", noTarget, took.Seconds())
		c.add(c.row("hosts without the release at its end"), "", atMost(0), float64(stale))
	}
	return err
}
