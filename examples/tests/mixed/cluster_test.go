//go:build long && linux

package mixed

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

var release = flag.String("release", "../../../bin/release", "take the files of the release from this `folder`")

const (
	edge    = "edge"
	outside = "outside" // never a member
)

// cluster is the hosts of .ci/hosts. Its methods end the test if they fail.
type cluster struct {
	*testing.T
	dir     string
	version string    // of the release
	members []*member // without edge
}

func boot(t *testing.T) *cluster {
	for _, program := range []string{"mmdebstrap", "nsenter", "ip", "dig", "qemu-aarch64", "qemu-arm"} {
		harnesstest.Need(t, program)
	}
	if os.Geteuid() != 0 || runtime.GOARCH != "amd64" {
		t.Skip("this test needs root and amd64")
	}

	folder := harnesstest.Must(filepath.Abs(*release))(t)
	c := &cluster{T: t, version: releaseVersion(t, folder)}
	c.dir = hosts.Boot(t, folder)
	t.Cleanup(func() {
		if t.Failed() {
			c.printLog(edge)
			for _, m := range c.members {
				c.printLog(m.host)
			}
		}
	})
	return c
}

// releaseVersion reads the version from the name of an archive.
func releaseVersion(t *testing.T, folder string) string {
	const prefix, suffix = "gossip_", "_linux_amd64.tar.gz"
	archives := harnesstest.Must(filepath.Glob(filepath.Join(folder, prefix+"*"+suffix)))(t)
	if len(archives) == 0 {
		t.Skipf("%s has no release; run `make release` first", folder)
	}
	return strings.TrimSuffix(strings.TrimPrefix(filepath.Base(archives[0]), prefix), suffix)
}

func (c *cluster) printLog(host string) {
	log, _ := c.shell(host, "sudo journalctl -t gossip -t gossip-lbsync | grep -v 'Accepted client' | tail -n 30").CombinedOutput()
	c.Logf("the journal of %s:\n%s", host, log)
}

// shell returns a command that runs a script on a host.
func (c *cluster) shell(host, script string) *exec.Cmd {
	return hosts.WithTimeout(3*time.Minute, hosts.Shell(context.Background(), c.dir, host, script))
}

// network returns the path of a host's network namespace.
func (c *cluster) network(host string) string {
	c.Helper()
	return c.run(hosts.Command(c.dir, "netns", host))
}

// write creates a file on a host. All users can read and execute it.
func (c *cluster) write(host, path, text string) {
	c.Helper()
	c.run(withInput(c.shell(host, "sudo install -D /dev/stdin "+path), text))
}

// run runs a command once, and returns its standard output.
func (c *cluster) run(cmd *exec.Cmd) string {
	c.Helper()
	out, err := output(cmd)
	c.check(err)
	return out
}

func (c *cluster) await(condition func() error) {
	c.Helper()
	c.check(harness.Eventually(c.Context(), condition))
}

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func withInput(cmd *exec.Cmd, text string) *exec.Cmd {
	cmd.Stdin = strings.NewReader(text)
	return cmd
}

// output runs a command, and returns its standard output. An error has all that it has printed.
func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	cmd.WaitDelay = 5 * time.Second
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s%s", cmd, err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
