package servicecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
)

// serviceSelectors are the selectors of -filter.
type serviceSelectors struct {
	Node, Service, ID, Address string
	Port                       int
	Tags                       []string
	Meta                       map[string]string
	Status, State, Traffic     string
}

func selectorsOf(s describe.MemberService) serviceSelectors {
	return serviceSelectors{
		Node:    s.Node,
		Service: s.Name,
		ID:      s.ID,
		Address: s.Address,
		Port:    int(s.Port),
		Tags:    s.Tags,
		Meta:    s.Meta,
		Status:  string(s.Status),
		State:   string(s.State),
		Traffic: string(s.Traffic),
	}
}

// allServices returns the instances of a site; "" is that of the agent.
func allServices(ctx context.Context, c *cli.Env, cl *client.Client, datacenter string) ([]describe.MemberService, error) {
	members, confidence, err := lookup.SiteNodes(ctx, cl, datacenter)
	if reason := confidence.Distrust(); reason != "" {
		c.Warnf("this list may be wrong: %s", output.Clean(reason))
	}
	return describe.DecideServices(members, ""), err
}

func ownServices(ctx context.Context, cl *client.Client) ([]describe.MemberService, error) {
	own, err := cl.Services(ctx)
	if err != nil {
		return nil, err
	}
	return decideOwn(ctx, cl, own)
}

// decideOwn computes whether each of the agent's own services gets traffic, which also depends on
// the instances of the other members. Both own and the result are sorted by ID.
func decideOwn(ctx context.Context, cl *client.Client, own []api.LocalService) ([]describe.MemberService, error) {
	status, err := agentstatus.Read(ctx, cl)
	if err != nil {
		return nil, err
	}
	members, _, err := cl.Nodes(ctx)
	if err != nil {
		return nil, err
	}

	// The list of members lags a moment behind own. So replace this agent in that list by self, a
	// member that has exactly the services in own.
	self := api.Member{Status: api.StatusAlive}
	for _, s := range own {
		self.Registered = append(self.Registered, s.Instance)
	}
	if i := slices.IndexFunc(members, func(m api.Member) bool { return m.Name == status.Name }); i >= 0 {
		self.Status = members[i].Status
		members = slices.Delete(members, i, i+1)
	}

	// DecideServices sorts by member name. The name of self is empty, so its instances come first.
	list := describe.DecideServices(append(members, self), "")[:len(own)]
	for i := range list {
		list[i].NodeStatus = ""
	}
	slices.SortFunc(list, func(a, b describe.MemberService) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

// stillOutText explains each service that gets no traffic after a drain or maintenance has ended.
// order is "drain" or "maintenance", and id is the service that the user has named; "" means all
// services.
func stillOutText(list []describe.MemberService, id, order string, user suggest.User) string {
	command := user.Command("gossip service maintenance")
	if order == "drain" {
		command = user.Command("gossip service drain")
	}

	var b strings.Builder
	for _, s := range list {
		if s.Traffic == service.TrafficActive {
			continue
		}
		fmt.Fprintf(&b, "%s still gets no traffic: %s\n", output.Clean(s.ID), s.Explanation())

		// A drain or maintenance can be set for one service, and separately for the whole node. The
		// user has ended one of the two, but the other may still be on.
		stillDrained := order == "drain" && s.Drain
		stillInMaintenance := order == "maintenance" && s.Status == service.Maintenance
		stillOn := stillDrained || stillInMaintenance
		switch {
		case s.Status == service.Maintenance && s.WhyMaintenance() != service.ByOperator:
			// No operator has ordered this maintenance, so no command ends it.
		case stillOn && id != "":
			fmt.Fprintf(&b, "This applies to the whole node. To end it, run '%s off'.\n", command)
		case stillOn:
			fmt.Fprintf(&b, "To end it, run '%s %s off'.\n", command, output.Clean(s.ID))
		}
	}
	return b.String()
}
