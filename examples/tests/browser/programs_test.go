package browser

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

func stage(t testing.TB) *harness.Stage {
	t.Helper()
	return harnesstest.Stage(t, os.Getenv("GOSSIP_BIN"))
}

// background runs a program in a directory with these files, and kills it when the test ends.
func background(t testing.TB, files map[string]string, program string, args ...string) *harness.Process {
	t.Helper()
	s := stage(t)
	for name, text := range files {
		if _, err := s.Write(name, text); err != nil {
			t.Fatal(err)
		}
	}
	p, err := s.Start(filepath.Base(program), program, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

// run runs the gossip program, and returns its output.
func run(t testing.TB, args ...string) string {
	t.Helper()
	r, err := stage(t).Run(t.Context(), nil, "gossip", args...)
	if err != nil || r.Code != 0 {
		t.Fatalf("gossip %q: exit code %d, %v\n%s%s", args, r.Code, err, r.Stdout, r.Stderr)
	}
	return strings.TrimSpace(r.Stdout)
}

// eventually waits until the condition holds.
func eventually(t testing.TB, condition func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := harness.Eventually(ctx, condition); err != nil {
		t.Fatal(err)
	}
}
