package main

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestCheckSite(t *testing.T) {
	t.Parallel()
	for page, want := range map[string]string{
		`<a href="../b.html#x"></a><a href="#own" id="own"></a><a href="https://example.com"></a><img src="../c.png">`: "",

		`<a href="b.html">`:                       "no such file",
		`<a href="../docs">`:                      "no such file",
		`<img src="c.png">`:                       "no such file",
		`<a href="../b.html#y">`:                  "no such heading",
		`<a href="#x">`:                           "no such heading",
		`<a href="/b.html">`:                      "prefix",
		`<script src="//example.com/a"></script>`: "another host",
		`<link href="https://example.com/a.css">`: "another host",
	} {
		err := checkSite(fstest.MapFS{"docs/a.html": {Data: []byte(page)}, "b.html": {Data: []byte(`<h1 id="x">`)}, "c.png": {}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", page, err, want)
		}
	}
}

func TestNavigation(t *testing.T) {
	t.Parallel()
	texts := map[string]string{
		guideIndex: "# Guides\n\n## First\n\nSee [b](../b.md).\n\n1. [A](a.md): text\n",
		referenceIndex: "# Reference\n\n## Hosts\n\n| page | topics |\n| [A](guide/a.md), [part](c.md#x) | no |\n" +
			"| [B](b.md), [C](c.md), [I](reference/install.md) | reboots |\n\n## Internals\n\n| [D](internals/d.md) | code |\n",
		"docs/guide/a.md": "# Page a\n", "docs/b.md": "<!-- remark -->\n# Page b\n\nText\n", "docs/c.md": "# Page c\n",
		installPage: "# Install gossip\n", "examples/index.md": "# Examples\n", "examples/a/index.md": "# A\n",
		"examples/a/a.tf.md": "# a.tf\n", "examples/b.md": "# B\n", "lbsync/samples/index.md": "# Samples\n",
	}
	nav, err := readNavigation(texts)
	check(t, err)
	const want = `[gossip](index.md)
[Install](docs/reference/install.md)
[The guides](docs/guide/index.md)

# First

- [Page a](docs/guide/a.md)

# Reference

- [All topics](docs/index.md)
- [Hosts](docs/topics-hosts.md)
  - [Page b](docs/b.md)
  - [Page c](docs/c.md)
- [Changelog](CHANGELOG.md)

# Programs and examples

- [Examples](examples/index.md)
  - [A](examples/a/index.md)
    - [a.tf](examples/a/a.tf.md)
  - [B](examples/b.md)
- [Samples](lbsync/samples/index.md)
`
	if got := nav.summary(); got != want {
		t.Errorf("got:\n%s", got)
	}
	if got := nav.withTopics("docs/b.md", texts["docs/b.md"]); !strings.HasSuffix(got, "# Page b\n\n> Topics: reboots\n\nText\n") {
		t.Errorf("got %q", got)
	}

	texts["docs/forgotten.md"] = "# Forgotten\n"
	if _, err := readNavigation(texts); err == nil || !strings.Contains(err.Error(), "docs/forgotten.md") {
		t.Errorf("got %v", err)
	}
}

func TestBookFollowsLinks(t *testing.T) {
	t.Parallel()
	s := source{dir: t.TempDir(), modes: map[string]fs.FileMode{}}
	for name, text := range map[string]string{
		"README.md":          "[a](a) [b](b) [code](c/c.go) [package](c) [gone](gone.md)",
		"CHANGELOG.md":       "",
		"a/README.md":        "[home](../README.md#x) [file](../b/b.hcl)",
		"b/b.hcl":            "```\n[not a link](README.md)\n",
		"b/join.md":          "---\npage_title: join\n---\n\n# Join\n",
		"c/c.go":             "",
		"d/without-links.md": "",
	} {
		writeFile(t, filepath.Join(s.dir, name), text)
		s.modes[name] = 0o644
	}

	b, err := readBook(s, "URL/")
	check(t, err)
	want := map[string]string{
		"index.md":     "[a](a/index.md) [b](b/index.md) [code](URL/c/c.go) [package](URL/c) [gone](gone.md)",
		"CHANGELOG.md": "",
		"a/index.md":   "[home](../index.md#x) [file](../b/b.hcl.md)",
		"b/index.md":   "# `b`\n\n- [`b.hcl`](b.hcl.md)\n- [`join`](join.md)\n",
		"b/b.hcl.md":   "# `b.hcl`\n\nThis is the file `b/b.hcl`.\n\n````text\n```\n[not a link](README.md)\n````\n",
		"b/join.md":    "# Join\n",
	}
	if !maps.Equal(b.files, want) {
		t.Errorf("got %q", b.files)
	}
	if got := b.unsearched(); !slices.Equal(got, []string{"a/index.md", "b/b.hcl.md", "b/index.md", "b/join.md"}) {
		t.Errorf("the search skips %q", got)
	}
}

func needMdBook(t *testing.T) {
	t.Helper()
	if _, err := findMdBook(); err != nil {
		t.Skip(err)
	}
}

func TestSiteOfThisTree(t *testing.T) {
	t.Parallel()
	needMdBook(t)
	first, second := t.TempDir(), t.TempDir()
	check(t, buildSite(root, "v1.2.3", first))
	check(t, buildSite(root, "v1.2.3", second))
	if _, err := output("diff", "-r", first, second); err != nil {
		t.Errorf("two builds differ, so each publication would change the folder: %v", err)
	}

	home, err := os.ReadFile(filepath.Join(first, "index.html"))
	check(t, err)
	for _, part := range []string{`href="docs/guide/index.html"`, "gossip 1.2.3"} {
		if !strings.Contains(string(home), part) {
			t.Errorf("the first page lacks %s", part)
		}
	}

	site := os.DirFS(first)
	check(t, fs.WalkDir(site, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(name) != ".html" {
			return err
		}
		page, err := readWebPage(site, name)
		for _, link := range page.links {
			_, file, leaves := strings.Cut(link, repositoryURL+"/blob/")
			_, file, _ = strings.Cut(file, "/")
			file, _, _ = strings.Cut(file, "#")
			isFolder := filepath.Ext(file) == ""
			if leaves && !isFolder && !forDevelopers.MatchString(file) {
				t.Errorf("%s leaves the site for %s", name, file)
			}
		}
		return err
	}))
}

func TestBrokenLinkFailsTheSite(t *testing.T) {
	t.Parallel()
	needMdBook(t)
	repository, out := t.TempDir(), t.TempDir()
	for _, name := range []string{"CHANGELOG.md", "docs/guide/README.md", installPage, "docs/reference/commands.md"} {
		writeFile(t, filepath.Join(repository, name), "# Title\n")
	}
	// The settings of mdBook and the header name these pages.
	writeFile(t, filepath.Join(repository, "docs/README.md"),
		"# Title\n\n## All\n\n1. [a](reference/commands.md), [b](reference/install.md)\n")
	writeFile(t, filepath.Join(repository, "README.md"), "# Home\n\n[good](docs/README.md#title) [bad](docs/README.md#gone)\n")
	_, err := output("sh", "-ec", `cd "$0"; git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test`, repository)
	check(t, err)

	err = buildSite(repository, "1.2.3", out)
	if err == nil || err.Error() != "index.html: docs/index.html#gone: that page has no such heading" {
		t.Errorf("got %v", err)
	}
	if files, _ := os.ReadDir(out); len(files) > 0 {
		t.Error("the broken site was written")
	}
}
