package provider

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// providerVersion is the version of the provider in a [workspace].
const providerVersion = "0.0.1"

// workspace is a directory with a configuration and the environment to run it with the provider.
type workspace struct {
	Dir      string
	binary   terraformBinary
	provider string
	config   string
	env      []string
}

// builtProvider builds the provider once and returns its path.
var builtProvider = sync.OnceValues(func() (string, error) { return build(testDir) })

// newWorkspace copies the provider to a filesystem mirror and returns an empty workspace. env
// contains NAME=value for its commands.
func newWorkspace(tb testing.TB, env ...string) *workspace {
	tb.Helper()
	binary := requireTerraform(tb)
	program, err := builtProvider()
	if err != nil {
		tb.Fatal(err)
	}
	w := &workspace{Dir: tb.TempDir(), binary: binary, provider: program, env: env}
	root := tb.TempDir()
	place := filepath.Join(root, "mirror", w.binary.Host(), "gossip", "gossip", providerVersion, runtime.GOOS+"_"+runtime.GOARCH)
	if err := os.MkdirAll(place, 0o755); err != nil {
		tb.Fatal(err)
	}
	name := strings.Replace(filepath.Base(program), "gossip", "gossip_v"+providerVersion, 1)
	if err := os.Symlink(program, filepath.Join(place, name)); err != nil {
		tb.Fatal(err)
	}
	w.config = filepath.Join(root, "cli.tfrc")
	if err := os.WriteFile(w.config, []byte(cliConfig(filepath.Join(root, "mirror"))), 0o600); err != nil {
		tb.Fatal(err)
	}
	return w
}

// Write writes a file.
func (w *workspace) Write(tb testing.TB, name, text string) {
	tb.Helper()
	if err := os.WriteFile(filepath.Join(w.Dir, name), []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// Run runs a command and returns its output, including standard error. If the command fails, the
// test fails.
func (w *workspace) Run(tb testing.TB, args ...string) string {
	tb.Helper()
	out, err := w.Try(tb, args...)
	if err != nil {
		tb.Fatalf("%s %s: %v\n%s", filepath.Base(w.binary.Path), strings.Join(args, " "), err, out)
	}
	return out
}

// Try is like Run, for commands that may fail.
func (w *workspace) Try(tb testing.TB, args ...string) (string, error) {
	tb.Helper()
	out, err := w.command(tb, args...).CombinedOutput()
	return string(out), err
}

// Measure is like Run, and returns the memory in bytes of the largest process, or 0 if unknown.
func (w *workspace) Measure(tb testing.TB, args ...string) int64 {
	tb.Helper()
	cmd := w.command(tb, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		tb.Fatalf("%s %s: %v\n%s", filepath.Base(w.binary.Path), strings.Join(args, " "), err, out)
	}
	return peakMemory(cmd.ProcessState)
}

func (w *workspace) command(tb testing.TB, args ...string) *exec.Cmd {
	tb.Helper()
	cmd := exec.CommandContext(tb.Context(), w.binary.Path, args...)
	cmd.Dir = w.Dir
	cmd.Env = append(os.Environ(),
		"TF_CLI_CONFIG_FILE="+w.config,
		"CHECKPOINT_DISABLE=1",
		"TF_IN_AUTOMATION=1",
		"TF_INPUT=0",
		"TF_DISABLE_PLUGIN_TLS=1", // its certificates cost a quarter of the processor time of an apply
		"TF_CLI_ARGS=-no-color",
	)
	cmd.Env = append(cmd.Env, w.env...)
	return cmd
}

// build builds the provider into dir and returns its path.
func build(dir string) (string, error) {
	path := filepath.Join(dir, "terraform-provider-gossip")
	if runtime.GOOS == "windows" {
		path += ".exe"
	}
	cmd := exec.CommandContext(context.Background(), "go", "build", "-o", path, "github.com/gossip/gossip/terraform-provider/cmd/terraform-provider-gossip")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the provider: %w\n%s", err, out)
	}
	return path, nil
}

// UseDevOverrides makes the binary use the provider in its build directory, without init.
func (w *workspace) UseDevOverrides(tb testing.TB) {
	tb.Helper()
	w.Configure(tb, fmt.Sprintf("disable_checkpoint = true\nprovider_installation {\n  dev_overrides {\n    %q = %q\n  }\n}\n",
		w.binary.Host()+"/gossip/gossip", filepath.Dir(w.provider)))
}

// Configure replaces the CLI configuration, which says where providers are installed from.
func (w *workspace) Configure(tb testing.TB, text string) {
	tb.Helper()
	if err := os.WriteFile(w.config, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}
