package service

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// OfTags is for a client that selects members by the exact values of tags. It returns the names of the
// services that these tags publish, sorted. A token with a scope does not see the tags of other
// services, so the selection would be wrong for it. As in a scope, a name that ends with "*" stands
// for all that begin with it.
func OfTags(tags map[string]string) []string {
	var names []string
	for key, value := range tags {
		_, hasRole := tags["role"]
		name, publishes := strings.CutPrefix(key, TagPrefix)
		switch {
		case publishes:
			names = append(names, name)
		case key == "role" && value != "":
			names = append(names, value)
		case key == "role", key == "port" && !hasRole:
			// An empty role, or a port without a role, can concern any service.
			names = append(names, "*")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// OfTagFilter is OfTags for regular expressions that must match the whole value.
func OfTagFilter(filter map[string]string) []string {
	expr, err := regexp.Compile(filter["role"])
	if err != nil || filter["role"] == "" {
		return OfTags(filter)
	}
	role, complete := expr.LiteralPrefix()
	if !complete {
		role += "*"
	}
	tags := maps.Clone(filter)
	tags["role"] = role
	return OfTags(tags)
}
