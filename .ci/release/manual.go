package main

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// manualDir is the place of the manual in the package gossip.
const manualDir = "/usr/share/doc/gossip/"

var (
	fencedBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	// fileLink matches inline links, link definitions and HTML attributes, unless they have a URL.
	fileLink = regexp.MustCompile(`(?m)(?:\]\(|^\[[^\]^]+\]: +|\b(?:src|href)=")([^)"#:\s]+)(?:[)"#\s]|$)`)
	// usedPath matches the paths that a page names in its text and its commands.
	usedPath = regexp.MustCompile(manualDir + `(\w[\w./-]*)|\b((?:examples|modules)/\w[\w./-]*)`)
	// forDevelopers matches Go code, the files of tests, and the pages about both. No release has them.
	forDevelopers = regexp.MustCompile(`\.go$|/go\.(mod|sum)$|/(internals?|tests|testdata)/|^\.|/CONTRIBUTING\.md$`)
)

// source is the files of a repository with their permissions, by path. It has only those that git
// knows: a folder of examples may also contain keys and Terraform's state.
type source struct {
	dir   string
	modes map[string]fs.FileMode
}

func readSource(dir string) (source, error) {
	list, err := output("git", "-C", dir, "ls-files", "-z", "--stage")
	s := source{dir, map[string]fs.FileMode{}}
	for line := range strings.SplitSeq(list, "\x00") {
		if attributes, name, ok := strings.Cut(line, "\t"); ok {
			s.modes[name] = 0o644
			if strings.HasPrefix(attributes, "100755") {
				s.modes[name] = 0o755
			}
		}
	}
	return s, err
}

// manual returns the pages of the manual, and all files for users that they link to or use. The
// files keep their paths, so that the links work.
func manual(repository string) ([]entry, error) {
	dir, err := filepath.Abs(repository)
	if err != nil {
		return nil, err
	}
	s, err := readSource(dir)
	if err != nil {
		return nil, err
	}

	// Follow the references of each page once.
	found := map[string]bool{}
	queue := append(s.contents("docs"), "README.md", "CHANGELOG.md", "LICENSE")
	for len(queue) > 0 {
		name := queue[0]
		queue = queue[1:]
		if !found[name] && path.Ext(name) == ".md" {
			needed, err := s.neededBy(name)
			if err != nil {
				return nil, err
			}
			queue = append(queue, needed...)
		}
		found[name] = true
	}

	var entries []entry
	for _, name := range slices.Sorted(maps.Keys(found)) {
		entries = append(entries, entry{name, filepath.Join(dir, name), s.modes[name]})
	}
	return entries, nil
}

// neededBy returns the files that a page links to or uses.
func (s source) neededBy(page string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(s.dir, page))
	if err != nil {
		return nil, err
	}

	// Each link outside a code block must have a target.
	var needed []string
	prose := fencedBlock.ReplaceAllString(string(text), "")
	for _, m := range fileLink.FindAllStringSubmatch(prose, -1) {
		target := path.Join(path.Dir(page), m[1])
		if len(s.files(target)) == 0 {
			return nil, fmt.Errorf("%s links to %s, which git does not know; correct the link, or run 'git add'", page, m[1])
		}
		needed = append(needed, s.contents(target)...)
	}

	// Paths that the page only names need not exist.
	var used []string
	for _, m := range usedPath.FindAllStringSubmatch(string(text), -1) {
		named := m[1] + m[2] // only one of the two groups matches
		used = append(used, strings.TrimRight(named, "./"))
	}
	if path.Base(page) == "README.md" && path.Dir(page) != "." { // it explains the files beside it
		used = append(used, path.Dir(page))
	}
	for _, name := range used {
		needed = append(needed, s.contents(name)...)
	}
	return needed, nil
}

// files returns a file, or the files in and below a folder.
func (s source) files(name string) (files []string) {
	for file := range s.modes {
		if within(file, name) {
			files = append(files, file)
		}
	}
	return files
}

func within(file, name string) bool { return file == name || strings.HasPrefix(file, name+"/") }

// contents is like files, but returns only the files for users. The folder of a Go package has none.
func (s source) contents(name string) []string {
	files := s.files(name)
	for _, file := range files {
		if path.Dir(file) == name && path.Ext(file) == ".go" && !strings.HasSuffix(file, "_test.go") {
			return nil
		}
	}
	return slices.DeleteFunc(files, forDevelopers.MatchString)
}
