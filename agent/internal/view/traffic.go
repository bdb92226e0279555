package view

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/service"
)

// Node returns what package service needs to know about a member with its mark.
func (m *Member) Node(mark Mark) service.Node {
	return service.Node{
		Name:     m.Name,
		Status:   m.Status.String(),
		Tags:     m.Tags,
		Held:     mark.Held,
		Down:     mark.Down.List(),
		Flapping: mark.Suppressed,
		External: m.External != nil,
	}
}

// Candidates returns the instances that match, on nodes that have not left, for service.Select.
//
// agent/service/traffic.go decides which of them get traffic.
func (s *Snapshot) Candidates(selector service.Selector) []service.Candidate {
	var list []service.Candidate
	for _, m := range s.Nodes() {
		if m.Status != StatusLeft && m.Status != StatusNone {
			list = selector.Append(list, m.Node(s.Marks.Of(m.Name)), m.Registered)
		}
	}
	return list
}

// HasLastInstance reports whether this host has a service that no other live member offers to clients.
func (s *Snapshot) HasLastInstance() bool {
	var own []service.Instance
	offered := map[string]bool{}
	for _, m := range s.Nodes() {
		instances, _ := m.Instances() // an invalid tag is no instance
		if m.Name == s.Local {
			own = instances
			continue
		}
		for _, i := range instances {
			serves := i.Status == service.Passing || i.Status == service.Warning
			if m.Status == StatusAlive && serves && !i.Drain {
				offered[strings.ToLower(i.Name)] = true
			}
		}
	}
	return slices.ContainsFunc(own, func(i service.Instance) bool { return !offered[strings.ToLower(i.Name)] })
}
