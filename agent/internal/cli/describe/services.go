package describe

import (
	"cmp"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
)

// MemberService is an instance of a service with its member, and whether it gets traffic.
type MemberService struct {
	Node       string `json:"node,omitempty"`
	NodeStatus string `json:"node_status,omitempty"`
	External   bool   `json:"external,omitempty"`
	service.Instance
	State   service.State   `json:"state"`
	Traffic service.Traffic `json:"traffic"`
	Reason  string          `json:"reason"`
}

// DecideServices returns the instances of a service, or with an empty name all, sorted by member.
func DecideServices(members []api.Member, name string) []MemberService {
	list := []MemberService{}
	candidates := api.Candidates(members, service.Selector{Name: name, FoldCase: true})
	for _, d := range service.SelectEach(candidates) {
		list = append(list, MemberService{
			Node:       d.Node.Name,
			NodeStatus: d.Node.Status,
			External:   d.Node.External,
			Instance:   d.Instance,
			State:      d.State,
			Traffic:    d.Traffic,
			Reason:     d.Reason,
		})
	}
	slices.SortStableFunc(list, func(a, b MemberService) int { return strings.Compare(a.Node, b.Node) })
	return list
}

// HostText returns the name of the member or of the external node.
func (s MemberService) HostText() string {
	if s.External {
		return output.Clean(s.Node) + " (external)"
	}
	return output.Clean(s.Node)
}

// StatusText returns the status of the checks, and anything else that decides about traffic.
func (s MemberService) StatusText() string {
	if s.State == service.StateDown {
		return "node " + cmp.Or(s.NodeStatus, api.StatusLeaving)
	}

	text := output.Clean(string(s.Status))
	switch {
	case s.Drain || s.State == service.StateDraining:
		text += ", draining"
	case s.State == service.StateHeld || s.State == service.StateFlapping:
		text += ", " + string(s.State)
	}

	// Name the traffic only where the state would suggest something else.
	switch {
	case s.Traffic == service.TrafficBackup:
		text += ", backup"
	case s.Traffic == service.TrafficNone && s.State.Usable():
		text += ", no traffic"
	case s.Traffic == service.TrafficActive && !s.State.Usable():
		text += ", kept in traffic"
	}
	return text
}

// Explanation returns the reason with the output of the checks.
func (s MemberService) Explanation() string {
	d := service.Decision{State: s.State, Reason: s.Reason}
	d.Instance = s.Instance
	d.Node.External = s.External
	return output.Clean(problems.Explain(d))
}

// ServiceState describes the state of a service, such as
// "web: critical for 12s: Service 'web' check: connection refused".
func ServiceState(i service.Instance, now time.Time) string {
	text := output.Clean(i.ID) + ": " + string(i.Status)
	if !i.Since.IsZero() {
		text += " for " + output.Roughly(now.Sub(i.Since))
	}
	if i.Drain {
		text += ", draining"
	}
	if i.Flapping {
		text += ", flapping"
	}
	if i.Output != "" {
		text += ": " + output.Clean(i.Output)
	}
	return text
}

// Endpoint returns the address and port of an instance.
func Endpoint(i service.Instance) string {
	return net.JoinHostPort(output.Clean(i.Address), strconv.Itoa(int(i.Port)))
}
