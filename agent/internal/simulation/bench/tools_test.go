//go:build linux

package bench

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestTools: a real agent takes the played members for hosts that run their releases.
func TestTools(t *testing.T) {
	t.Parallel()
	const members, services = 4, 10
	healthy := func(c *tools) error {
		list, err := c.agents[0].rpc.DeployList(c.ctx)
		if err != nil || len(list) != services || len(list[0].Deploys) != pastDeploys {
			return errors.Join(err, errors.New("deploys are missing"))
		}
		_, err = c.runStatus()
		return errors.Join(err, list[0].Complete(), c.copyDigest())
	}
	status := test{"status", func(b *bench) error {
		return b.withTools(members, services, func(c *tools) error {
			harness.Within(t, stepTimeout, 100*time.Millisecond, func() error { return healthy(c) })
			return nil
		})
	}}
	if err := status.measure(t.Context(), settings{gossip: buildAgent(t), timeout: 2 * stepTimeout}, &table{}, nil); errors.Is(err, os.ErrPermission) {
		t.Skip(err) // as in TestCrowd
	} else if err != nil {
		t.Error(err)
	}
}
