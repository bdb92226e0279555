package programs_test

import (
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

func TestMain(m *testing.M) { harnesstest.Main(m) }

var (
	dig        = harnesstest.Dig
	eventually = harnesstest.Eventually
	need       = harnesstest.Need
	sees       = harnesstest.Sees
	startAgent = harnesstest.StartAgent
	startFleet = harnesstest.StartFleet
	webServer  = harnesstest.WebServer
	within     = harnesstest.Within
)

func must[T any](v T, err error) func(*testing.T) T { return harnesstest.Must(v, err) }

func stage(t *testing.T) *harness.Stage {
	t.Helper()
	return harnesstest.Stage(t, harnesstest.Bin())
}
