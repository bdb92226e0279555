//go:build linux

package main

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// client is a real package manager, in a directory of its own.
type client struct {
	programs []string
	// get fetches a version, or the newest for "". It trusts only the key in a file, and returns the
	// text that the package has in place of the program.
	get func(t *testing.T, url, keyFile, version string) (string, error)

	packages, lists, index string // patterns of its files in the folder
	// Parts of its messages, which show that it has refused for the right reason.
	badPackage, badList, badSignature, unknownKey string
}

var apt = client{
	programs: []string{"apt-get", "dpkg-deb"},
	get:      getWithApt,

	packages: "releases/*/*.deb", lists: "dists/stable/main/*/by-hash/*/*", index: "dists/stable/InRelease",
	badPackage: "Hash Sum mismatch", badList: "Hash Sum mismatch", badSignature: "BADSIG", unknownKey: "NO_PUBKEY",
}

func getWithApt(t *testing.T, url, keyFile, version string) (string, error) {
	dir := t.TempDir()
	if version != "" {
		version = "=" + version
	}
	_, err := shell(dir, `mkdir -p etc/apt/{apt.conf,preferences,sources.list}.d var/lib/{dpkg,apt/lists/partial} var/cache/apt
		touch var/lib/dpkg/status
		echo "Dir \"$PWD\"; APT::Sandbox::User \"$(id -un)\";" >apt.conf
		echo "deb [signed-by=$KEY] $URL stable main" >etc/apt/sources.list
		export APT_CONFIG=$PWD/apt.conf
		apt-get update --error-on=any
		apt-get download gossip$VERSION
		dpkg-deb -x gossip_*.deb .`, "KEY="+keyFile, "URL="+url, "VERSION="+version)
	return installedText(dir, err)
}

func installedText(dir string, err error) (string, error) {
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(dir, "usr/bin/gossip"))
	return string(text), err
}

func keyOf(dir string) string { return filepath.Join(dir, "gossip.asc") }

// gets checks that the client gets one of the wanted versions from a folder.
func (c client) gets(t *testing.T, dir, version string, want ...string) {
	t.Helper()
	if got, err := c.get(t, serve(t, dir), keyOf(dir), version); err != nil || !slices.Contains(want, got) {
		t.Errorf("asked for the version %q, and got %q, want one of %q: %v", version, got, want, err)
	}
}

func TestApt(t *testing.T) { testClient(t, apt) }

// TestInstallWithStrictUmask runs the manual's commands in a root of their own. apt reads the key as the
// user _apt, and the folder also has a version from which the other hosts have gone back.
func TestInstallWithStrictUmask(t *testing.T) {
	t.Parallel()
	need(t, "apt-get", "dpkg-deb", "curl")
	number, err := os.ReadFile(filepath.Join(root, "agent/x/buildinfo/VERSION"))
	check(t, err)
	version := strings.TrimSuffix(strings.TrimSpace(string(number)), "-dev")

	dir := t.TempDir()
	commands := strings.NewReplacer(
		manualURL, serve(t, published(t, version, "99.0.0")), "/etc/", dir+"/etc/",
		"sudo apt install -y", "apt-get download", "sudo apt ", "apt-get ", "sudo ", "",
	).Replace(block(t, "reference/install", "sources.list.d"))
	_, err = shell(dir, `umask 022
		mkdir -p etc/apt/{apt.conf,preferences,sources.list}.d var/lib/{dpkg,apt/lists/partial} var/cache/apt
		touch var/lib/dpkg/status
		echo "Dir \"$PWD\"; APT::Sandbox::User \"$(id -un)\";" >apt.conf
		export APT_CONFIG=$PWD/apt.conf
		umask 027
		`+commands+`dpkg-deb -x gossip_*.deb .`)
	if got, readErr := installedText(dir, err); got != version {
		t.Errorf("got the version %q, want %s: %v", got, version, readErr)
	}
	if closed, err := shell(dir, "find etc ! -perm -o=r"); closed != "" || err != nil {
		t.Errorf("only root can read:\n%s%v", closed, err)
	}
}

func testClient(t *testing.T, c client) {
	t.Parallel()
	need(t, c.programs...)
	t.Run("versions", c.testVersions)
	t.Run("refusals", c.testRefusals)
	t.Run("interruptions", c.testInterruptions)
	t.Run("new key", c.testNewKey)
	t.Run("upload", c.testUpload)
}

