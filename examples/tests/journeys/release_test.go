package main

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

var otherPackages = flag.String("packages", "", "follow the guide with the .deb files of this absolute `folder`")

// TestRelease builds a release for this architecture twice, and installs its packages on hosts.
func TestRelease(t *testing.T) {
	if *otherPackages != "" {
		t.Run("guide", func(t *testing.T) { testGuide(t, *otherPackages) })
		return
	}
	p := platform{"linux", runtime.GOARCH}
	dir := t.TempDir()
	installed := packageVersions(t, tutorial)[0]
	var sums [2]string
	for i, out := range []string{dir, t.TempDir()} {
		if err := build(installed, out, p.system+"/"+p.arch); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(out, "SHA256SUMS"))
		if err != nil {
			t.Fatal(err)
		}
		sums[i] = string(text)
	}
	if sums[0] != sums[1] {
		t.Errorf("two builds differ:\n%s\n%s", sums[0], sums[1])
	}
	// The same code stands for the other versions that the manual upgrades to or from.
	for _, version := range packageVersions(t, "upgrade") {
		if version == installed {
			continue
		}
		other, err := newRelease(version, t.TempDir())
		check(t, err)
		t.Cleanup(func() { _ = os.RemoveAll(other.work) })
		other.out = dir
		check(t, other.compile(p))
		check(t, other.writeTexts(p))
		check(t, other.writeText(thirdParty, ""))
		check(t, other.pack(p, "gossip", "deb"))
	}
	runIn(t, dir, "tar", "-xf", fmt.Sprintf("gossip_%s_%s.tar.gz", installed, p))
	t.Run("image", func(t *testing.T) { testImage(t, filepath.Join(dir, fmt.Sprintf("gossip_%s_%s", installed, p))) })
	t.Run("guide", func(t *testing.T) { testGuide(t, dir) })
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

func TestRoff(t *testing.T) {
	help := "Usage: x [options]\n\n  Text of\n  two lines.\n\nOptions:\n\n  -a FILE  read it\n  -b, or a very long name\n             its description\n"
	want := "\\&Usage: x [options]\n.PP\n\\&Text of\n\\&two lines.\n.PP\n.SS Options\n.PP\n.TP\n\\fB\\-a FILE\\fR\nread it\n" +
		".TP\n\\fB\\-b, or a very long name\\fR\n\\&its description\n"
	if got := roff(help); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
