package clustercmd

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/cluster/coordinate"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
)

// RTT returns the command 'gossip rtt'.
func RTT() *cli.Command {
	return &cli.Command{
		Name:     "rtt",
		Args:     "[options] node1 [node2]",
		Synopsis: "Estimate the round-trip time between two members",
		Help: `Estimate the round-trip time between two members from their network coordinates. No packet is
sent. If you give one name, the second member is the agent itself.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, nodes []string) error {
				if len(nodes) < 1 || len(nodes) > 2 {
					return cli.Usagef("one or two node names must be specified")
				}

				return r.Run(ctx, "", func(cl *client.Client) (any, string, error) {
					if len(nodes) == 1 {
						status, err := agentstatus.Read(ctx, cl)
						if err != nil {
							return nil, "", err
						}
						nodes = append(nodes, status.Name)
					}

					rtt, err := estimateRTT(ctx, cl, nodes[0], nodes[1])
					ms := rtt.Seconds() * 1000
					return map[string]any{"from": nodes[0], "to": nodes[1], "rtt_ms": ms},
						fmt.Sprintf("Estimated %s <-> %s rtt: %.3f ms\n", output.Clean(nodes[0]), output.Clean(nodes[1]), ms), err
				})
			}
		},
	}
}

// estimateRTT asks for both coordinates and returns the time between them.
func estimateRTT(ctx context.Context, cl *client.Client, from, to string) (time.Duration, error) {
	var coords [2]coordinate.Coordinate
	for i, node := range []string{from, to} {
		got, ok, err := cl.Coordinate(ctx, node)
		if err != nil {
			return 0, cli.Failed("Error getting coordinates", err)
		}
		if !ok {
			//nolint:staticcheck // Serf's words
			return 0, fmt.Errorf("Could not find a coordinate for node %q (see '%s')",
				node, suggest.Command("gossip members"))
		}

		c := &coords[i]
		if len(got.Vec) != len(c.Vec) {
			return 0, fmt.Errorf("the coordinate of node %q has %d dimensions and not %d: it cannot be compared",
				node, len(got.Vec), len(c.Vec))
		}
		copy(c.Vec[:], got.Vec)
		c.Error = got.Error
		c.Adjustment = got.Adjustment
		c.Height = got.Height
	}
	return coords[0].DistanceTo(coords[1]), nil
}
