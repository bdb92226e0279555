package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// frontMatter is what the Terraform Registry reads at the top of the provider's pages.
var frontMatter = regexp.MustCompile(`(?s)\A---\n.*?\n---\n+`)

// book is the content of the site: the pages in docs, and each page, file and folder for users that a
// link leads to. Readers of a private site may have no access to the repository, so only links to Go
// code and tests lead there.
type book struct {
	source    source
	elsewhere string // the URL of the repository's files

	files map[string]string // pages and pictures, by their path on the site
	err   error
}

func readBook(s source, elsewhere string) (*book, error) {
	b := &book{source: s, elsewhere: elsewhere, files: map[string]string{}}
	for _, name := range append(s.files("docs"), "README.md", "CHANGELOG.md") {
		// That page only redirects the readers of an old comment.
		if name != "docs/settings.md" {
			b.add(name)
		}
	}
	return b, b.err
}

func onSite(name string) bool { return within(name, "docs") || !forDevelopers.MatchString(name) }

// add puts a file or folder on the site, and returns its path there. It returns "" if the site does
// not show it.
func (b *book) add(name string) string {
	if _, isFile := b.source.modes[name]; !isFile {
		return b.addFolder(name)
	}
	if !onSite(name) {
		return ""
	}

	extension := path.Ext(name)
	isPicture := extension == ".png" || extension == ".svg"
	page := sitePath(name)
	if extension != ".md" && !isPicture {
		page += ".md"
	}
	if _, added := b.files[page]; added {
		return page
	}

	data, err := os.ReadFile(filepath.Join(b.source.dir, name))
	b.err = errors.Join(b.err, err)
	switch {
	case isPicture:
		b.files[page] = string(data)
	case extension == ".md":
		b.addPage(page, frontMatter.ReplaceAllString(string(data), ""))
	default:
		// A browser would download most of these files, so each gets a page.
		b.files[page] = codePage(name, string(data))
	}
	return page
}

// addFolder adds the README of a folder, or else a list of its files.
func (b *book) addFolder(folder string) string {
	readme := path.Join(folder, "README.md")
	if _, exists := b.source.modes[readme]; exists {
		return b.add(readme)
	}

	files := slices.DeleteFunc(b.source.files(folder), func(name string) bool { return !onSite(name) })
	if len(files) == 0 {
		return ""
	}
	page := sitePath(readme)
	if slices.Contains(files, page) {
		return b.add(page)
	}
	if _, added := b.files[page]; added {
		return page
	}

	var list strings.Builder
	fmt.Fprintf(&list, "# `%s`\n\n", path.Base(folder))
	for _, file := range slices.Sorted(slices.Values(files)) {
		link := strings.TrimPrefix(file, folder+"/")
		fmt.Fprintf(&list, "- [`%s`](%s)\n", strings.TrimSuffix(link, ".md"), link)
	}
	b.addPage(page, list.String())
	return page
}

// addPage also adds the targets of the page's links.
func (b *book) addPage(page, text string) {
	// A target may link back to this page.
	b.files[page] = text

	b.files[page] = changeLinks(text, func(link string) string {
		target := path.Join(path.Dir(page), link)
		if added := b.add(target); added != "" {
			relative, err := filepath.Rel(path.Dir(page), added)
			b.err = errors.Join(b.err, err)
			return filepath.ToSlash(relative)
		}
		if len(b.source.files(target)) == 0 {
			return link // for the check of the site to report
		}
		return b.elsewhere + target
	})
}

func codePage(name, text string) string {
	fence := "```"
	for strings.Contains(text, fence) {
		fence += "`"
	}
	return fmt.Sprintf("# `%s`\n\nThis is the file `%s`.\n\n%stext\n%s\n%s\n",
		path.Base(name), name, fence, strings.TrimRight(text, "\n"), fence)
}

// pages returns the Markdown files, by path.
func (b *book) pages() map[string]string {
	pages := maps.Clone(b.files)
	maps.DeleteFunc(pages, func(name, _ string) bool { return path.Ext(name) != ".md" })
	return pages
}

// unsearched returns the pages that are not part of the guides or the reference. Schemas, examples and the
// steps for older versions have many of the words of a question, and would hide the page that answers it.
func (b *book) unsearched() (pages []string) {
	for _, page := range slices.Sorted(maps.Keys(b.pages())) {
		inManual := within(page, "docs") && !forDevelopers.MatchString(page) && page != "docs/upgrade-older.md"
		if !inManual && path.Dir(page) != "." {
			pages = append(pages, page)
		}
	}
	return pages
}

// sitePath makes each README the index of its folder. mdBook would do that, too, but not for links to it.
func sitePath(name string) string {
	if path.Base(name) == "README.md" {
		return strings.TrimSuffix(name, "README.md") + "index.md"
	}
	return name
}
