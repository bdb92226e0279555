//go:build linux

package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRepeatChangesNothing(t *testing.T) {
	t.Parallel()
	need(t)
	dir := t.TempDir()
	older, newer := build(t, "1.9.0", "older"), build(t, "1.10.0", "newer")
	add(t, older, dir)
	first := contents(t, dir)
	add(t, newer, dir)
	second := contents(t, dir)

	rewritten := regexp.MustCompile(`/(InRelease|Packages|repomd\.xml(\.asc)?|index\.json)$`)
	for file, sum := range first {
		if second[file] != sum && !rewritten.MatchString(file) {
			t.Errorf("the next release has changed or removed %s", file)
		}
	}

	for _, folder := range []string{dir, copyOf(t, dir)} {
		for _, from := range []string{newer, older} {
			if changed := add(t, from, folder); len(changed) > 0 || !maps.Equal(contents(t, folder), second) {
				t.Errorf("a repeat has changed the folder: %q", changed)
			}
		}
	}
}

func TestNewExpiryReplacesAllSignatures(t *testing.T) {
	need(t)
	ownKeyring(t)
	const key = "expiring@example.com"
	_, err := gpg("--passphrase", "", "--quick-generate-key", key, "ed25519", "sign", "1y")
	check(t, err)
	run := func(from, to string) {
		t.Helper()
		check(t, publish(options{from: from, to: to, key: key, changed: func(string) {}}))
	}
	dir, newer := t.TempDir(), build(t, "1.1.0", "newer")
	run(build(t, "1.0.0", "older"), dir)
	run(newer, dir)
	before := contents(t, dir)

	// The time of a signature has whole seconds, and GnuPG's clock can lag by a tick.
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(1100 * time.Millisecond)))
	s, err := newSigner(key, "")
	check(t, err)
	_, err = gpg("--quick-set-expire", s.key, "2y")
	check(t, err)

	// This run has ended after its first change.
	interrupted := copyOf(t, dir)
	publicKey, err := s.publicKey()
	check(t, err)
	check(t, os.WriteFile(filepath.Join(interrupted, "gossip.asc"), publicKey, 0o644))

	signed := regexp.MustCompile(`(InRelease|\.asc|\.sig)$`)
	for _, folder := range []string{dir, interrupted} {
		run(newer, folder)
		after := contents(t, folder)
		for file, sum := range before {
			if signed.MatchString(file) && after[file] == sum {
				t.Errorf("%s is older than the key", file)
			}
		}

		run(newer, folder)
		if !maps.Equal(contents(t, folder), after) {
			t.Error("a repeat has changed the folder")
		}
	}
}

func TestIndexesOfAnotherDayAreTheSame(t *testing.T) {
	t.Parallel()
	present := filepath.Join(t.TempDir(), "index")
	check(t, os.WriteFile(present, []byte("Date: Mon\nSHA256: a\n<revision>1</revision><timestamp>2</timestamp><size>3</size>"), 0o644))
	for index, want := range map[string]bool{
		"Date: Tue\nSHA256: a\n<revision>8</revision><timestamp>9</timestamp><size>3</size>": true,
		"Date: Mon\nSHA256: b\n<revision>1</revision><timestamp>2</timestamp><size>3</size>": false,
		"Date: Mon\nSHA256: a\n<revision>1</revision><timestamp>2</timestamp><size>4</size>": false,
	} {
		if sameIndex(present, []byte(index)) != want {
			t.Errorf("%q: want %t", index, want)
		}
	}
}

