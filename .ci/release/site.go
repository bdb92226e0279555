package main

import (
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed site.toml
var siteSettings string

// buildSite writes the manual as web pages into an empty directory. mdBook gets a temporary copy of
// the pages, whose links to other files lead to the repository.
func buildSite(repository, out string) (err error) {
	if err := checkEmpty(out); err != nil {
		return err
	}
	mdbook, err := findMdBook()
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "gossip-site-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()

	if err := writeBook(repository, work); err != nil {
		return err
	}
	if messages, err := exec.Command(mdbook, "build", work).CombinedOutput(); err != nil {
		return fmt.Errorf("mdbook: %w\n%s", err, messages)
	}

	// Only a site without a broken link gets into the directory.
	built := os.DirFS(filepath.Join(work, "book"))
	if err := checkSite(built); err != nil {
		return err
	}
	return os.CopyFS(out, built)
}

// findMdBook also looks where .ci/deps installs the program.
func findMdBook() (string, error) {
	cache := os.Getenv("XDG_CACHE_HOME")
	if cache == "" {
		cache = filepath.Join(os.Getenv("HOME"), ".cache")
	}
	for _, name := range []string{"mdbook", filepath.Join(cache, "gossip", "mdbook", "bin", "mdbook")} {
		if program, err := exec.LookPath(name); err == nil {
			return program, nil
		}
	}
	return "", errors.New("mdbook is missing; install mdBook 0.5, or install micromamba, with which 'make site' gets it")
}

// writeBook writes the input of mdBook into a directory.
func writeBook(repository, dir string) error {
	repository, err := filepath.Abs(repository)
	if err != nil {
		return err
	}
	files, err := manual(repository)
	if err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(e entry) bool { return !onSite(e.name) })
	commit, err := output("git", "-C", repository, "rev-parse", "HEAD")
	if err != nil {
		return err
	}

	texts := map[string]string{}
	for _, file := range files {
		data, err := os.ReadFile(file.source)
		if err != nil {
			return err
		}
		texts[file.name] = string(data)
	}
	nav, err := readNavigation(texts)
	if err != nil {
		return err
	}

	book := map[string]string{"book.toml": siteSettings, "src/SUMMARY.md": nav.summary()}
	for name, text := range texts {
		if path.Ext(name) == ".md" {
			text = nav.withTopics(name, text)
			text = linkToIndexes(replaceLinks(name, text, repositoryURL+"/blob/"+commit+"/", files))
		}
		book["src/"+sitePath(name)] = text
	}
	for name, text := range book {
		err := create(filepath.Join(dir, name), func(w io.Writer) error {
			_, err := io.WriteString(w, text)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// onSite reports whether the site has a file of the manual. docs/settings.md only redirects the readers of
// an old comment.
func onSite(name string) bool {
	return name == "README.md" || name == "CHANGELOG.md" || within(name, "docs") && name != "docs/settings.md"
}

// sitePath makes each README the index of its folder. mdBook would do that, too, but not for links to it.
func sitePath(name string) string {
	if path.Base(name) == "README.md" {
		return strings.TrimSuffix(name, "README.md") + "index.md"
	}
	return name
}

func linkToIndexes(text string) string { return changeLinks(text, sitePath) }
