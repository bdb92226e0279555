// Package journeys installs the packages on hosts with systemd, and follows the manual under load.
package journeys

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/examples/tests/internal/hosts"
)

const (
	root      = "../../.." // of the repository
	manualDir = "/usr/share/doc/gossip/"
)

var otherPackages = flag.String("packages", "", "take the journeys with the release in this `folder`")

// buildRelease builds the files of a release from a checkout, for this architecture. It uses the Go
// of the test, which "go test" puts first into PATH, and so shares its compiler cache.
func buildRelease(checkout, version, dir string) error {
	cmd := exec.Command("go", "-C", checkout+"/.ci/release", "run", "-trimpath", ".",
		"-version", version, "-out", dir, "-platforms", "linux/"+runtime.GOARCH)
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOTOOLCHAIN=local", "CGO_ENABLED=0")
	_, err := expect(cmd, "")
	return err
}

var treeBuild struct {
	once sync.Once
	err  error
}

// packages returns a folder with the release that the guide installs.
func packages(t *testing.T) string {
	t.Helper()
	if *otherPackages != "" {
		dir, err := filepath.Abs(*otherPackages)
		check(t, err)
		return dir
	}
	dir, version := filepath.Join(workDir, "release"), packageVersions(t, threeHosts)[0]
	treeBuild.once.Do(func() { treeBuild.err = buildRelease(root, version, dir) })
	check(t, treeBuild.err)
	return dir
}

var buildTraffic = sync.OnceValue(func() error { return buildProgram("./traffic") })

// buildProgram builds a program for the hosts into workDir.
func buildProgram(pkg string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-o", workDir, pkg)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	_, err := expect(cmd, "")
	return err
}

// lastVersion returns the number of the last release.
func lastVersion(t *testing.T) string {
	t.Helper()
	list, err := os.ReadFile(filepath.Join(root, ".ci/releases"))
	check(t, err)
	words := strings.Fields(string(list))
	return words[len(words)-2]
}

// earlierRelease returns a folder with a release of .ci/releases. It builds its commit once.
func earlierRelease(t *testing.T, version string) string {
	t.Helper()
	list, err := os.ReadFile(filepath.Join(root, ".ci/releases"))
	check(t, err)
	m := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(version) + ` (\w+)$`).FindStringSubmatch(string(list))
	if m == nil {
		t.Fatalf(".ci/releases lacks %s", version)
	}
	cache, err := os.UserCacheDir()
	check(t, err)
	dir := filepath.Join(cache, "gossip", "packages-"+m[1])
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	checkout, partial := t.TempDir(), fmt.Sprintf("%s.%d", dir, time.Now().UnixNano())
	defer os.RemoveAll(partial)
	_, err = output("git", "clone", "--shared", "--no-checkout", ".", checkout)
	check(t, err)
	if _, err := output("git", "-C", checkout, "checkout", m[1]); err != nil {
		t.Fatalf("use a full clone, or run 'git fetch --unshallow': %v", err)
	}
	check(t, buildRelease(checkout, version, partial))
	if err := os.Rename(partial, dir); !errors.Is(err, os.ErrExist) { // another run may have been faster
		check(t, err)
	}
	return dir
}

// output runs a program in the top directory, and returns what it prints.
func output(name string, args ...string) (string, error) {
	cmd := exec.Command(name, args...)
	cmd.Dir = root
	return expect(cmd, "")
}

// packageVersions returns the versions of the package gossip that a page installs.
func packageVersions(t *testing.T, page string) (versions []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "docs", page+".md"))
	check(t, err)
	for _, m := range regexp.MustCompile(`gossip_([\d.]+)_\w+\.deb`).FindAllStringSubmatch(string(text), -1) {
		if !slices.Contains(versions, m[1]) {
			versions = append(versions, m[1])
		}
	}
	if len(versions) == 0 {
		t.Fatalf("docs/%s.md installs no package", page)
	}
	return versions
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// poll repeats try until it succeeds, for at most a minute.
func poll(t *testing.T, try func() error) {
	t.Helper()
	pollUntil(t, time.Now().Add(time.Minute), try)
}

func pollUntil(t *testing.T, limit time.Time, try func() error) {
	t.Helper()
	for err := try(); err != nil; err = try() {
		if time.Now().After(limit) {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// expect runs a command. It returns an error unless the command succeeds and prints want. The amount
// of white space does not matter.
func expect(cmd *exec.Cmd, want string) (string, error) {
	cmd.WaitDelay = 5 * time.Second
	out, err := hosts.Output(cmd)
	if err == nil && !strings.Contains(normalize(out), normalize(want)) {
		err = fmt.Errorf("%s: the output does not contain %q\n%s", cmd, want, out)
	}
	return strings.TrimSpace(out), err
}

// exitCode returns that of the command of expect, or -1 if it has failed in another way.
func exitCode(err error) int {
	var exit *exec.ExitError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return exit.ExitCode()
	}
	return -1
}

func normalize(text string) string { return strings.Join(strings.Fields(text), " ") }

// needRoot skips the test unless it runs as root and finds the tools.
func needRoot(t *testing.T, tools ...string) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts", tools)
	}
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	if os.Geteuid() != 0 {
		t.Skip("namespaces need root")
	}
}
