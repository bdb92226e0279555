// Package journeys installs the packages on hosts with systemd, and follows the manual under load.
package journeys

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	root        = "../../.." // of the repository
	hostsScript = root + "/.ci/hosts"
	manualDir   = "/usr/share/doc/gossip/"
)

var otherPackages = flag.String("packages", "", "take the journeys with the release in this absolute `folder`")

// buildRelease builds a version for this architecture, and returns the folder with its files.
func buildRelease(t *testing.T, version string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("go", "-C", root+"/.ci/release", "run", ".", "-version", version, "-out", dir, "-platforms", "linux/"+runtime.GOARCH)
	cmd.Env = append(os.Environ(), "GOWORK=off")
	_, err := expect(cmd, "")
	check(t, err)
	return dir
}

// packages returns a folder with the release that the guide installs. The same code stands for the
// other versions that the manual upgrades to or from.
func packages(t *testing.T) string {
	t.Helper()
	if *otherPackages != "" {
		return *otherPackages
	}
	installed := packageVersions(t, tutorial)[0]
	dir := buildRelease(t, installed)
	for _, version := range packageVersions(t, "upgrade") {
		if version != installed {
			name := fmt.Sprintf("gossip_%s_%s.deb", version, runtime.GOARCH)
			check(t, os.Rename(filepath.Join(buildRelease(t, version), name), filepath.Join(dir, name)))
		}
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
	out, err := cmd.CombinedOutput()
	if err == nil && !strings.Contains(normalize(string(out)), normalize(want)) {
		err = fmt.Errorf("the output does not contain %q", want)
	}
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return strings.TrimSpace(string(out)), err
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
			skip(t, err.Error())
		}
	}
	if os.Geteuid() != 0 {
		skip(t, "namespaces need root")
	}
}

func skip(t *testing.T, reason string) {
	t.Helper()
	if os.Getenv("CI") == "true" {
		t.Fatal(reason)
	}
	t.Skip(reason)
}
