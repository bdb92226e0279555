package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// All in a list of a Scope stands for all names.
const All = "*"

// Scope has the names that a token is limited to. The token has no access to a kind whose list is
// empty. A Scope is immutable.
type Scope struct {
	Keys []string // prefixes
	// Services and Events have names. One that ends with "*" is a prefix.
	Services, Events []string
}

// Validate returns an error for names that probably do not mean what their author intended.
func (s *Scope) Validate() error {
	for _, name := range slices.Concat(s.Keys, s.Services, s.Events) {
		if name == "" {
			return errors.New("a name or prefix is empty; write '*' for all")
		}
		if strings.ContainsFunc(name, unicode.IsControl) {
			return fmt.Errorf("%q has a control character", name)
		}
	}
	for _, prefix := range s.Keys {
		if prefix != All && strings.HasSuffix(prefix, All) {
			return fmt.Errorf("write the key prefix %q without '*'", prefix)
		}
	}
	for _, name := range slices.Concat(s.Services, s.Events) {
		if strings.Contains(strings.TrimSuffix(name, All), All) {
			return fmt.Errorf("%q: '*' is allowed only at the end of a name", name)
		}
	}
	return nil
}

// String returns the scope as options of 'gossip token new'. Equal texts mean equal scopes.
func (s *Scope) String() string {
	if s == nil {
		return ""
	}
	var parts []string
	for _, list := range s.lists() {
		for _, name := range *list.names {
			parts = append(parts, fmt.Sprintf("-%s=%q", list.option, name))
		}
	}
	return strings.Join(parts, " ")
}

// Key identifies a scope in a cache. Unlike String, it differs for nil and for a scope without names.
func (s *Scope) Key() string {
	if s == nil {
		return "all"
	}
	return s.String()
}

type scopeList struct {
	option string // also in the tokens file
	names  *[]string
}

func (s *Scope) lists() []scopeList {
	return []scopeList{{"key-prefix", &s.Keys}, {"service", &s.Services}, {"event", &s.Events}}
}

// patterns returns the list that applies to a kind. Kinds without names concern a whole host or
// cluster, and are outside of every scope.
func (s *Scope) patterns(kind Kind) (list []string, prefixes bool) {
	switch kind {
	case Entries, Handlers, Deleted:
		return s.Keys, true
	case Services, Checks, ExternalServices, Failover:
		return s.Services, false
	case Events:
		return s.Events, false
	default:
		return nil, false
	}
}

// has reports whether a name is inside. With below, one name that begins with it is enough.
func (s *Scope) has(action Action, kind Kind, name string, below bool) bool {
	if s == nil || action == See && kind == Members {
		return true
	}
	if kind == Externals {
		return s.has(action, Entries, name, below) && s.has(action, Services, "", false)
	}
	list, prefixes := s.patterns(kind)
	return slices.ContainsFunc(list, func(pattern string) bool {
		start, open := strings.CutSuffix(pattern, All)
		return name == start || (open || prefixes) && strings.HasPrefix(name, start) || below && strings.HasPrefix(start, name)
	})
}
