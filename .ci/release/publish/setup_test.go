//go:build linux

package main

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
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

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

const (
	root       = "../../.." // of the repository
	manualURL  = "https://packages.example.com"
	firstKey   = "first@example.com"
	anotherKey = "another@example.com"
)

// TestMain keeps the tests away from the user's keys.
func TestMain(m *testing.M) {
	home, err := os.MkdirTemp("", "gossip-gnupg-")
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	_ = os.Setenv("GNUPGHOME", home)
	code := m.Run()
	_ = exec.Command("gpgconf", "--kill", "all").Run()
	_ = os.RemoveAll(home)
	os.Exit(code)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var createKeys = sync.OnceValue(func() error {
	for _, key := range []string{firstKey, anotherKey} {
		if _, err := gpg("--passphrase", "", "--quick-generate-key", key, "ed25519", "sign", "never"); err != nil {
			return err
		}
	}
	return nil
})

// need skips the test without the programs for a publication, and the given ones.
func need(t *testing.T, programs ...string) {
	t.Helper()
	if err := needPrograms(); err != nil {
		t.Skip(err)
	}
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	check(t, createKeys())
}

// ownKeyring is for a test that changes keys. While GnuPG replaces a keyring, its readers find no key.
func ownKeyring(t *testing.T) {
	t.Helper()
	home := t.TempDir()
	check(t, os.Chmod(home, 0o700))
	t.Setenv("GNUPGHOME", home)
	t.Cleanup(func() { _ = exec.Command("gpgconf", "--kill", "all").Run() })
}

// build returns a directory like that of "make release". In place of each program, it has a text.
func build(t *testing.T, version, text string) string {
	t.Helper()
	r := release{dir: t.TempDir(), version: version}
	write := func(file string, data []byte) { check(t, writeFile(r.path(file), data)) }

	for _, platform := range []string{"linux_amd64", "linux_arm64", "darwin_arm64", "windows_amd64"} {
		write(r.providerFile(platform+".zip"), zipOf(t, "terraform-provider-gossip_v"+version, text+" for "+platform))
	}
	write(r.providerFile(checksums), sumsOf(t, r.path("terraform-provider")))

	for _, format := range []string{"deb", "rpm"} {
		write(packageOf(t, format, version, text))
	}
	write("gossip_"+version+".spdx.json", []byte("{}"))
	write("gossip_"+version+"_linux_amd64.tar.gz", []byte(text))
	write("gossip_"+version+"_image_amd64.tar", imageOf(t, text))
	write(checksums, sumsOf(t, r.dir))
	return r.dir
}

func zipOf(t *testing.T, file, text string) []byte {
	t.Helper()
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	header := &zip.FileHeader{Name: file}
	header.SetMode(0o755)
	w, err := archive.CreateHeader(header)
	check(t, err)
	fmt.Fprint(w, text)
	check(t, archive.Close())
	return data.Bytes()
}

func packageOf(t *testing.T, format, version, text string) (file string, content []byte) {
	t.Helper()
	program := filepath.Join(t.TempDir(), "gossip")
	check(t, os.WriteFile(program, []byte(text), 0o644))
	info := nfpm.WithDefaults(&nfpm.Info{
		Name: "gossip", Version: version, Arch: runtime.GOARCH, Maintainer: "test", MTime: time.Unix(1e9, 0),
		Overridables: nfpm.Overridables{Contents: files.Contents{{Source: program, Destination: "/usr/bin/gossip"}}},
	})
	packager, err := nfpm.Get(format)
	check(t, err)
	file = packager.ConventionalFileName(info)
	var data bytes.Buffer
	check(t, packager.Package(info, &data))
	return file, data.Bytes()
}

func imageOf(t *testing.T, text string) []byte {
	t.Helper()
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64", Author: text})
	check(t, err)
	var data bytes.Buffer
	check(t, tarball.Write(name.MustParseReference("gossip:test"), image, &data))
	return data.Bytes()
}

func sumsOf(t *testing.T, dir string) (list []byte) {
	t.Helper()
	sums := contents(t, dir)
	for _, file := range slices.Sorted(maps.Keys(sums)) {
		list = fmt.Appendf(list, "%s  %s\n", sums[file], file)
	}
	return list
}

// contents returns the checksum of each file below a directory.
func contents(t *testing.T, dir string) map[string]string {
	t.Helper()
	sums := map[string]string{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join(dir, file))
		sums[file] = fmt.Sprintf("%x", sha256.Sum256(data))
		return err
	}))
	return sums
}

// published returns a new folder with these versions. The text of each program is its version.
func published(t *testing.T, versions ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, version := range versions {
		add(t, build(t, version, version), dir)
	}
	return dir
}

// add publishes a release with the first key, and returns what has changed.
func add(t *testing.T, from, to string) (changed []string) {
	t.Helper()
	check(t, publish(options{from: from, to: to, key: firstKey, changed: func(name string) { changed = append(changed, name) }}))
	return changed
}

// copyOf returns a copy whose files have new times, as after a download.
func copyOf(t *testing.T, dir string) string {
	t.Helper()
	target := t.TempDir()
	check(t, os.CopyFS(target, os.DirFS(dir)))
	return target
}

// edit changes each file that matches a pattern.
func edit(t *testing.T, dir, pattern string, change func([]byte) []byte) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		check(t, err)
		check(t, os.WriteFile(path, change(data), 0o644))
	}
}

// changeLastByte keeps the size, so that only a checksum can reveal the change.
func changeLastByte(data []byte) []byte {
	if len(data) > 0 {
		data[len(data)-1]++
	}
	return data
}

func serve(t *testing.T, dir string) (url string) {
	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	t.Cleanup(server.Close)
	return server.URL
}

var codeBlock = regexp.MustCompile("(?ms)^ *```\\w+\n(.*?)^ *```")

// block returns the first code block of a page of the manual that contains a text.
func block(t *testing.T, page, text string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(root, "docs", page+".md"))
	check(t, err)
	for _, m := range codeBlock.FindAllStringSubmatch(string(data), -1) {
		if strings.Contains(m[1], text) {
			return m[1]
		}
	}
	t.Fatalf("docs/%s.md has no block with %q", page, text)
	return ""
}

// shell runs a script in a directory. The error includes what it has printed.
func shell(dir, script string, env ...string) (string, error) {
	cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "LC_ALL=C", "no_proxy=127.0.0.1", "NO_PROXY=127.0.0.1")
	cmd.Env = append(cmd.Env, env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), err
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("want an error with %q, got: %v", text, err)
	}
}
