package provider

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// envBinary selects the binary. By default, tests use terraform or tofu from PATH.
const envBinary = "GOSSIP_TERRAFORM"

// terraformBinary is a Terraform or OpenTofu binary.
type terraformBinary struct {
	Path string
	Tofu bool
}

// Host returns the default provider registry of the binary.
func (b terraformBinary) Host() string {
	if b.Tofu {
		return "registry.opentofu.org"
	}
	return "registry.terraform.io"
}

// findTerraform returns the binary to use.
var findTerraform = sync.OnceValues(func() (terraformBinary, error) {
	path := os.Getenv(envBinary)
	for _, name := range []string{"terraform", "tofu"} {
		if path != "" {
			break
		}
		path, _ = exec.LookPath(name) // reported below
	}
	if path == "" {
		return terraformBinary{}, fmt.Errorf("neither terraform nor tofu is on PATH, and %s is not set", envBinary)
	}
	cmd := exec.CommandContext(context.Background(), path, "version")
	cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1", "TF_CLI_CONFIG_FILE="+os.DevNull)
	out, err := cmd.Output()
	if err != nil {
		return terraformBinary{}, fmt.Errorf("%s version: %w", path, err)
	}
	return terraformBinary{Path: path, Tofu: strings.Contains(string(out), "OpenTofu v")}, nil
})

// requireTerraform returns the binary to use. Without one, it skips the test.
func requireTerraform(tb testing.TB) terraformBinary {
	tb.Helper()
	if testing.Short() {
		tb.Skip("starts terraform")
	}
	b, err := findTerraform()
	if err != nil {
		tb.Skipf("this test needs Terraform or OpenTofu: %v", err)
	}
	return b
}

// skipWithTofu skips a test that OpenTofu cannot run, for a reason outside the provider.
func skipWithTofu(t *testing.T, reason string) {
	t.Helper()
	if requireTerraform(t).Tofu {
		t.Attr("skip", "expected")
		t.Skip("OpenTofu: " + reason)
	}
}

// cliConfig returns a configuration that allows only providers from the mirror.
func cliConfig(mirror string) string {
	return fmt.Sprintf("disable_checkpoint = true\nprovider_installation {\n  filesystem_mirror {\n    path = %q\n  }\n}\n", mirror)
}