func (c client) testVersions(t *testing.T) {
	t.Parallel()
	dir := published(t, "1.10.0", "1.9.0", "1.10.0-dev")
	c.gets(t, dir, "", "1.10.0")
	c.gets(t, dir, "1.9.0", "1.9.0")
	c.gets(t, published(t, "0.10.0-dev", "0.9.0"), "", "0.10.0-dev")
}

func (c client) testRefusals(t *testing.T) {
	t.Parallel()
	dir := published(t, "1.0.0")
	c.gets(t, dir, "", "1.0.0")

	changeIndex := func(data []byte) []byte {
		data = bytes.Replace(data, []byte("Label: gossip"), []byte("Label: gossup"), 1)
		return bytes.Replace(data, []byte("<revision>"), []byte("<revision>1"), 1)
	}
	for _, tt := range []struct {
		pattern string
		change  func([]byte) []byte
		want    string
	}{
		{c.packages, changeLastByte, c.badPackage},
		{c.lists, changeLastByte, c.badList},
		{c.index, changeIndex, c.badSignature},
	} {
		changed := copyOf(t, dir)
		edit(t, changed, tt.pattern, tt.change)
		_, err := c.get(t, serve(t, changed), keyOf(dir), "")
		wantError(t, err, tt.want)
	}

	forged := t.TempDir()
	check(t, publish(options{from: build(t, "1.0.0", "forged"), to: forged, key: anotherKey, changed: func(string) {}}))
	_, err := c.get(t, serve(t, forged), keyOf(dir), "")
	wantError(t, err, c.unknownKey)
}

// testInterruptions copies the folder after each change, with its unfinished files. A publication that
// is killed leaves one of these states, and a client can read the folder in each.
func (c client) testInterruptions(t *testing.T) {
	t.Parallel()
	dir, next := published(t, "1.0.0"), build(t, "1.1.0", "1.1.0")
	states := map[string]string{}
	check(t, publish(options{from: next, to: dir, key: firstKey, changed: func(name string) { states[name] = copyOf(t, dir) }}))
	complete := slices.Sorted(maps.Keys(contents(t, dir)))

	for name, state := range states {
		t.Run("after "+strings.ReplaceAll(name, "/", " "), func(t *testing.T) {
			t.Parallel()
			c.gets(t, state, "", "1.0.0", "1.1.0")
			checkMirror(t, state)

			add(t, next, state)
			c.gets(t, state, "", "1.1.0")
			if got := slices.Sorted(maps.Keys(contents(t, state))); !slices.Equal(got, complete) {
				t.Errorf("after a repeat, the folder has\n%q, want\n%q", got, complete)
			}
		})
	}
}

func (c client) testNewKey(t *testing.T) {
	t.Parallel()
	dir := published(t, "1.0.0", "1.1.0")
	before := copyOf(t, dir)
	o := options{from: filepath.Join(before, "releases/1.1.0"), to: dir, key: anotherKey, oldKey: firstKey, changed: func(string) {}}
	check(t, publish(o))

	c.gets(t, dir, "1.0.0", "1.0.0")
	_, err := c.get(t, serve(t, dir), keyOf(before), "")
	wantError(t, err, c.unknownKey)

	// No signature of the old key is left.
	o.oldKey = ""
	o.from = filepath.Join(dir, "releases/1.1.0")
	o.changed = func(name string) { t.Errorf("a repeat has changed %s", name) }
	check(t, publish(o))
}

// testUpload runs the commands of the manual one at a time. The first must not show the new release.
func (c client) testUpload(t *testing.T) {
	t.Parallel()
	need(t, "rsync")
	dir := published(t, "1.0.0")
	served := copyOf(t, dir)
	add(t, build(t, "1.1.0", "1.1.0"), dir)

	script := strings.NewReplacer("\\\n", "", "$HOME/packages", dir, "packages.example.com:/srv/packages", served).
		Replace(block(t, "reference/repository", "--delay-updates"))
	files, indexes, _ := strings.Cut(script, "\n")
	_, err := shell(dir, "chmod -R go= .; umask 022; "+strings.TrimSuffix(files, "&&"))
	check(t, err)
	c.gets(t, served, "", "1.0.0")
	if versions := checkMirror(t, served); len(versions) != 1 {
		t.Errorf("the mirror already has %q", versions)
	}

	_, err = shell(dir, indexes)
	check(t, err)
	if hidden, err := shell(served, "find releases/1.1.0 ! -perm -o=r"); err != nil || hidden != "" {
		t.Errorf("the web server cannot read these: %s%v", hidden, err)
	}
	c.gets(t, served, "", "1.1.0")
	if !maps.Equal(contents(t, served), contents(t, dir)) {
		t.Error("the upload is not complete")
	}
}
