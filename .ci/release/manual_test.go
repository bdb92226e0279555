package main

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestManualIsComplete unpacks an archive and the packages, and follows what their pages link to and
// use. The programs are empty files, so that nothing is compiled.
func TestManualIsComplete(t *testing.T) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip(err)
	}
	p, out, host := platform{"linux", "amd64"}, t.TempDir(), t.TempDir()
	r, err := newRelease("1.2.3", out)
	check(t, err)
	defer os.RemoveAll(r.work)
	for name := range programs {
		writeFile(t, r.program(p, name), "")
	}
	for _, name := range []string{"gossip", "gossip-lbsync"} {
		config, err := os.ReadFile(manifests[name])
		check(t, err)
		for _, m := range regexp.MustCompile(`\$\{TEXTS\}/([^"]+)`).FindAllStringSubmatch(string(config), -1) {
			check(t, r.writeText(m[1], ""))
		}
		check(t, r.pack(p, name, "deb"))
		check(t, r.pack(p, name, "rpm"))
		runIn(t, out, "dpkg-deb", "-x", name+"_1.2.3_amd64.deb", host)
	}
	check(t, r.archive(p))
	runIn(t, out, "tar", "-xf", "gossip_1.2.3_linux_amd64.tar.gz")

	t.Run("package", func(t *testing.T) { followPages(t, host+manualDir, host) })
	t.Run("archive", func(t *testing.T) { followPages(t, filepath.Join(out, "gossip_1.2.3_linux_amd64"), host) })
}

// followPages checks each page below top. The packages are installed in host.
func followPages(t *testing.T, top, host string) {
	var (
		link      = regexp.MustCompile(`\]\(([^)#:\s]+)[)#]`)
		online    = regexp.MustCompile(`https://\S+`)
		installed = regexp.MustCompile(`/usr/share/(?:doc/)?gossip[\w./*-]*[\w*]`)
		example   = regexp.MustCompile(`(?:examples|modules)/[\w/-]+\.\w+(?:\.\w+)*`)
	)
	links := 0
	check(t, fs.WalkDir(os.DirFS(top), ".", func(page string, _ fs.DirEntry, err error) error {
		if filepath.Ext(page) == ".go" || strings.Contains(page, "/internal") {
			t.Errorf("%s is only for developers", page)
		}
		if err != nil || filepath.Ext(page) != ".md" {
			return err
		}
		text, err := os.ReadFile(filepath.Join(top, page))
		need := func(name, pattern string) {
			if files, _ := filepath.Glob(pattern); len(files) == 0 {
				t.Errorf("%s needs %s, which is missing", page, name)
			}
		}
		for _, m := range link.FindAllStringSubmatch(fencedBlock.ReplaceAllString(string(text), ""), -1) {
			links++
			need(m[1], filepath.Join(top, filepath.Dir(page), m[1]))
		}
		for _, name := range installed.FindAllString(string(text), -1) {
			need(name, host+name)
		}
		for _, name := range example.FindAllString(online.ReplaceAllString(string(text), ""), -1) {
			if _, err := os.Stat(filepath.Join(root, name)); err == nil {
				need(name, filepath.Join(top, name))
			}
		}
		return err
	}))
	if links < 100 {
		t.Errorf("found only %d links", links)
	}
}

func TestManualSelectsFiles(t *testing.T) {
	dir := t.TempDir()
	packed := map[string]string{
		"README.md":    `<img src="logo.png"> [a](https://example.com/a) [b](#b)`,
		"CHANGELOG.md": "[notes]: notes/one.txt\n",
		"LICENSE":      "", "logo.png": "", "notes/one.txt": "",
		"docs/page.md": "[a](../examples/a/README.md#run), [code](../code), [why](internals/a.md) and `examples/b/b.yml`.\n" +
			"```sh\ncp /usr/share/doc/gossip/samples/* . # [no](link)\n```\n",
		"examples/a/README.md": "[m](../../modules/m)",
		"examples/a/run":       "#!/bin/sh\n",
		"examples/b/b.yml":     "", "samples/s.hcl": "", "modules/m/sub/main.tf": "",
	}
	for name, text := range packed {
		writeFile(t, filepath.Join(dir, name), text)
	}
	for _, name := range []string{"Makefile", "examples/a/a_test.go", "examples/a/go.mod", "examples/b/other.yml", "code/code.go", "docs/internals/a.md", "code/sub/data"} {
		writeFile(t, filepath.Join(dir, name), "")
	}
	runIn(t, dir, "sh", "-c", "chmod +x examples/a/run && git init && git add . && touch examples/a/terraform.tfstate")

	entries, err := manual(dir)
	check(t, err)
	for _, e := range entries {
		if _, ok := packed[e.name]; !ok || (e.mode == 0o755) != (e.name == "examples/a/run") {
			t.Errorf("the manual has %s with the mode %v", e.name, e.mode)
		}
	}
	for name := range packed {
		if !slices.ContainsFunc(entries, func(e entry) bool { return e.name == name }) {
			t.Errorf("the manual lacks %s", name)
		}
	}

	writeFile(t, filepath.Join(dir, "README.md"), "[state](examples/a/terraform.tfstate)")
	if _, err := manual(dir); err == nil || !strings.Contains(err.Error(), "README.md links to examples/a/terraform.tfstate") {
		t.Errorf("got %v, want an error that names the link", err)
	}
}

func TestReplaceLinks(t *testing.T) {
	const kept = "[a](a.md#b) [folder](../examples) [web](https://example.com)\n```\n[no](link)\n```\n"
	for text, want := range map[string]string{
		kept: kept,
		kept + "[a](internals/a.md#b) [b](../b.go)": kept + "[a](URL/docs/internals/a.md#b) [b](URL/b.go)",
	} {
		got := replaceLinks("docs/page.md", text, "URL/", []entry{{name: "docs/a.md"}, {name: "examples/a/run"}})
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(text), 0o644))
}

func runIn(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}
