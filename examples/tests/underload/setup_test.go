package underload_test

import (
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

func TestMain(m *testing.M) { harnesstest.Main(m) }

var (
	eventually = harnesstest.Eventually
	need       = harnesstest.Need
	startAgent = harnesstest.StartAgent
	startFleet = harnesstest.StartFleet
	within     = harnesstest.Within
)

func must[T any](v T, err error) func(*testing.T) T { return harnesstest.Must(v, err) }

func stage(t *testing.T) *harness.Stage {
	t.Helper()
	return harnesstest.Stage(t, harnesstest.Bin())
}
