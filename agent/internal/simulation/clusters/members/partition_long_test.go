//go:build long

package members

import (
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

func TestPartitionOfFortyAgentsHeals(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) { partition(t, 40, false) })
}
