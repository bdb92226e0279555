//go:build linux

package bench

import (
	"errors"
	"fmt"
	"time"
)

// testCalls measures requests on one connection, and a whole command.
func (b *bench) testCalls() error {
	return inTurn(b.gossipAndSerf(agentKind{}), b.withCluster(b.set.small, func(c *cluster) error {
		a := c.agents[0]
		// measure adds a row with the median time of n calls.
		measure := func(what string, n int, call func() error) error {
			var took []float64
			for range n {
				began := time.Now()
				if err := call(); err != nil {
					return fmt.Errorf("%s: %w", what, err)
				}
				took = append(took, ms(time.Since(began)))
			}
			c.add(what, "ms", noTarget, median(took))
			return nil
		}

		return errors.Join(
			measure(fmt.Sprintf("the request `members`, with %d members", len(c.agents)), 3000, func() error {
				_, err := a.rpc.Members(c.ctx)
				return err
			}),
			measure("the request `stats`", 3000, func() error {
				_, err := a.rpc.Stats(c.ctx)
				return err
			}),
			measure("the whole command `members`", 50, func() error { return c.run(a, "members") }),
		)
	}))
}
