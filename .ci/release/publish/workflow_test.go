//go:build linux

package main

import (
	"io"
	"log"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// mockGitHub stands in for gh. It keeps one release in the folder $STATE, and fails the first upload.
const mockGitHub = `#!/bin/sh -e
[ -z "$SIGNING_KEY$SSH_KEY" ]
cd "$STATE"
case $2 in
list) [ ! -e draft ] || cat draft ;;
create) [ ! -e draft ]; cat >notes; echo true >draft ;;
upload) [ -e failed ] || { touch failed; exit 1; }; [ $(cat draft) = true ]; shift 4; cp "$@" . ;;
edit) echo false >draft ;;
esac`

// TestWorkflow runs the script of the workflow against a local folder, a registry and a mock. The
// version has a section in the changelog.
func TestWorkflow(t *testing.T) {
	t.Parallel()
	need(t, "rsync", "make", "apt-get")
	served, github, mocks := published(t, "0.7.0"), t.TempDir(), t.TempDir()
	check(t, os.WriteFile(filepath.Join(mocks, "gh.sh"), []byte(mockGitHub), 0o644))
	_, err := shell(mocks, `install gh.sh gh; printf '#!/bin/sh\ngrep -qx token\n' | install /dev/stdin docker`)
	check(t, err)

	images := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	defer images.Close()
	image := images.Listener.Addr().String() + "/gossip"
	secret, err := gpg("--armor", "--export-secret-keys", firstKey)
	check(t, err)

	built := t.TempDir()
	check(t, os.CopyFS(filepath.Join(built, "release"), os.DirFS(build(t, "0.8.0", "0.8.0"))))
	check(t, writeFile(filepath.Join(built, "site/index.html"), []byte("manual")))
	run := func(tag string) (string, error) {
		return shell(root, `.ci/publish all `+tag+` "$BUILT"`, "BUILT="+built, "STATE="+github, "PATH="+mocks+":"+os.Getenv("PATH"),
			"SIGNING_KEY="+string(secret), "SSH_KEY=unused", "KNOWN_HOSTS=unused", "DESTINATION="+served,
			"IMAGE="+image, "GH_TOKEN=token", "GITHUB_ACTOR=test", "MAKEFLAGS=")
	}

	_, err = run("v0.7.0")
	wantError(t, err, "does not have the files of v0.7.0")
	_, err = run("v0.0.1")
	wantError(t, err, "needs a section")
	if _, err := run("v0.8.0"); err == nil {
		t.Fatal("the failed upload was not reported")
	}

	out, err := run("v0.8.0")
	check(t, err)
	if secretLine := strings.Split(string(secret), "\n")[2]; strings.Contains(out, secretLine) {
		t.Error("the log has the secret key")
	}
	apt.gets(t, served, "", "0.8.0")
	apt.gets(t, served, "0.7.0", "0.7.0")
	_, err = shell(served, "grep -x manual manual/index.html")
	check(t, err)
	tag, err := name.NewTag(image + ":0.8.0")
	check(t, err)
	_, err = remote.Index(tag)
	check(t, err)
	_, err = shell(github, `grep -qx false draft
		gpg --verify SHA256SUMS.asc SHA256SUMS; sha256sum -c --ignore-missing SHA256SUMS
		gpg --verify terraform-provider-*.sig; sha256sum -c terraform-provider-*_SHA256SUMS
		grep -F '(https://github.com/gossip/gossip/blob/v0.8.0/docs/upgrade.md#' notes
		! grep -E '^## |\]\(docs/' notes`)
	check(t, err)

	folder, assets := contents(t, served), contents(t, github)
	_, err = run("v0.8.0")
	check(t, err)
	if !maps.Equal(contents(t, served), folder) || !maps.Equal(contents(t, github), assets) {
		t.Error("a repeat has changed the folder or the release")
	}
}

// TestWorkflowUploadsAsTheManual applies the tests of the manual's commands to the script, too.
func TestWorkflowUploadsAsTheManual(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile(filepath.Join(root, ".ci/publish"))
	check(t, err)
	options := regexp.MustCompile(`rsync -rc [^"\\]*`)
	got, want := options.FindAllString(string(script), -1), options.FindAllString(block(t, "reference/repository", "rsync"), -1)
	if len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
