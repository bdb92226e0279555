package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/gossip/gossip/agent/api"
)

// All in a list of a Scope stands for all names.
const All = "*"

// Scope has the names that a token is limited to. The token has no access to a kind whose list is
// empty. A Scope is immutable.
type Scope struct {
	Keys      []string // prefixes
	ExactKeys []string
	// Services and Events have names. One that ends with "*" is a prefix. Names of services are
	// compared without case, as DNS, Consul's API and failover rules do.
	Services, Events []string
}

// Validate returns an error for names that probably do not mean what their author intended.
func (s *Scope) Validate() error {
	for _, name := range slices.Concat(s.Keys, s.ExactKeys, s.Services, s.Events) {
		if name == "" {
			return errors.New("a name or prefix is empty; write '*' for all")
		}
		if strings.ContainsFunc(name, unicode.IsControl) {
			return fmt.Errorf("%q has a control character", name)
		}
	}

	// Look for wildcards in the wrong place.
	for _, prefix := range s.Keys {
		if prefix != All && strings.HasSuffix(prefix, All) {
			return fmt.Errorf("write the key prefix %q without '*'", prefix)
		}
	}
	for _, key := range s.ExactKeys {
		if strings.HasSuffix(key, All) {
			return fmt.Errorf("%q: a key has no wildcard; for several keys, use -key-prefix", key)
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
	return []scopeList{{"key-prefix", &s.Keys}, {"key", &s.ExactKeys}, {"service", &s.Services}, {"event", &s.Events}}
}

// Limits describes the names of a scope by "keys", "services" and "events". A kind without a limit is
// left out.
func (s *Scope) Limits() map[string]string {
	keys := slices.Clone(s.ExactKeys)
	for _, prefix := range s.Keys {
		keys = append(keys, strings.TrimSuffix(prefix, All)+All)
	}
	limits := map[string]string{}
	for kind, names := range map[string][]string{"keys": keys, "services": s.Services, "events": s.Events} {
		if len(names) == 0 {
			limits[kind] = "none"
		} else if !slices.Contains(names, All) {
			limits[kind] = strings.Trim(fmt.Sprintf("%q", names), "[]")
		}
	}
	return limits
}

// Covers reports whether patterns, the services of a scope, include a name. For a name of the form
// "NAME*", one service that begins with NAME is enough.
func Covers(patterns []string, name string) bool {
	scope := &Scope{Services: patterns}
	if prefix, isPrefix := strings.CutSuffix(name, All); isPrefix {
		return scope.has(See, Services, prefix, someBelow)
	}
	return scope.has(See, Services, name, oneName)
}

// Deploys reports whether a scope names exactly the key of a service's release. It then allows the
// deploys of the service without the service itself, with which a token could register instances that
// get traffic. A prefix is not enough, because the services of its scope limit what it deploys.
func (s *Scope) Deploys(service string) bool {
	return s != nil && slices.Contains(s.ExactKeys, api.DeployKey(service))
}

// extent says which names a request with a name concerns.
type extent int

const (
	oneName   extent = iota
	someBelow        // at least one of those that begin with it
	allBelow         // all that begin with it
)

// has reports whether the scope includes a request. e says whether the request is for exactly this
// name, or for some or all names that begin with it. A nil scope includes all requests.
func (s *Scope) has(action Action, kind Kind, name string, e extent) bool {
	if s == nil {
		return true
	}
	if action == See && kind == Members { // no scope hides the members
		return true
	}

	switch kind {
	case Balancers: // a registration is checked by the services and keys that it names
		return true
	case Externals:
		// These entries define external services and failover rules. The scope must include both
		// the key of the entry and every service.
		return s.has(action, Entries, name, e) && s.has(action, Services, "", allBelow)
	case Entries, Values, Handlers, Deleted:
		byPrefix := func(prefix string) bool { return e.matchesPrefix(strings.TrimSuffix(prefix, All), name) }
		byKey := func(key string) bool { return e.matchesName(key, name) }
		return slices.ContainsFunc(s.Keys, byPrefix) || slices.ContainsFunc(s.ExactKeys, byKey)
	case Services, Checks, Outputs, ExternalServices, Failover:
		return slices.ContainsFunc(s.Services, func(pattern string) bool {
			return e.matches(strings.ToLower(pattern), strings.ToLower(name))
		})
	case Events:
		return slices.ContainsFunc(s.Events, func(pattern string) bool { return e.matches(pattern, name) })
	default:
		// The other kinds concern a whole host or cluster, and are outside of every scope.
		return false
	}
}

// matches reports whether a pattern, "NAME" or "PREFIX*", covers the request for a name.
func (e extent) matches(pattern, name string) bool {
	if prefix, isPrefix := strings.CutSuffix(pattern, All); isPrefix {
		return e.matchesPrefix(prefix, name)
	}
	return e.matchesName(pattern, name)
}

// matchesPrefix reports whether the names that begin with prefix cover the request for a name.
func (e extent) matchesPrefix(prefix, name string) bool {
	return strings.HasPrefix(name, prefix) || e.matchesName(prefix, name)
}

// matchesName reports whether a single allowed name covers the request for a name.
func (e extent) matchesName(allowed, name string) bool {
	switch e {
	case oneName:
		return name == allowed
	case someBelow:
		return strings.HasPrefix(allowed, name)
	default: // a single name never covers all names with a prefix
		return false
	}
}
