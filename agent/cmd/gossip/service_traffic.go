package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/service"
)

// memberService is an instance of a service with its member, and whether it gets traffic.
type memberService struct {
	Node       string `json:"node,omitempty"`
	NodeStatus string `json:"node_status,omitempty"`
	External   bool   `json:"external,omitempty"`
	service.Instance
	State   service.State   `json:"state"`
	Traffic service.Traffic `json:"traffic"`
	Reason  string          `json:"reason"`
}

// serviceSelectors are the selectors of -filter.
type serviceSelectors struct {
	Node, Service, ID, Address string
	Port                       int
	Tags                       []string
	Meta                       map[string]string
	Status, State, Traffic     string
}

func (s memberService) selectors() serviceSelectors {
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

// decideServices returns the instances of a service, or with an empty name all, sorted by member.
func decideServices(members []api.Member, name string) []memberService {
	list := []memberService{}
	candidates := api.Candidates(members, service.Selector{Name: name})
	for _, d := range service.SelectEach(candidates) {
		list = append(list, memberService{
			Node:       d.Node.Name,
			NodeStatus: d.Node.Status,
			External:   d.Node.External,
			Instance:   d.Instance,
			State:      d.State,
			Traffic:    d.Traffic,
			Reason:     d.Reason,
		})
	}
	slices.SortStableFunc(list, func(a, b memberService) int { return strings.Compare(a.Node, b.Node) })
	return list
}

// allServices returns the instances of a site; "" is that of the agent.
func (c *cli) allServices(ctx context.Context, cl *client.Client, datacenter string) ([]memberService, error) {
	members, confidence, err := siteNodes(ctx, cl, datacenter)
	if reason := confidence.Distrust(); reason != "" {
		c.warnf("this list may be wrong: %s", clean(reason))
	}
	return decideServices(members, ""), err
}

func ownServices(ctx context.Context, cl *client.Client) ([]memberService, error) {
	own, err := cl.Services(ctx)
	if err != nil {
		return nil, err
	}
	return decideOwn(ctx, cl, own)
}

// decideOwn computes whether each of the agent's own services gets traffic, which also depends on
// the instances of the other members. Both own and the result are sorted by ID.
func decideOwn(ctx context.Context, cl *client.Client, own []api.LocalService) ([]memberService, error) {
	stats, err := cl.Stats(ctx)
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
	if i := slices.IndexFunc(members, func(m api.Member) bool { return m.Name == stats["agent"]["name"] }); i >= 0 {
		self.Status = members[i].Status
		members = slices.Delete(members, i, i+1)
	}

	// decideServices sorts by member name. The name of self is empty, so its instances come first.
	list := decideServices(append(members, self), "")[:len(own)]
	for i := range list {
		list[i].NodeStatus = ""
	}
	slices.SortFunc(list, func(a, b memberService) int { return strings.Compare(a.ID, b.ID) })
	return list, nil
}

// host returns the name of the member or of the external node.
func (s memberService) host() string {
	if s.External {
		return clean(s.Node) + " (external)"
	}
	return clean(s.Node)
}

// status returns the status of the checks, and anything else that decides about traffic.
func (s memberService) status() string {
	if s.State == service.StateDown {
		return "node " + cmp.Or(s.NodeStatus, api.StatusLeaving)
	}

	text := clean(string(s.Status))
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

// explanation returns the reason with the output of the checks.
func (s memberService) explanation() string {
	d := service.Decision{State: s.State, Reason: s.Reason}
	d.Instance = s.Instance
	d.Node.External = s.External
	return clean(problems.Explain(d))
}

// stillOutText explains each service that gets no traffic after a drain or maintenance has ended.
// order is "drain" or "maintenance", and id is the service that the user has named; "" means all
// services.
func stillOutText(list []memberService, id, order string) string {
	var b strings.Builder
	for _, s := range list {
		if s.Traffic == service.TrafficActive {
			continue
		}
		fmt.Fprintf(&b, "%s still gets no traffic: %s\n", clean(s.ID), s.explanation())

		// A drain or maintenance can be set for one service, and separately for the whole node. The
		// user has ended one of the two, but the other may still be on.
		stillDrained := order == "drain" && s.Drain
		stillInMaintenance := order == "maintenance" && s.Status == service.Maintenance
		stillOn := stillDrained || stillInMaintenance
		switch {
		case s.Status == service.Maintenance && s.WhyMaintenance() != service.ByOperator:
			// No operator has ordered this maintenance, so no command ends it.
		case stillOn && id != "":
			fmt.Fprintf(&b, "This applies to the whole node. To end it, run 'gossip service %s off'.\n", order)
		case stillOn:
			fmt.Fprintf(&b, "To end it, run 'gossip service %s %s off'.\n", order, clean(s.ID))
		}
	}
	return b.String()
}

// serviceReport is the result of 'gossip why' for a service.
type serviceReport struct {
	Service   string          `json:"service"`
	Distrust  string          `json:"distrust,omitempty"` // why the list may be wrong
	Failover  *api.Failover   `json:"failover,omitempty"` // nil while the clients stay in this site
	Instances []memberService `json:"instances"`
	Warnings  []string        `json:"warnings,omitempty"` // about addresses
}

// explainService reads the report of a service. It returns errSilent if no member offers the
// service, and no other site serves it.
func explainService(ctx context.Context, cl *client.Client, name string) (serviceReport, error) {
	if err := cl.CheckServices(ctx, name); err != nil {
		return serviceReport{}, err
	}
	members, confidence, err := cl.Nodes(ctx)
	r := serviceReport{Service: name, Distrust: confidence.Distrust(), Instances: decideServices(members, name)}
	if err == nil {
		r.Failover, err = activeFailover(ctx, cl, name)
	}
	if err == nil {
		r.Warnings, err = addressWarnings(ctx, cl, members, name)
	}
	if err == nil && len(r.Instances) == 0 && r.Failover == nil {
		err = errSilent
	}
	return r, err
}

// text returns the output of 'gossip why' for a service: a summary, notes, and a row for each
// instance.
func (r serviceReport) text(st style) string {
	note := ""
	if f := r.Failover; f != nil {
		note = fmt.Sprintf("Failover sends its clients to the site %s: %s.\n", clean(f.Site), healthyCounts(*f))
	}
	for _, warning := range r.Warnings {
		note += "Warning: " + clean(warning) + ".\n"
	}
	if r.Distrust != "" {
		note += "This may be wrong: " + clean(r.Distrust) + ".\n"
	}
	if len(r.Instances) == 0 {
		return fmt.Sprintf("No member offers a service %s ('gossip service ls -all' lists all services).\n%s",
			clean(r.Service), note)
	}

	active := 0
	rows := make([][]string, len(r.Instances))
	for i, s := range r.Instances {
		traffic := "no traffic"
		if s.Traffic == service.TrafficActive {
			active++
			traffic = "gets traffic"
		}
		rows[i] = []string{s.host(), clean(s.ID), endpoint(s.Instance), traffic, s.explanation()}
	}
	return fmt.Sprintf("Service %s: traffic goes to %d of %d instances.\n%s\n%s\n", clean(r.Service), active, len(rows), note,
		st.table(rows, "MEMBER", "ID", "ADDRESS", "TRAFFIC", "REASON"))
}

func serviceUndampCommand() *command {
	return &command{
		name:     "service undamp",
		args:     "[options] [node]",
		synopsis: "End the damping of a member and its services",
		help: `Make all gossip agents forget how often a member and its services have failed, so that they no
longer count as flapping. Without a name, the command applies to the member of this agent.

If an agent does not confirm, the exit code is 1.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("name one member, or none for this agent")
				}

				return r.run(ctx, "Error clearing damping", func(cl *client.Client) (any, string, error) {
					resp, err := cl.Undamp(ctx, api.UndampRequest{Node: argumentAt(args, 0)})
					var b strings.Builder
					fmt.Fprintf(&b, "Cleared the damping of %s on %d of %d agents\n",
						clean(resp.Node), resp.Cleared, resp.Cleared+len(resp.Errors))
					for _, name := range slices.Sorted(maps.Keys(resp.Errors)) {
						fmt.Fprintf(&b, "%s: %s\n", clean(name), clean(resp.Errors[name]))
						err = errSilent
					}
					return resp, b.String(), err
				})
			}
		},
	}
}
