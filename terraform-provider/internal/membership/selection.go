package membership

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"regexp"
	"slices"

	"github.com/gossip/gossip/agent/service"
)

// Filter selects members. The zero Filter selects all.
type Filter struct {
	Statuses []string                  // empty means any
	Name     *regexp.Regexp            // nil means any; see CompileName
	Tags     map[string]string         // required tags with their exact values
	TagRegex map[string]*regexp.Regexp // must match the value; a missing tag has an empty value
	Instance *InstanceFilter           // selects instances instead of members, unless it is nil
}

// CompileName compiles an expression that must match a whole name.
func CompileName(expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil {
		return nil, err // with the expression as the user wrote it
	}
	return regexp.Compile("^(?:" + expr + ")$")
}

// Services returns the services that a token must be allowed to read for the filter to be right. A name
// that ends with "*" is a prefix.
func (f Filter) Services() []string {
	exprs := map[string]string{}
	for key, expr := range f.TagRegex {
		exprs[key] = expr.String()
	}
	names := slices.Concat(service.OfTags(f.Tags), service.OfTagFilter(exprs))
	if f.Instance != nil {
		names = append(names, cmp.Or(f.Instance.Name, "*"))
	}
	return names
}

// Select returns the members that match, in their order. With an [InstanceFilter], it returns one
// Member for each instance. The result is never nil.
func (f Filter) Select(members []Member) []Member {
	selected := make([]Member, 0, len(members))
	for _, m := range members {
		if f.passes(m) {
			selected = append(selected, m)
		}
	}
	if f.Instance != nil {
		return f.Instance.instances(selected)
	}
	return selected
}

// SelectIn is Select for a view. Instances are also selected from external nodes.
func (f Filter) SelectIn(v View) []Member {
	if f.Instance != nil || v.nodes != nil {
		return f.Select(v.Nodes())
	}
	return f.Select(v.Members)
}

// Serves reports whether an instance that matches gets traffic. The filter must have an Instance.
func (f Filter) Serves(v View) bool {
	f.Instance = &InstanceFilter{Selector: f.Instance.Selector}
	return len(f.SelectIn(v)) > 0
}

// passes reports whether a member has the status, the name and the tags that the filter requires.
func (f Filter) passes(m Member) bool {
	if len(f.Statuses) > 0 && !slices.Contains(f.Statuses, m.Status) {
		return false
	}
	if f.Name != nil && !f.Name.MatchString(m.Name) {
		return false
	}
	for key, want := range f.Tags {
		if got, ok := m.Tags[key]; !ok || got != want {
			return false
		}
	}
	for key, expr := range f.TagRegex {
		if !expr.MatchString(m.Tags[key]) {
			return false
		}
	}
	return true
}

// Digest returns the SHA-256 of name, endpoint, status and tags of sorted members, or of their
// selected instances, in hexadecimal. It is stored in Terraform states, so its format must never
// change.
func Digest(members []Member) string {
	type digestedMember struct {
		Name     string            `json:"name"`
		Endpoint string            `json:"endpoint"`
		Status   string            `json:"status"`
		Tags     map[string]string `json:"tags"` // encoding/json sorts the keys
	}

	list := make([]any, 0, len(members))
	for _, m := range members {
		if m.Instance != nil {
			list = append(list, newDigestedInstance(m))
		} else {
			list = append(list, digestedMember{m.Name, m.Endpoint.String(), m.Status, m.Tags})
		}
	}

	text, err := json.Marshal(list)
	if err != nil {
		panic(err) // cannot happen for strings, numbers and maps of strings
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}
