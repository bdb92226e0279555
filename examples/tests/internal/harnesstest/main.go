package harnesstest

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/fleet"
)

var bin string

// Bin returns the directory of the programs under test, once Main has started the tests.
func Bin() string { return bin }

// Main runs the tests of a package in the folder examples, with the programs in GOSSIP_BIN. If that
// is not set, it builds them.
func Main(m *testing.M) {
	fleet.RunWebServer()
	_ = os.Unsetenv("GOGC") // agents must collect garbage as in production
	os.Exit(run(m))
}

// run does the work of Main, and returns the exit code. Under -short, it builds nothing.
func run(m *testing.M) int {
	if err := os.Chdir("../.."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	flag.Parse()
	if testing.Short() {
		return m.Run()
	}

	bin = os.Getenv("GOSSIP_BIN")
	if bin == "" {
		dir, err := os.MkdirTemp("", "gossip-bin-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer func() { _ = os.RemoveAll(dir) }()
		bin = dir

		sources := map[string]string{
			"gossip":                    "../agent/cmd/gossip",
			"gossip-lbsync":             "../lbsync/cmd/gossip-lbsync",
			"terraform-provider-gossip": "../terraform-provider/cmd/terraform-provider-gossip",
		}
		for name, source := range sources {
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
