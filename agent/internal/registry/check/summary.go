package check

import (
	"cmp"
	"html"
	"regexp"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// This file shortens the output of a check for messages and for other agents. Frameworks answer with
// an HTML page, whose markup would fill a short text before the page names the cause.

const (
	// bodyLabel is between the status and the body in the output of an HTTP or gRPC check.
	bodyLabel = " Output: "
	// maxPageText is how many bytes of a page's text are kept. A stack trace often follows them.
	maxPageText = 160
)

// The agent has only the start of a page, so each pattern also ends with the text.
var (
	// A single tag without an end tag is no page: a script may print "found no <title>".
	pageStart = lazyPattern(`(?is)<(!doctype html|html)[\s>]|<(head|body|title|h1)[\s>].*</`)
	invisible = lazyPattern(`(?is)<!--.*?(-->|$)|<script\b.*?(</script\s*>|$)|<style\b.*?(</style\s*>|$)`)
	inlineTag = lazyPattern(`(?i)</?(a|b|code|em|i|small|span|strong|tt|u)(\s` + attributes + `)?>`)
	otherTag  = lazyPattern(`<[a-zA-Z/!?]` + attributes + `(>|$)|<$`)
)

const attributes = `(?:="[^"]*"|[^>])*`

// lazyPattern compiles a pattern at its first use, so that a command does not pay for it.
func lazyPattern(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// Summary is Shorten for the output of a check. It replaces an HTML page with its first words.
func Summary(output string, limit int) string {
	if at := pageStart().FindStringIndex(output); at != nil {
		before, page := output[:at[0]], output[at[0]:]
		output = before + cmp.Or(firstWords(page, strings.TrimSuffix(before, bodyLabel)), "an HTML page")
	}
	return Shorten(output, limit)
}

// hiddenScriptOutput replaces the output of a script.
const hiddenScriptOutput = "to see the output of the script, use sudo, or a token with the level write"

// Public returns the part of a check's output that all members and their users may read. A page or a
// script can print secrets, such as the environment in a stack trace. The note of a ttl check stays,
// because its program has written it for other hosts.
func Public(checkType, output string) string {
	switch {
	case checkType == definition.TypeScript && output != "" && output != forbiddenOutput:
		return hiddenScriptOutput
	case checkType == definition.TypeHTTP, checkType == definition.TypeGRPC:
		// Without a body, the label has lost its last space.
		status, _, _ := strings.Cut(output, strings.TrimSuffix(bodyLabel, " "))
		return status
	}
	return output
}

// firstWords returns the start of the text that a browser shows for a page. It omits a paragraph that
// only repeats the words before it, because the status, the title and the heading are often the same.
func firstWords(page, status string) string {
	page = invisible().ReplaceAllString(page, " ")
	page = inlineTag().ReplaceAllString(page, "")

	text := ""
	for _, paragraph := range otherTag().Split(page, -1) {
		words := strings.Fields(html.UnescapeString(paragraph))
		next := " " + strings.Join(words, " ")
		if len(words) == 0 || strings.HasSuffix(strings.ToLower(" "+status+text), strings.ToLower(next)) {
			continue
		}
		text += next
	}

	// An entity such as &#27; has become a control character only now.
	text = definition.Printable(strings.TrimSpace(text))
	if len(text) > maxPageText {
		return strings.TrimSpace(cut(text, maxPageText)) + " ..."
	}
	return text
}
