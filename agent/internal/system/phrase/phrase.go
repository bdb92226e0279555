// Package phrase puts lists, long texts and arguments of commands into messages.
package phrase

import (
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/gossip/gossip/agent/api"
)

// mostNames limits the names in one sentence.
const mostNames = 5

// Shorten returns the first items, and then "N more" if there are others. It does not modify items.
func Shorten(items []string, most int) []string {
	if len(items) <= most {
		return items
	}
	return append(items[:most:most], fmt.Sprintf("%d more", len(items)-most))
}

// Cut returns text if it has at most limit bytes. Otherwise it returns the beginning and "...", in at
// most limit bytes and without splitting a character. limit must be at least 3.
func Cut(text string, limit int) string {
	const ellipsis = "..."
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len(ellipsis)], "") + ellipsis
}

// Some joins up to mostNames names with commas, and adds "and N more" for the others.
func Some(names []string) string {
	names = Shorten(names, mostNames)
	if len(names) > mostNames {
		return strings.Join(names[:mostNames], ", ") + " and " + names[mostNames]
	}
	return strings.Join(names, ", ")
}

// Quoted is Some with each name in quotes.
func Quoted(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = strconv.Quote(name)
	}
	return Some(quoted)
}

var (
	plainWord = regexp.MustCompile(`^[\w./:@%+=,-]+$`)
	escaper   = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`")
)

// Argument returns a text as one word of a command that the user may copy. It returns the placeholder
// if the text would be taken for an option, or if double quotes do not protect it.
func Argument(text, placeholder string) string {
	unsafeInQuotes := func(r rune) bool { return r == '!' || !unicode.IsPrint(r) }
	switch {
	case strings.HasPrefix(text, "-"), strings.ContainsFunc(text, unsafeInQuotes):
		return placeholder
	case plainWord.MatchString(text):
		return text
	}
	return `"` + escaper.Replace(text) + `"`
}

// Service returns the service whose release a key has, or "". Its users do not know the key.
func Service(key string) string {
	if name := path.Base(path.Dir(key)); key == api.DeployKey(name) {
		return name
	}
	return ""
}

var digest = regexp.MustCompile(`(sha256:[0-9a-f]{12})[0-9a-f]{52}$`)

// Release shortens the digest in a release as Docker does, and cuts what is still too long for a table.
func Release(release string) string {
	const most = 64
	release = digest.ReplaceAllString(release, "$1")
	if len(release) > most {
		return strings.ToValidUTF8(release[:most-3], "") + "..."
	}
	return release
}
