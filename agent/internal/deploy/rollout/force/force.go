// Package force has the table of the guards that -force overrides. It is pure.
//
// The rule of a guard stays with its owner: the client, the starting agent, the driver, a member or
// the installer. If the rule applies despite -force, the owner continues, and adds the guard to the
// Set in its own record. The status of a rollout joins these sets.
package force

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// Set has names of guards, sorted and separated by spaces. It is a string, so that records stay
// comparable, and keep the names that only another version knows.
type Set string

// With returns the set with another guard.
func (s Set) With(g Guard) Set { return s.Union(Set(g)) }

// Union returns the guards of both sets.
func (s Set) Union(other Set) Set {
	if other == "" || other == s {
		return s
	}
	names := strings.Fields(string(s + " " + other))
	slices.Sort(names)
	return Set(strings.Join(slices.Compact(names), " "))
}

// Describe returns the guards for clients. A guard of another version has only its name.
func (s Set) Describe() (list []api.OverriddenGuard) {
	for name := range strings.FieldsSeq(string(s)) {
		var known row
		if at := slices.IndexFunc(table, func(r row) bool { return r.guard == Guard(name) }); at >= 0 {
			known = table[at]
		}
		list = append(list, api.OverriddenGuard{
			Name:     name,
			Protects: known.protects,
			Cause:    known.cause,
			Remedy:   known.remedy,
		})
	}
	return list
}
