//go:build unix

package programs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// repository is a git repository in a temporary directory.
type repository struct {
	t   *testing.T
	dir string
}

// sh runs a script in the repository, without the user's settings of git and make.
func (r repository) sh(script string) (string, error) {
	cmd := exec.CommandContext(r.t.Context(), "sh", "-ec", script)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "MAKEFLAGS=", "MAKELEVEL=", "VERSION=",
		"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com",
		"SOURCE="+must(filepath.Abs(".."))(r.t))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// run requires that a script succeeds, and returns its output.
func (r repository) run(script string) string {
	r.t.Helper()
	out, err := r.sh(script)
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// TestVersionsAndTags follows a release through the steps of docs/internals/maintainers.md, in a repository
// that has only the scripts. As text, its second release sorts before the first.
func TestVersionsAndTags(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("builds the programs")
	}
	r := repository{t, t.TempDir()}
	versions := func(when, build, release string) {
		t.Helper()
		if got := r.run("make -n build"); !strings.Contains(got, "main.version="+build+" ") {
			t.Errorf("%s, make build must use %s:\n%s", when, build, got)
		}
		if got := r.run("make -n release"); !strings.Contains(got, "-version '"+release+"'") {
			t.Errorf("%s, make release must use %s:\n%s", when, release, got)
		}
	}
	refused := func(reason string) {
		t.Helper()
		before := r.run("git tag")
		if out, err := r.sh("make tags"); err == nil || !strings.Contains(out, reason) || r.run("git tag") != before {
			t.Errorf("make tags must fail with %q, and create no tag: %v\n%s", reason, err, out)
		}
	}
	tags := func(commit, want string) {
		t.Helper()
		if got := strings.Fields(r.run("git tag --points-at " + commit)); strings.Join(got, " ") != want {
			t.Errorf("%s has the tags %v, want %s", commit, got, want)
		}
	}
	const all = "agent/v1.10.0 lbsync/v1.10.0 v1.10.0"

	r.run(`mkdir -p .ci agent/x/buildinfo
		cp "$SOURCE"/Makefile .
		cp "$SOURCE"/.ci/version "$SOURCE"/.ci/tag "$SOURCE"/.ci/publish .ci
		printf '#!/bin/sh\n[ ! -e stale ] || { echo stale pins; exit 1; }\n' >.ci/pin
		chmod +x .ci/pin
		printf 'use (\n\t./agent\n\t./lbsync\n)\n' >go.work
		echo '# releases' >.ci/releases
		echo 1.10.0 >agent/x/buildinfo/VERSION`)
	versions("without git", "v1.10.0-dev", "v1.10.0-dev")
	r.run(`git init && git add go.work && git commit -m old
		echo "1.9.0 $(git rev-parse HEAD)" >>.ci/releases
		git add . && git commit -m release`)
	versions("before the tag", "v1.10.0-dev", "v1.10.0")

	r.run("echo >>go.work")
	versions("with a changed file", "v1.10.0-dev", "v1.10.0-dev")
	refused("commit your changes")
	r.run("git checkout go.work && touch stale")
	refused("stale pins")
	r.run("rm stale && git tag lbsync/v1.10.0 HEAD~")
	refused("lbsync/v1.10.0 names the commit")

	// The tag that starts the workflow is pushed last, and alone.
	const pushes = "git push --atomic origin v1.9.0 agent/v1.10.0 lbsync/v1.10.0\n  git push origin v1.10.0\n"
	if out := r.run("git tag -d lbsync/v1.10.0 && make tags && make tags"); !strings.HasSuffix(out, pushes) {
		t.Errorf("make tags prints:\n%s", out)
	}
	tags("HEAD~", "v1.9.0")
	tags("HEAD", all)
	versions("at the tag", "v1.10.0", "v1.10.0")
	r.run(`printf '## 1.10.0\ntext\n' >CHANGELOG.md && .ci/publish check v1.10.0`)
	if out := r.run("make -n release KEY=k FOLDER=f"); !strings.Contains(out, "-key 'k' -old-key '' -from 'bin/release' -to 'f'") {
		t.Errorf("with a key, make release must publish:\n%s", out)
	}
	if out := r.run("KEY=secret make -n release"); strings.Contains(out, "publish") {
		t.Errorf("a variable of the environment must not publish:\n%s", out)
	}

	r.run("git commit --allow-empty -m later")
	versions("after the tag", "v1.10.0-dev", "v1.10.0-dev")
	refused("raise the number")
	if out, err := r.sh(".ci/publish check v1.10.0"); err == nil || !strings.Contains(out, "is v1.10.0-dev") {
		t.Errorf("the workflow must refuse another commit than that of the tag: %v\n%s", err, out)
	}
	r.run(`echo "1.10.0 $(git rev-parse HEAD~)" >>.ci/releases && git commit -am record && git tag -d $(git tag)`)
	versions("after the release, without tags", "v1.10.0-dev", "v1.10.0-dev")

	r.run("echo 1.11.0-dev >agent/x/buildinfo/VERSION && git commit -am next && make tags")
	versions("before the next release", "v1.11.0-dev", "v1.11.0-dev")
	tags("HEAD~3", all)
	tags("HEAD", "")

	// Up to 0.10.0, the file with the number is in another folder.
	r.run(`git mv agent/x/buildinfo agent && git commit -m moved
		echo "1.8.0 $(git rev-parse HEAD)" >>.ci/releases
		mkdir -p agent/x && git mv agent/buildinfo agent/x && git commit -am back && make tags`)
	tags("HEAD~", "agent/v1.8.0 lbsync/v1.8.0 v1.8.0")
}
