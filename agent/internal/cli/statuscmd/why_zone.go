package statuscmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// zoneReport says whether the callers on the agent's host use only the instances in its zone.
type zoneReport struct {
	Name      string `json:"name"` // "" if the host has no zone
	Preferred bool   `json:"preferred"`
	service.ZoneCount
}

// explainZone returns nil if no instance has the key service.MetaPreferZone.
func explainZone(ctx context.Context, cl *client.Client, members []api.Member, instances []describe.MemberService) (*zoneReport, error) {
	hasKey := func(s describe.MemberService) bool {
		_, ok := s.Meta[service.MetaPreferZone]
		return ok
	}
	if !slices.ContainsFunc(instances, hasKey) {
		return nil, nil
	}

	agent, err := agentstatus.Read(ctx, cl)
	if err != nil {
		return nil, err
	}
	return newZoneReport(agent.Name, members, instances), nil
}

// newZoneReport returns the report for the callers on the member self.
func newZoneReport(self string, members []api.Member, instances []describe.MemberService) *zoneReport {
	nodes := make(map[string]service.Node, len(members))
	for i := range members {
		nodes[members[i].Name] = members[i].Node()
	}

	decisions := make([]service.Decision, len(instances))
	for i, s := range instances {
		candidate := service.Candidate{Node: nodes[s.Node], Instance: s.Instance}
		decisions[i] = service.Decision{Candidate: candidate, State: s.State, Traffic: s.Traffic}
	}

	zone := nodes[self].Tags[service.TagZone]
	count := service.CountZone(decisions, zone)
	return &zoneReport{Name: zone, Preferred: count.Suffices(), ZoneCount: count}
}

// text returns the report as a line, or "" for nil.
func (r *zoneReport) text() string {
	if r == nil {
		return ""
	}

	const allZones = ", so this host uses all zones.\n"
	zone := output.Clean(r.Name)
	switch {
	case r.Name == "":
		return "This host has no tag " + service.TagZone + ", so it uses all zones.\n"
	case r.Preferred:
		return fmt.Sprintf("Zone %s has enough instances (%d, and it needs %d), so this host uses only these.\n",
			zone, r.Steady, r.Needed)
	case r.WithoutKey > 0:
		return fmt.Sprintf("In zone %s, %s is missing or invalid for %d of the instances", zone, service.MetaPreferZone,
			r.WithoutKey) + allZones
	case r.Needed == 0:
		return fmt.Sprintf("No instance in zone %s gets traffic", zone) + allZones
	case r.Steady == 0:
		return fmt.Sprintf("No instance in zone %s is steady", zone) + allZones
	default:
		return fmt.Sprintf("Zone %s has %d of the %d instances that it needs", zone, r.Steady, r.Needed) + allZones
	}
}
