package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Selected is a member that the options select.
type Selected struct {
	Name    string
	Group   string // its value of the tag By
	Skip    string // why it cannot take part
	Down    bool   // see Planned
	Serves  int    // number of its selected services that get traffic
	Passing int    // number of its checks that pass
	Idle    bool   // see Report
	Notes   []string
	// Last is its report of the rollout before, if it has one.
	Last Report
}

// Arrange puts the members, sorted by name, into waves. The options must be complete.
func Arrange(o api.RolloutOptions, selected []Selected) (*Plan, error) {
	if o.Repair { // its release is already approved, and it may have fewer waves
		o.PauseAfter = 0
	}
	p := &Plan{Options: o, Holds: true}
	var members []Selected
	for _, m := range selected {
		if m.Skip != "" {
			p.Members = append(p.Members, Planned{Name: m.Name, Note: m.Skip, Down: m.Down})
		} else {
			members = append(members, m)
		}
	}
	if len(members) == 0 {
		var reasons []string
		for _, m := range p.Members {
			reasons = append(reasons, m.Name+" "+m.Note)
		}
		return nil, fmt.Errorf("no selected member can take part: %s", phrase.Some(reasons))
	}
	if o.By != "" && !slices.ContainsFunc(members, func(m Selected) bool { return m.Group != "" }) {
		return nil, fmt.Errorf("no selected member has the tag %q", o.By)
	}
	ends, limit, err := o.Sizes(len(members))
	if err != nil {
		return nil, err
	}
	p.Limit, p.Handled = limit, slices.ContainsFunc(members, func(m Selected) bool { return !m.Idle })
	for i := range members {
		members[i].Idle = members[i].Idle && p.Handled
	}
	sortMembers(members)
	if o.Deploy {
		unrecoveredFirst(members)
	}
	for i, m := range members {
		if i == 0 || slices.Contains(ends, i) || m.Group != members[i-1].Group {
			p.Waves++
		}
		p.Members = append(p.Members, Planned{
			Name: m.Name,
			Wave: p.Waves,
			Idle: m.Idle,
			Note: strings.Join(m.Notes, "; "),
		})
	}
	if o.PauseAfter > p.Waves {
		return nil, fmt.Errorf("cannot pause after wave %d: the last one is %d", o.PauseAfter, p.Waves)
	}
	return p, nil
}

// Warn sets the warnings. readers are the members with a handler or template for the key.
func (p *Plan) Warn(readers []string) {
	selected := map[string]bool{}
	var idle []string
	for _, m := range p.Members {
		selected[m.Name] = true
		if m.Idle {
			idle = append(idle, m.Name)
		}
	}
	if len(idle) > 0 {
		p.Warnings = append(p.Warnings, "selected members have no handler or template for the key, so nothing runs there: "+phrase.Some(idle))
	}
	others := slices.DeleteFunc(slices.Sorted(slices.Values(readers)), func(name string) bool { return selected[name] })
	if len(others) > 0 {
		p.Warnings = append(p.Warnings, "members that are not selected have a handler or template for the key, and get the value "+
			"at the promotion, all at once and without a drain: "+phrase.Some(others))
	}
	if len(others) == len(readers) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("no selected member reports a handler or template for %q; check the key", p.Key))
	}
}

// sortMembers puts a serving member first, with the most services and passing checks, because only
// these can show that a candidate is bad. Members that do not serve follow: a fix then reaches them
// before further capacity is taken away. The only member that serves comes last, before those on
// which nothing runs.
func sortMembers(members []Selected) {
	slices.SortStableFunc(members, func(a, b Selected) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), count(a.Idle)-count(b.Idle), min(a.Serves, 1)-min(b.Serves, 1))
	})
	serving := 0
	best := 0
	for i, m := range members {
		better := m.Serves > 0 && cmp.Or(m.Serves-members[best].Serves, m.Passing-members[best].Passing) > 0
		serving += min(m.Serves, 1)
		if better && !m.Idle && m.Group == members[0].Group {
			best = i
		}
	}
	if serving > 1 {
		canary := members[best]
		copy(members[1:], members[:best])
		members[0] = canary
	}
}

// unrecoveredFirst moves the members whose last rollback has failed to the front, with their groups.
// A repeated job then breaks no further one. The only member that serves keeps its place.
func unrecoveredFirst(members []Selected) {
	serving := 0
	for _, m := range members {
		serving += min(m.Serves, 1)
	}
	rank := func(m Selected) int {
		failed := m.Last.Phase == api.PhaseReturnFailed
		if m.Serves > 0 {
			return count(failed && serving > 1)
		}
		return count(failed || m.Last.failed()) // in the second job it was critical before, so its rollback has passed
	}
	groups := map[string]int{}
	for _, m := range members {
		groups[m.Group] = max(groups[m.Group], rank(m))
	}
	slices.SortStableFunc(members, func(a, b Selected) int {
		return cmp.Or(groups[b.Group]-groups[a.Group], cmp.Compare(a.Group, b.Group), count(a.Idle)-count(b.Idle), rank(b)-rank(a))
	})
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
