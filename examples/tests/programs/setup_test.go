package programs_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/fleet"
	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// programs is the directory of the programs under test: GOSSIP_BIN. If it is not set, the test
// builds them.
var programs string

func TestMain(m *testing.M) {
	fleet.RunWebServer()
	_ = os.Unsetenv("GOGC") // agents must collect garbage as in production
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if err := os.Chdir("../.."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if flag.Parse(); testing.Short() {
		return m.Run()
	}
	programs = os.Getenv("GOSSIP_BIN")
	if programs == "" {
		dir, err := os.MkdirTemp("", "gossip-bin-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		programs = dir
		for name, source := range map[string]string{
			"gossip": "../agent/cmd/gossip", "gossip-lbsync": "../lbsync/cmd/gossip-lbsync", "terraform-provider-gossip": "../terraform-provider/cmd/terraform-provider-gossip",
		} {
			build := exec.Command("go", "build", "-o", filepath.Join(dir, name), ".")
			build.Dir = source
			if out, err := build.CombinedOutput(); err != nil {
				fmt.Fprintf(os.Stderr, "build %s: %v\n%s", name, err, out)
				return 1
			}
		}
	}
	return m.Run()
}

func stage(t *testing.T) *harness.Stage {
	t.Helper()
	return harnesstest.Stage(t, programs)
}

// limit ends a test that hangs. It is long, because a busy machine may need several times as long
// as an idle one.
const limit = 8 * time.Minute

// within returns the test's context, with the limit.
func within(t *testing.T) context.Context {
	t.Helper()
	if testing.Short() {
		t.Skip("starts the programs")
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

var need = harnesstest.Need

// must ends the test if a step fails.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// eventually waits until the condition holds.
func eventually(ctx context.Context, t *testing.T, condition func() error) {
	t.Helper()
	if err := harness.Eventually(ctx, condition); err != nil {
		t.Fatal(err)
	}
}

// startAgent starts an agent and ends the test if it does not answer.
func startAgent(ctx context.Context, t *testing.T, s *harness.Stage, c harness.AgentConfig) *harness.Agent {
	t.Helper()
	a, err := s.StartAgent(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// sees waits until the agent lists the member with the status.
func sees(ctx context.Context, t *testing.T, a *harness.Agent, member, status string) {
	t.Helper()
	if err := a.Sees(ctx, member, status); err != nil {
		t.Fatal(err)
	}
}
