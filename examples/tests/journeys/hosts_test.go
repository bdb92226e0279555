package journeys

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

const (
	web1, web2, edge = "web-1", "web-2", "edge"
	web3, edge2, db  = "web-3", "edge-2", "db" // off at first
	outside          = "outside"               // never a member
)

var allHosts = []string{web1, web2, edge}

var invitation = regexp.MustCompile(`gossip1-\w+`)

// cluster is the hosts of .ci/hosts.
type cluster struct {
	*testing.T
	dir      string
	packages string // the folder of the release
	recipes  guide  // the other pages of the guide have journeys that take no optional step
	executed []string
	printed  []string // the texts that commands have printed as expected
	secret   string   // the invitation of the guide
}

// boot starts fresh hosts, which have the packages of some folders. The first is the tested release.
func boot(t *testing.T, releases []string) *cluster {
	c := &cluster{T: t, dir: hosts.Boot(t, releases...), packages: releases[0], recipes: readPages(t, recipes, deployRecipes)}
	t.Cleanup(func() {
		if t.Failed() {
			c.logs(allHosts...)
		}
	})
	c.upload(outside, filepath.Join(workDir, "traffic"), "/usr/local/bin/traffic")
	return c
}

func (c *cluster) logs(hosts ...string) {
	for _, host := range hosts {
		log, _ := c.try(host, "sudo journalctl -o short-precise -u 'gossip*' -u haproxy -u nginx | grep -v 'Accepted client' | tail -n 20", "")
		c.Log(log)
	}
}

// machine does something to a host from outside: start, reboot, poweroff, cut, freeze or thaw.
func (c *cluster) machine(action, host string) {
	c.Helper()
	_, err := expect(hosts.Command(c.dir, action, host), "")
	check(c.T, err)
	if action == "reboot" || action == "poweroff" {
		c.executed = append(c.executed, "sudo systemctl "+action) // as .ci/hosts does
	}
}

// upload installs a program of this machine on a host.
func (c *cluster) upload(host, from, to string) {
	c.Helper()
	hosts.Upload(c.T, c.dir, host, from, to)
}

// cached returns the path of a program that another script has installed, or "".
func (c *cluster) cached(name string) string {
	c.Helper()
	cache, err := os.UserCacheDir()
	check(c.T, err)
	found, err := filepath.Glob(filepath.Join(cache, "gossip", "*"+name+"*", "bin", name))
	if check(c.T, err); len(found) == 0 {
		return ""
	}
	return found[0]
}

func (c *cluster) try(host, script, want string) (string, error) {
	return c.tryFor(2*time.Minute, host, script, want)
}

// withoutGroup undoes an optional step of the guide until the script ends. The agent reads the groups of a
// user for each connection.
const withoutGroup = `if id -nG admin | grep -qw gossip; then
	sudo gpasswd -d admin gossip >/dev/null; trap 'sudo gpasswd -a admin gossip >/dev/null' EXIT
fi
`

func (c *cluster) tryFor(limit time.Duration, host, script, want string) (string, error) {
	c.executed = append(c.executed, script)
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if c.recipes.hasBlockIn(script) {
		script = withoutGroup + script
	}
	out, err := expect(c.command(ctx, host, script), want)
	if err == nil && want != "" {
		c.printed = append(c.printed, want)
	}
	return out, err
}

// command returns a command that runs a script on a host, and stops at its first error.
func (c *cluster) command(ctx context.Context, host, script string) *exec.Cmd {
	return hosts.Shell(ctx, c.dir, host, strings.ReplaceAll(script, "amd64", runtime.GOARCH))
}

// run runs a script once, and returns its output.
func (c *cluster) run(host, script string) string {
	c.Helper()
	out, err := c.try(host, script, "")
	check(c.T, err)
	return out
}

// runLong is run for builds and deploys of a real application.
func (c *cluster) runLong(host, script string) string {
	c.Helper()
	out, err := c.tryFor(6*time.Minute, host, script, "")
	check(c.T, err)
	return out
}

// await repeats a script until it succeeds and prints want.
func (c *cluster) await(host, script, want string) {
	c.Helper()
	poll(c.T, func() error {
		_, err := c.try(host, script, want)
		return err
	})
}

// script returns the commands of the block that contains the text.
func (c *cluster) script(page, text string) string {
	c.Helper()
	return findBlock(c.T, page, text).script
}

// follow runs the block that contains the text.
func (c *cluster) follow(page, text string, hosts ...string) {
	c.Helper()
	for _, host := range hosts {
		c.run(host, c.script(page, text))
	}
}

// adapt returns the commands of a block with the names of the test, given as pairs of old and new.
// The caller runs them in place of the block.
func (c *cluster) adapt(page, text string, pairs ...string) string {
	c.Helper()
	script := c.script(page, text)
	c.executed = append(c.executed, script)
	return strings.NewReplacer(pairs...).Replace(script)
}

// enter runs a block of the guide once on each host. It must print what the guide shows.
func (c *cluster) enter(page, text string, hosts ...string) (out string) {
	c.Helper()
	for _, host := range hosts {
		out = c.run(host, c.adapt(page, text, "gossip1-...", c.secret))
		c.compare(page, text, out)
	}
	return out
}

func (c *cluster) compare(page, text, out string) {
	c.Helper()
	if e := findBlock(c.T, page, text); !e.printed(out) {
		c.Errorf("%s prints:\n%s\ndocs/%s.md shows:\n%s", e.script, out, page, e.output)
	}
}

// observe repeats a block that changes nothing until it prints what the guide shows.
func (c *cluster) observe(page, text, host string) {
	c.Helper()
	e := findBlock(c.T, page, text)
	poll(c.T, func() error {
		if out, _ := c.try(host, e.script, ""); !e.printed(out) {
			return fmt.Errorf("%s prints:\n%s\ndocs/%s.md shows:\n%s", e.script, out, page, e.output)
		}
		return nil
	})
}
