package eventcmd

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// plainWords matches an expression that reads like a value, or like several with | between them.
// Versions and addresses have dots, so a dot counts as a part of a word.
var plainWords = regexp.MustCompile(`^[^\\^$*+?()\[\]{}]*$`)

// checkTagFilters refuses a -tag that looks like a value, but also selects other values, as role=web
// does with webproxy. Members match parts of values, as in Serf, and a query may restart services.
func checkTagFilters(members []api.Member, req api.QueryRequest) error {
	for _, tag := range slices.Sorted(maps.Keys(req.FilterTags)) {
		values := unintendedValues(members, req, tag)
		if len(values) == 0 {
			continue
		}

		expr := req.FilterTags[tag]
		group := expr
		if strings.Contains(expr, "|") {
			group = "(" + expr + ")"
		}
		return fmt.Errorf("the query was not sent, because -tag %s=%s also selects members with the value %s; "+
			"write -tag '%s=^%s$' to leave them out, or -tag '%s=%s.*' to include them",
			tag, expr, someNames(values), tag, group, tag, group)
	}
	return nil
}

// unintendedValues returns the values of a tag on the selected live members that match a plain word
// only partly, although that word is the whole value of another member.
func unintendedValues(members []api.Member, req api.QueryRequest, tag string) []string {
	expr := req.FilterTags[tag]
	if !plainWords.MatchString(expr) {
		return nil
	}

	// Failed members count, or role=web would reach only webproxy while the web hosts are down. The
	// empty word, as from an unset variable, is the value of each member without the tag.
	exists := map[string]bool{"": true}
	for _, m := range members {
		if m.Status != api.StatusLeft {
			exists[m.Tags[tag]] = true
		}
	}

	// A word that is no value can only mean a part, as dc=us does with us-east.
	words := strings.Split(expr, "|")
	unintended := map[string]bool{}
	for _, m := range members {
		value := m.Tags[tag]
		meantAsPart := func(word string) bool { return !exists[word] && strings.Contains(value, word) }
		meantAsWhole := func(word string) bool { return exists[word] && strings.Contains(value, word) }
		intended := slices.Contains(words, value) || slices.ContainsFunc(words, meantAsPart)
		asked := m.Status == api.StatusAlive && req.Selects(m.Name, m.Tags)
		if asked && !intended && slices.ContainsFunc(words, meantAsWhole) {
			unintended[value] = true
		}
	}
	return slices.Sorted(maps.Keys(unintended))
}
