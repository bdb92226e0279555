package route

import (
	"slices"
	"strings"
)

// spellings gives each service one name in a table, because shop and Shop are the same owner. The
// first spelling stays, so that a claim keeps its name and its backend when another one appears.
type spellings struct {
	exact map[string]bool   // Rules.ExactCase
	first map[string]string // by the name in lower case
}

// of returns the name that the table has for a service.
func (s spellings) of(name string) string {
	lower := strings.ToLower(name)
	if s.exact[lower] || !namePattern.MatchString(name) {
		return name
	}
	if s.first[lower] == "" {
		s.first[lower] = name
	}
	return s.first[lower]
}

// ofClaims returns the claims of a table under these names. If two of them become one, that of the
// owner remains, because its backend has the requests.
func (s spellings) ofClaims(t Table) (claims []Claim) {
	owns := func(c Claim) bool { return t.Owners[c.Route] == c.Service }
	ofOwners := slices.DeleteFunc(slices.Clone(t.Claims), func(c Claim) bool { return !owns(c) })
	others := slices.DeleteFunc(slices.Clone(t.Claims), owns)

	seen := map[pair]bool{}
	for _, c := range slices.Concat(ofOwners, others) {
		c.Service = s.of(c.Service)
		key := pair{c.Service, c.Route}
		if !seen[key] {
			seen[key] = true
			claims = append(claims, c)
		}
	}
	return claims
}
