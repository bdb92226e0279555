package api

import "github.com/gossip/gossip/agent/service"

// Node returns what [service.Classify] needs to know about the member.
func (m *Member) Node() service.Node {
	return service.Node{
		Name:     m.Name,
		Status:   m.Status,
		Tags:     m.Tags,
		Held:     m.Held,
		Down:     m.Down,
		Flapping: m.Damped,
		External: m.External,
	}
}

// Candidates returns the instances that match, on members of any status, for [service.Select].
func Candidates(members []Member, selector service.Selector) []service.Candidate {
	var list []service.Candidate
	for i := range members {
		list = selector.Append(list, members[i].Node(), members[i].Registered)
	}
	return list
}

// CommandUndamp ends the damping of a member and of its services, on all gossip agents.
const CommandUndamp = "x-gossip-undamp"

// UndampRequest names a member; "" is the agent that is asked.
type UndampRequest struct{ Node string }

// UndampResponse is the result of an UndampRequest.
type UndampResponse struct {
	Node    string            `json:"node"`
	Cleared int               `json:"cleared"` // number of agents that confirmed
	Errors  map[string]string `json:"errors"`  // of the other agents, by name
}
