// Package harnesstest ties the stages of the package harness to a test. Its functions skip the test
// under -short.
package harnesstest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// Stage returns a stage that is closed when the test ends. If the test failed, the output of its
// programs is printed.
func Stage(t testing.TB, bin string) *harness.Stage {
	t.Helper()
	if testing.Short() {
		t.Skip("starts the programs")
	}
	if bin == "" {
		t.Fatal("set GOSSIP_BIN to the directory with the programs of gossip")
	}

	s, err := harness.New(bin)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := filepath.Glob(s.Path("*.log")) // the pattern is well formed
			for _, path := range logs {
				log, err := os.ReadFile(path)
				t.Logf("%s (%v):\n%s", filepath.Base(path), err, harness.LastLines(string(log), 40))
			}
		}
		s.Close()
	})
	return s
}

// Need returns the path of the first of these programs that is installed. If none is, the test is
// skipped.
func Need(t testing.TB, names ...string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("starts", names[0])
	}
	for _, name := range names {
		if path, err := harness.LookPath(name); err == nil {
			return path
		}
	}
	t.Skipf("this test needs %v, and none of them is here; `make deps` installs what Debian has", names)
	return ""
}