func TestRefusalsChangeNothing(t *testing.T) {
	t.Parallel()
	need(t)
	original, next := published(t, "1.0.0"), build(t, "1.1.0", "next")
	for name, tt := range map[string]struct {
		prepare func(t *testing.T, o *options)
		want    string
	}{
		"no key":        {func(_ *testing.T, o *options) { o.key = "" }, "usage"},
		"unknown key":   {func(_ *testing.T, o *options) { o.key = "nobody@example.org" }, "KEY: not found"},
		"two keys":      {func(_ *testing.T, o *options) { o.key = "example.com" }, "give one fingerprint"},
		"another key":   {func(_ *testing.T, o *options) { o.key = anotherKey }, "add OLD_KEY"},
		"no release":    {func(t *testing.T, o *options) { o.from = t.TempDir() }, "not a complete result"},
		"another build": {func(t *testing.T, o *options) { o.from = build(t, "1.0.0", "other") }, "already has other files"},
		"no site":       {func(t *testing.T, o *options) { o.site = t.TempDir() }, "make site"},
		"folder in the release": {func(_ *testing.T, o *options) {
			o.from = filepath.Dir(o.to)
		}, "the next build deletes"},
		"damaged release": {func(t *testing.T, o *options) {
			o.from = copyOf(t, next)
			edit(t, o.from, "*.rpm", changeLastByte)
		}, "does not match its checksum"},
		"file outside the release": {func(t *testing.T, o *options) {
			o.from = copyOf(t, next)
			edit(t, o.from, checksums, func(list []byte) []byte { return append(list, "00  ../secret\n"...) })
		}, "invalid line"},
		"changed package in the folder": {func(t *testing.T, o *options) {
			edit(t, o.to, "releases/1.0.0/*.deb", changeLastByte)
		}, "does not match its checksum"},
		"changed release in the folder": {func(t *testing.T, o *options) {
			_, err := shell(o.to, `cp -r "$OTHER"/* releases/1.0.0`, "OTHER="+build(t, "1.0.0", "planted"))
			check(t, err)
		}, "no valid signature"},
		"added release in the folder": {func(t *testing.T, o *options) {
			check(t, os.CopyFS(filepath.Join(o.to, "releases/9.0.0"), os.DirFS(build(t, "9.0.0", "planted"))))
		}, "has no signature"},
		"changed release in the folder as FROM": {func(t *testing.T, o *options) {
			_, err := shell(o.to, `cp -r "$OTHER"/* releases/1.0.0; rm releases/1.0.0/*.asc`, "OTHER="+build(t, "1.0.0", "planted"))
			check(t, err)
			o.from = filepath.Join(o.to, "releases/1.0.0")
		}, "has no signature"},
		"copy of a changed release as FROM": {func(t *testing.T, o *options) {
			_, err := shell(o.to, `cp -r "$OTHER"/* releases/1.0.0`, "OTHER="+build(t, "1.0.0", "planted"))
			check(t, err)
			o.from = copyOf(t, filepath.Join(o.to, "releases/1.0.0"))
		}, "no valid signature"},
		"renamed release in the folder": {func(t *testing.T, o *options) {
			check(t, os.Rename(filepath.Join(o.to, "releases/1.0.0"), filepath.Join(o.to, "releases/2.0.0")))
		}, "files of version 1.0.0"},
		"another publication": {func(t *testing.T, o *options) {
			unlock, err := lock(o.to)
			check(t, err)
			t.Cleanup(func() { check(t, unlock()) })
		}, "another publication"},
	} {
		t.Run(name, func(t *testing.T) {
			o := options{from: next, to: copyOf(t, original), key: firstKey, changed: func(string) {}}
			tt.prepare(t, &o)
			before := contents(t, o.to)
			wantError(t, publish(o), tt.want)
			if !maps.Equal(contents(t, o.to), before) {
				t.Error("the folder has changed")
			}
		})
	}
}

func TestUnlistedPackagesGetIntoNoIndex(t *testing.T) {
	t.Parallel()
	need(t)
	dir, from := t.TempDir(), build(t, "1.0.0", "own")
	add(t, from, dir)
	for _, format := range []string{"deb", "rpm"} {
		file, data := packageOf(t, format, "9.0.0", "planted")
		for _, place := range []string{".", "releases", "releases/1.0.0"} {
			check(t, os.WriteFile(filepath.Join(dir, place, file), data, 0o644))
		}
	}
	if changed := add(t, from, dir); len(changed) > 0 {
		t.Errorf("these have changed: %q", changed)
	}
}

func TestRepeatRepairsDamage(t *testing.T) {
	t.Parallel()
	need(t)
	dir, from := t.TempDir(), build(t, "1.0.0", "own")
	add(t, from, dir)
	damaged := []string{"gossip.asc", "releases/1.0.0/gossip_1.0.0.spdx.json", "dists/stable/InRelease", providerDirs[0] + "/index.json"}
	for _, file := range append(damaged, "repodata/repomd.xml.asc") {
		edit(t, dir, file, func([]byte) []byte { return []byte("damaged") })
	}

	got, want := add(t, from, dir), append(damaged, "repodata")
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("wrote %q, want %q", got, want)
	}
}

func TestSite(t *testing.T) {
	t.Parallel()
	need(t)
	dir, from, site := t.TempDir(), build(t, "1.0.0", "own"), t.TempDir()
	add(t, from, dir)
	for _, file := range []string{"index.html", "docs/a.html", "style.css"} {
		check(t, writeFile(filepath.Join(site, file), []byte(file)))
	}

	for _, want := range [][]string{{"manual/style.css", "manual/docs/a.html", "manual/index.html"}, nil} {
		var changed []string
		check(t, publish(options{from: from, to: dir, site: site, key: firstKey, changed: func(name string) { changed = append(changed, name) }}))
		if !slices.Equal(changed, want) {
			t.Errorf("wrote %q, want %q", changed, want)
		}
	}
}

// TestDownload runs the commands of the manual, with a GnuPG that knows no key.
func TestDownload(t *testing.T) {
	t.Parallel()
	need(t, "curl")
	script := block(t, "reference/install", "gpg --verify")
	dir := published(t, regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(script))
	download := func(dir string) error {
		home := t.TempDir()
		check(t, os.WriteFile(filepath.Join(home, "gpg.conf"), []byte("no-autostart\n"), 0o600))
		_, err := shell(t.TempDir(), strings.ReplaceAll(script, manualURL, serve(t, dir)), "GNUPGHOME="+home)
		return err
	}

	check(t, download(dir))
	for pattern, want := range map[string]string{"*.tar.gz": "FAILED", checksums: "BAD signature"} {
		changed := copyOf(t, dir)
		edit(t, changed, "releases/*/"+pattern, changeLastByte)
		wantError(t, download(changed), want)
	}
}

func TestSignatureForRegistries(t *testing.T) {
	t.Parallel()
	need(t)
	list := filepath.Join(published(t, "1.0.0"), "releases/1.0.0/terraform-provider/terraform-provider-gossip_1.0.0_SHA256SUMS")
	_, err := gpg("--verify", list+".sig", list)
	check(t, err)
	sig, err := os.ReadFile(list + ".sig")
	check(t, err)
	if strings.HasPrefix(string(sig), "-----") {
		t.Error("registries need a binary signature")
	}
}
