package service

import (
	"fmt"
	"slices"
	"strings"
)

// Selector matches instances. All of its conditions must hold. The zero value matches all.
type Selector struct {
	Name       string   // of the service; "" matches any
	Tags       []string // of the instance
	Meta       map[string]string
	MemberTags map[string]string
	// FoldCase compares Name and Tags without regard to case, as DNS does.
	FoldCase bool
}

// Matches reports whether the instance meets all conditions.
func (s Selector) Matches(n Node, i Instance) bool {
	kind, _ := s.unmet(n, i)
	return kind == ""
}

// Missing returns the first condition that the instance does not meet, such as `tag "v2"`, or "" if
// it matches.
func (s Selector) Missing(n Node, i Instance) string {
	kind, key := s.unmet(n, i)
	switch kind {
	case "":
		return ""
	case kindMeta:
		return fmt.Sprintf("%s %s = %q", kind, key, s.Meta[key])
	case kindMemberTag:
		return fmt.Sprintf("%s %s = %q", kind, key, s.MemberTags[key])
	default:
		return fmt.Sprintf("%s %q", kind, key)
	}
}

// Append adds the instances of a member that match to a list of candidates. They include those of
// its tags, as with [Instances]. Tags that cannot be read publish nothing.
func (s Selector) Append(list []Candidate, n Node, registered []Instance) []Candidate {
	instances, _ := Instances(n.Tags, registered)
	for _, i := range instances {
		if s.Matches(n, i) {
			list = append(list, Candidate{n, i})
		}
	}
	return list
}

const (
	kindMeta      = "meta"
	kindMemberTag = "member tag"
)

// unmet returns the first condition that does not hold. Its kind is "" if there is none.
func (s Selector) unmet(n Node, i Instance) (kind, key string) {
	if s.Name != "" && !s.equal(s.Name, i.Name) {
		return "name", s.Name
	}
	for _, want := range s.Tags {
		if !slices.ContainsFunc(i.Tags, func(tag string) bool { return s.equal(want, tag) }) {
			return "tag", want
		}
	}
	if key, found := firstDifference(s.Meta, i.Meta); found {
		return kindMeta, key
	}
	if key, found := firstDifference(s.MemberTags, n.Tags); found {
		return kindMemberTag, key
	}
	return "", ""
}

func (s Selector) equal(a, b string) bool { return a == b || (s.FoldCase && strings.EqualFold(a, b)) }

// firstDifference returns the smallest key of want that is missing in got or has another value.
func firstDifference(want, got map[string]string) (first string, found bool) {
	for key, value := range want {
		if has, ok := got[key]; ok && has == value {
			continue
		}
		if !found || key < first {
			first = key
			found = true
		}
	}
	return first, found
}
