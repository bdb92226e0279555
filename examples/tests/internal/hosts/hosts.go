// Package hosts ties the Debian hosts of .ci/hosts to a test in a folder of examples/tests.
package hosts

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

const root = "../../.." // of the repository

// Boot starts fresh hosts, which have the Debian packages of some folders, and end with the test.
// It returns the argument dir for Command and Shell.
func Boot(t *testing.T, releases ...string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for _, release := range releases {
		files, err := filepath.Glob(filepath.Join(release, "*.deb"))
		check(t, err)
		for _, file := range files {
			check(t, os.Symlink(file, filepath.Join(dir, filepath.Base(file))))
		}
	}

	cmd := Command(dir, "up")
	cmd.Stderr = t.Output()
	stdin, err := cmd.StdinPipe()
	check(t, err)
	stdout, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = stdin.Close()
		check(t, cmd.Wait())
	})

	if !bufio.NewScanner(stdout).Scan() {
		t.Fatal("the hosts did not boot")
	}
	return dir
}

// Upload installs a file of this machine on a host. All users can read and execute it.
func Upload(t *testing.T, dir, host, from, to string) {
	t.Helper()
	file, err := os.Open(from)
	check(t, err)
	defer file.Close()

	cmd := Command(dir, "on", host, "sudo install -D /dev/stdin "+to)
	cmd.Stdin = file
	run(t, cmd)
}

// InstallTerraform gives a host Terraform or OpenTofu as "terraform", with the provider from the
// folder of a release. If this machine has neither program, the test is skipped.
func InstallTerraform(t *testing.T, dir, host, release, version string) {
	t.Helper()
	path, err := exec.Command(root+"/.ci/terraform", "-no-build").Output()
	if err != nil {
		t.Skip("there is neither terraform nor tofu; .ci/terraform builds one")
	}
	Upload(t, dir, host, strings.TrimSpace(string(path)), "/usr/local/bin/terraform")

	archive := fmt.Sprintf("terraform-provider-gossip_%s_linux_%s.zip", version, runtime.GOARCH)
	for _, registry := range []string{"registry.terraform.io", "registry.opentofu.org"} {
		Upload(t, dir, host, filepath.Join(release, "terraform-provider", archive), "/mirror/"+registry+"/gossip/gossip/"+archive)
	}

	cmd := Command(dir, "on", host, "cat >.terraformrc")
	cmd.Stdin = strings.NewReader("disable_checkpoint = true\nprovider_installation {\n filesystem_mirror {\n path = \"/mirror\"\n }\n}\n")
	run(t, cmd)
}

func run(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	_, err := Output(cmd)
	check(t, err)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
