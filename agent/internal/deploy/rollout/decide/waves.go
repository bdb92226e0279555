package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Selected is a member that the options select.
type Selected struct {
	Name    string
	Group   string // its value of the tag By
	Skip    string // why it cannot take part
	Down    bool   // it is skipped only until it returns
	Serves  int    // number of its selected services that get traffic
	Passing int    // number of its checks that pass
	Idle    bool   // it has no handler or template for the key
	Notes   []string
	// Last is its report of the rollout before, if it has one.
	Last Report
	// Critical is as in Member.
	Critical bool

	noCanary bool // many of its requests fail already
}

// Arrange returns a plan that puts the members into waves. selected must be sorted by name, and the
// options must have their defaults.
// api/rollout_options.go computes the sizes, and max_unavailable.go enforces the limit.
func Arrange(o api.RolloutOptions, selected []Selected) (*Plan, error) {
	if o.Repair { // a repair needs no new approval, and may have fewer waves than PauseAfter
		o.PauseAfter = 0
	}

	p := &Plan{Options: o}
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
	p.Limit = limit

	// If no member has a handler or template, programs read the key by themselves, so none is idle.
	p.Handled = slices.ContainsFunc(members, func(m Selected) bool { return !m.Idle })
	for i := range members {
		members[i].Idle = members[i].Idle && p.Handled
	}

	sortMembers(members)
	if o.Deploy {
		unrecoveredFirst(members)
	}

	// A new wave begins when the previous one is full, and with each group.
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

// Warn adds warnings if the selected members are not those that use the key. readers are all
// members with a handler or template for the key.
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
		p.Warnings = append(p.Warnings,
			"selected members have no handler or template for the key, so nothing runs there: "+phrase.Some(idle))
	}

	others := slices.DeleteFunc(slices.Sorted(slices.Values(readers)), func(name string) bool { return selected[name] })
	if len(others) > 0 {
		p.Warnings = append(p.Warnings,
			"members that are not selected have a handler or template for the key, and get the value "+
				"at the promotion, all at once and without a drain: "+phrase.Some(others))
	}
}

// ChangesUnknownKey reports whether the key of a plain rollout is likely mistyped: it is new, and
// nothing would run. A key that exists may be read by programs, such as consul-template.
func (p *Plan) ChangesUnknownKey() bool {
	return p.Kind() == kind.Plain && p.Created == 0 && !p.Handled
}

// sortMembers puts the members into the order of their update, group by group:
//
//  1. The canary, in the first group only: the serving member with the most services, and then the
//     most passing checks. Only these can show that a candidate is bad. A member whose requests
//     fail already is the last choice.
//  2. Members that do not serve, so that a fix reaches them before more capacity is taken away.
//     Members whose requests fail already follow them.
//  3. The other serving members. If just one member serves without failing requests, it goes here,
//     and there is no canary: its drain would leave the clients to the sick members.
//  4. Idle members, which have no handler or template for the key.
func sortMembers(members []Selected) {
	slices.SortStableFunc(members, func(a, b Selected) int {
		return cmp.Or(
			cmp.Compare(a.Group, b.Group),
			count(a.Idle)-count(b.Idle),             // idle members last
			count(a.Serves > 0)-count(b.Serves > 0), // members that do not serve first
			count(b.noCanary)-count(a.noCanary),
		)
	})

	// Move the best canary of the first group to the front, unless only one member works.
	working := 0
	best := 0
	for i, m := range members {
		if m.Serves == 0 {
			continue
		}
		working += count(!m.noCanary)
		better := members[best].Serves == 0 || cmp.Or(
			count(members[best].noCanary)-count(m.noCanary),
			m.Serves-members[best].Serves,
			m.Passing-members[best].Passing,
		) > 0
		if better && !m.Idle && m.Group == members[0].Group {
			best = i
		}
	}
	if working > 1 {
		canary := members[best]
		copy(members[1:], members[:best])
		members[0] = canary
	}
}

// unrecoveredFirst moves the members whose last rollback has failed to the front, with their groups.
// If a job repeats the bad deploy, it then breaks no further member. If just one member serves,
// that member keeps its place.
func unrecoveredFirst(members []Selected) {
	serving := 0
	for _, m := range members {
		serving += count(m.Serves > 0)
	}

	// rank is 1 for a member that goes first, and otherwise 0. A group has its highest rank.
	rank := func(m Selected) int {
		rollbackFailed := m.Last.Phase == api.PhaseReturnFailed
		if m.Serves > 0 {
			return count(rollbackFailed && serving > 1)
		}
		// For a member that does not serve, a failed update counts, too. If the member was already
		// critical before the last deploy, its rollback counted as a success without a recovery.
		return count(rollbackFailed || m.Last.failed())
	}

	groups := map[string]int{}
	for _, m := range members {
		groups[m.Group] = max(groups[m.Group], rank(m))
	}
	slices.SortStableFunc(members, func(a, b Selected) int {
		return cmp.Or(
			groups[b.Group]-groups[a.Group],
			cmp.Compare(a.Group, b.Group),
			count(a.Idle)-count(b.Idle),
			rank(b)-rank(a),
		)
	})
}

// count returns 1 for true, and 0 for false.
func count(b bool) int {
	if b {
		return 1
	}
	return 0
}
