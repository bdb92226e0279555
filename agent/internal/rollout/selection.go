package rollout

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// instances returns the instances of a member that a rollout concerns, and whether it selects the member.
func instances(m *view.Member, o api.RolloutOptions) (list []service.Candidate, selected bool) {
	selector, node := service.Selector{Name: o.Service, Tags: o.ServiceTags, MemberTags: o.Tags}, m.Node(view.Mark{})
	list = selector.Append(nil, node, m.Registered)
	selected = len(list) > 0 || o.Service == "" && selector.Matches(node, service.Instance{})
	return list, selected && (len(o.Members) == 0 || slices.Contains(o.Members, m.Name))
}

// up reports whether a member can do its part. If Serf has replaced its agent, the member is alive
// and its last report remains, but no other will follow.
func up(m *view.Member) bool { return m.Status == view.StatusAlive && m.RunsGossip() }

func serving(list []service.Candidate) bool {
	return slices.ContainsFunc(list, func(c service.Candidate) bool {
		state, _ := service.Classify(c.Node, c.Instance)
		return state.Usable()
	})
}

func critical(list []service.Candidate) bool {
	return slices.ContainsFunc(list, func(c service.Candidate) bool { return c.Instance.Status == service.Critical })
}

// services returns the registered services of this agent with a name, or all.
func (m *Manager) services(name string) []registry.Service {
	return slices.DeleteFunc(m.cfg.Registry.Services(), func(s registry.Service) bool { return name != "" && s.Name != name })
}

// choose returns the members that the options select, or why there are none.
func choose(snap *view.Snapshot, o api.RolloutOptions) (chosen []*view.Member, err error) {
	if o.Service != "" && len(snap.Candidates(service.Selector{Name: o.Service})) == 0 {
		return nil, fmt.Errorf("unknown service %q: no member offers it", o.Service)
	}
	for _, name := range o.Members {
		m, ok := snap.Member(name)
		if !ok {
			return nil, fmt.Errorf("there is no member %q", name)
		}
		if _, selected := instances(m, o); !selected && m.Status == view.StatusAlive {
			return nil, fmt.Errorf("member %q does not have the service or the tags", name)
		}
	}
	for _, m := range snap.Members {
		if _, selected := instances(m, o); selected && m.Status != view.StatusLeft || slices.Contains(o.Members, m.Name) {
			chosen = append(chosen, m)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no member is selected: none of the %d members matches all of the service, its tags and the member tags", len(snap.Members))
	}
	return chosen, nil
}

// describe adds what the members have answered.
func describe(snap *view.Snapshot, chosen []*view.Member, o api.RolloutOptions, answers map[string]answer) (list []decide.Selected) {
	servers := map[string]bool{}
	for _, c := range snap.Candidates(service.Selector{Name: o.Service}) {
		if serving([]service.Candidate{c}) {
			servers[c.Node.Name] = true
		}
	}
	for _, m := range chosen {
		own, _ := instances(m, o)
		s := decide.Selected{Name: m.Name, Serving: serving(own)}
		if o.By != "" {
			s.Group = m.Tags[o.By]
		}
		switch a, answered := answers[m.Name]; {
		case m.Status != view.StatusAlive:
			s.Skip, s.Down = "is down", true
		case !m.RunsGossip():
			s.Skip = "runs Serf, which has no entries"
		case !answered:
			s.Skip, s.Down = "does not answer", true
		case !a.Supported:
			s.Skip = "runs an earlier build of gossip: it gets the value at the promotion, without a drain"
		case a.Instances == 0 && len(own) > 0 && !o.NoDrain:
			s.Notes = append(s.Notes, "has no check, and cannot be drained: its service is only a tag")
		case a.Checks == 0:
			s.Notes = append(s.Notes, "has no check")
		}
		if critical(own) {
			s.Notes = append(s.Notes, "was critical before")
		}
		if o.Service != "" && len(servers) == 1 && servers[m.Name] {
			s.Notes = append(s.Notes, "is the only member that serves: its update interrupts the service")
		}
		list = append(list, s)
	}
	return list
}

// members returns those of the plan, and after them those that have joined or returned since.
func members(r decide.Rollout, snap *view.Snapshot) (list []decide.Member) {
	plan, p := r.Plan, r.Current()
	seen := map[string]bool{}
	add := func(name string, wave int) {
		if seen[name] {
			return
		}
		seen[name] = true
		member := decide.Member{Name: name, Wave: wave}
		if m, ok := snap.Member(name); ok {
			own, _ := instances(m, plan.Options)
			member.Up, member.Left, member.Serving = up(m), m.Status == view.StatusLeft, serving(own)
			member.Critical = critical(own)
		}
		list = append(list, member)
	}
	for _, m := range plan.Members {
		if m.Wave > 0 {
			add(m.Name, m.Wave)
		} else if !m.Down {
			seen[m.Name] = true
		}
	}
	late := slices.Concat(p.Admit, slices.Collect(maps.Keys(p.Results)))
	for name, report := range r.Reports {
		if report.ID == plan.ID && !seen[name] {
			late = append(late, name)
		}
	}
	for _, m := range snap.Members {
		if !seen[m.Name] && !p.State.Ended() && up(m) {
			if _, selected := instances(m, plan.Options); selected {
				late = append(late, m.Name)
			}
		}
	}
	slices.Sort(late)
	for _, name := range late {
		add(name, plan.Waves)
	}
	return list
}
