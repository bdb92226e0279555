package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

// TestRelease builds a release for this architecture twice, and installs its packages on three hosts.
func TestRelease(t *testing.T) {
	p := platform{"linux", runtime.GOARCH}
	dir := t.TempDir()
	var sums [2]string
	for i, out := range []string{dir, t.TempDir()} {
		if err := build("0.1.0", out, p.system+"/"+p.arch); err != nil {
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
	next, err := newRelease("0.2.0", t.TempDir())
	check(t, err)
	defer func() { _ = os.RemoveAll(next.work) }()
	next.out = dir
	check(t, next.compile(p))
	check(t, next.writeTexts(p))
	check(t, next.writeText(thirdParty, ""))
	check(t, next.pack(p, "gossip", "deb"))
	t.Run("image", func(t *testing.T) { testImage(t, next.dir(p)) })
	t.Run("guide", func(t *testing.T) { testGuide(t, dir) })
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
	limit := time.Now().Add(time.Minute)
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
