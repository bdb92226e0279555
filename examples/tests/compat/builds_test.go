// Package compat compares the working tree with the releases in .ci/releases. It imports no package
// of the product.
//
// Interfaces, mixed clusters and the way back are tested with the programs of the last release. With
// the build tag long, the tree also reads the data of all releases, from testdata/stored.
package compat

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
)

const (
	gossip   = "gossip"
	lbsync   = "gossip-lbsync"
	provider = "terraform-provider-gossip"
)

// build is a release or the working tree.
type build struct {
	name string // number, or "tree"
	src  string
	bin  string
}

// recorded reports whether a release has no programs here, but only its data in testdata/stored.
func (b *build) recorded() bool { return b.bin == "" }

var (
	tree     *build
	previous *build // the last release

	numbers []string // of all releases, oldest first
)

func TestMain(m *testing.M) {
	// The tests mostly wait, so more of them run at a time than there are processors.
	err := flag.Set("test.parallel", "6")
	flag.Parse()
	// 'go test' caches results without regard to files outside this module, which are the subject of
	// these tests. Without the log of accessed files, it caches nothing.
	if err := errors.Join(err, flag.Set("test.testlogfile", ""), findBuilds()); err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
	m.Run()
}

func findBuilds() error {
	if runtime.GOOS != "linux" {
		return errors.New("these tests require Linux, because each agent gets its own loopback address")
	}
	root, err := filepath.Abs("../../..")
	if err != nil {
		return err
	}
	tree = &build{"tree", root, cmp.Or(os.Getenv("GOSSIP_BIN"), filepath.Join(root, "bin"))}
	for _, program := range []string{gossip, lbsync, provider} {
		if _, err := os.Stat(filepath.Join(tree.bin, program)); err != nil {
			return fmt.Errorf("%w; run 'make build', or set GOSSIP_BIN", err)
		}
	}
	list, err := os.ReadFile(filepath.Join(root, ".ci/releases"))
	if err != nil {
		return err
	}
	for _, line := range contentLines(string(list)) {
		number, _, ok := strings.Cut(line, " ")
		if !ok {
			return fmt.Errorf(".ci/releases has the line %q; want NUMBER COMMIT", line)
		}
		numbers = append(numbers, number)
	}
	if len(numbers) == 0 {
		return errors.New(".ci/releases lists no commit")
	}
	previous, err = buildRelease(root, numbers[len(numbers)-1])
	return err
}

// since reports whether a build is the release with this number, or later.
func (b *build) since(number string) bool {
	return b == tree || slices.Index(numbers, b.name) >= slices.Index(numbers, number)
}

// buildRelease returns a release of a repository, which it builds unless the cache has it.
func buildRelease(repository, number string) (*build, error) {
	var log strings.Builder
	cmd := exec.Command(filepath.Join(tree.src, ".ci/earlier"), number)
	cmd.Dir = repository
	cmd.Stderr = &log
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("release %s: %w\n%s", number, err, &log)
	}
	dir := strings.TrimSpace(string(out))
	return &build{number, dir, filepath.Join(dir, "bin")}, nil
}

// goEnv selects the workspace of a checkout: its go.mod files may pin siblings at older commits.
// With the flags and the Go of the tree, only the packages that differ are compiled.
func goEnv(src string) []string {
	return append(os.Environ(), "GOWORK="+filepath.Join(src, "go.work"), "GOTOOLCHAIN=local",
		"CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false", "MAKEFLAGS=")
}

// own returns a path in this package.
func own(path ...string) string {
	return filepath.Join(tree.src, "examples", "tests", "compat", filepath.Join(path...))
}

func TestMissingHistory(t *testing.T) {
	dir := t.TempDir()
	must(t, exec.Command("git", "init", dir).Run())
	must(t, os.Mkdir(filepath.Join(dir, ".ci"), 0o755))
	must(t, os.WriteFile(filepath.Join(dir, ".ci/releases"), []byte("1.0.0 "+strings.Repeat("1", 40)+"\n"), 0o644))
	if _, err := buildRelease(dir, "1.0.0"); err == nil || !strings.Contains(err.Error(), "git fetch --unshallow") {
		t.Errorf("got %v, want the advice to fetch the history", err)
	}
}
