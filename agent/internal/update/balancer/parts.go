package balancer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// Part is a part of a service that a load balancer uses as a backend.
type Part struct {
	// Name describes it for users.
	Name     string
	selector service.Selector
	patterns map[string]*regexp.Regexp
}

// NewPart returns the part that the load balancer of a member has announced.
func NewPart(member string, announced api.BalancerPart) (Part, error) {
	p := Part{
		patterns: map[string]*regexp.Regexp{},
		selector: service.Selector{
			Name:       announced.Service,
			Tags:       announced.Tags,
			Meta:       announced.Meta,
			MemberTags: announced.MemberTags,
		},
	}
	for tag, text := range announced.MemberPatterns {
		pattern, err := regexp.Compile(text)
		if err != nil {
			return Part{}, fmt.Errorf("the pattern for the tag %q is not valid: %w", tag, err)
		}
		p.patterns[tag] = pattern
	}

	// The name lists all conditions that select the instances.
	var conditions []string
	for _, values := range []map[string]string{announced.Meta, announced.MemberTags, announced.MemberPatterns} {
		for _, key := range slices.Sorted(maps.Keys(values)) {
			conditions = append(conditions, key+"="+values[key])
		}
	}
	p.Name = printable(fmt.Sprintf("%s with %s (a backend on %s)",
		announced.Service, strings.Join(slices.Concat(announced.Tags, conditions), ", "), member))
	return p, nil
}

// Has reports whether an instance belongs to the part.
func (p Part) Has(c service.Candidate) bool {
	for tag, pattern := range p.patterns {
		if value, ok := c.Node.Tags[tag]; !ok || !pattern.MatchString(value) {
			return false
		}
	}
	return p.selector.Matches(c.Node, c.Instance)
}

// Parts returns the parts of a service that load balancers use, without repetitions.
func (b *Balancers) Parts(name string) (parts []Part) {
	seen := map[string]bool{}
	for _, key := range b.keys(prefix, api.BalancerQuestion{Service: name}) {
		member, _ := splitKey(key)
		why, down := b.down(member, name)
		removedWithMember := down && why == ""
		if removedWithMember {
			continue
		}

		for _, announced := range announcementOf(b.cfg.Store.Get(key)).Parts {
			if !strings.EqualFold(announced.Service, name) {
				continue
			}
			announced.Service = name // as the instances spell it
			id := fmt.Sprintf("%q", announced)
			if seen[id] {
				continue
			}
			if part, err := NewPart(member, announced); err == nil { // Attach has refused invalid parts
				parts = append(parts, part)
				seen[id] = true
			}
		}
	}
	return parts
}
