//go:build linux

package bench

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"os/exec"
	"path/filepath"
)

// peerKey encrypts the gossip of Serf and Consul. It has the length of an invitation's key. The sites
// of Consul need a common one.
var peerKey = func() string {
	key := make([]byte, 32)
	_, _ = rand.Read(key)
	return base64.StdEncoding.EncodeToString(key)
}()

func (c *cluster) configDir(i int) string { return c.dataDir(i) + ".d" }

// invite lets 'gossip init' and 'gossip join' write the files of the first n agents, if they have none.
// Call it before a measurement that includes the start of an agent.
func (c *cluster) invite(n int) error {
	if c.kind.label != gossip || c.kind.plain {
		return nil // these agents get all settings from flags
	}

	for ; c.invited < n; c.invited++ {
		i := c.invited
		args := []string{"join", "@" + filepath.Join(c.configDir(0), "invitation")}
		if i == 0 {
			args = []string{"init", "bench"}
			for seed := range 1 + c.seeds {
				args = append(args, "-seed="+c.bind(seed))
			}
		}
		args = append(args, "-no-start", "-node="+agentName(i), "-bind="+c.bind(i),
			"-config-dir="+c.configDir(i), "-data-dir="+c.dataDir(i))

		cmd := exec.CommandContext(c.ctx, c.kind.path, args...) //nolint:gosec // the measured program
		if out, err := c.output(i, cmd); err != nil {
			return fmt.Errorf("gossip %s for %s: %w: %s", args[0], agentName(i), err, out)
		}
	}
	return nil
}
