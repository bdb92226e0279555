package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
)

// serviceReport is the result of 'gossip why' for a service.
type serviceReport struct {
	Service   string                   `json:"service"`
	Distrust  string                   `json:"distrust,omitempty"` // why the list may be wrong
	Failover  *api.Failover            `json:"failover,omitempty"` // nil while the clients stay in this site
	Zone      *zoneReport              `json:"zone,omitempty"`     // nil unless the service prefers zones
	Instances []describe.MemberService `json:"instances"`
	Warnings  []string                 `json:"warnings,omitempty"` // about addresses and load balancers
	// InvalidTags describes the tags of live members that fail to publish the service.
	InvalidTags []string `json:"invalid_tags,omitempty"`
}

// explainService reads the report of a service. It returns ErrSilent if no member offers the
// service, and no other site serves it.
func explainService(ctx context.Context, cl *client.Client, name string) (serviceReport, error) {
	if err := cl.CheckServices(ctx, name); err != nil {
		return serviceReport{}, err
	}
	members, confidence, err := cl.Nodes(ctx)
	addOutputs(ctx, cl, members, name)
	r := serviceReport{Service: name, Distrust: confidence.Distrust(), Instances: describe.DecideServices(members, name)}
	r.InvalidTags = invalidTags(members, name)
	if err == nil {
		r.Failover, err = activeFailover(ctx, cl, name)
	}
	if err == nil {
		r.Zone, err = explainZone(ctx, cl, members, r.Instances)
	}
	if err == nil {
		r.Warnings, err = addressWarnings(ctx, cl, members, name)
	}
	if err == nil && len(r.Instances) == 0 && r.Failover == nil {
		err = cli.ErrSilent
	}
	return r, err
}

// addOutputs is problems.AddOutputs through the agent, which decides what the caller may read.
func addOutputs(ctx context.Context, cl *client.Client, members []api.Member, name string) {
	problems.AddOutputs(members, name, func(m api.Member) []service.Instance {
		resp, _ := cl.Why(ctx, api.WhyRequest{Node: m.Name}) // after an error, the published output stays
		return resp.Services
	})
}

// text returns the output of 'gossip why' for a service: a summary, notes, and a row for each
// instance.
func (r serviceReport) text(st output.Style) string {
	note := ""
	if f := r.Failover; f != nil {
		note = fmt.Sprintf("Failover sends its clients to the site %s: %s.\n", output.Clean(f.Site), describe.HealthyCounts(*f))
	}
	note += r.Zone.text()
	for _, warning := range r.Warnings {
		note += "Warning: " + output.Clean(warning) + ".\n"
	}
	if r.Distrust != "" {
		note += "This may be wrong: " + output.Clean(r.Distrust) + ".\n"
	}
	if len(r.Instances) == 0 {
		return fmt.Sprintf("No member offers a service %s ('%s' lists all services).\n%s",
			output.Clean(r.Service), suggest.Command("gossip service ls -all"), note)
	}

	active := 0
	rows := make([][]string, len(r.Instances))
	for i, s := range r.Instances {
		traffic := "no traffic"
		if s.Traffic == service.TrafficActive {
			active++
			traffic = "gets traffic"
		}
		rows[i] = []string{s.HostText(), output.Clean(s.ID), describe.Endpoint(s.Instance), traffic, s.Explanation()}
	}
	return fmt.Sprintf("Service %s: traffic goes to %d of %d instances.\n%s\n%s\n", output.Clean(r.Service), active, len(rows), note,
		st.Table(rows, "MEMBER", "ID", "ADDRESS", "TRAFFIC", "REASON"))
}

func invalidTags(members []api.Member, name string) []string {
	var texts []string
	for _, m := range members {
		if m.Status != api.StatusAlive {
			continue
		}
		for _, text := range problems.InvalidTags(m.Tags, m.Registered, name) {
			texts = append(texts, "on "+m.Name+", "+text)
		}
	}
	return texts
}

// activeFailover returns nil unless the agent sends the clients of a service to another site.
func activeFailover(ctx context.Context, cl *client.Client, name string) (*api.Failover, error) {
	agent, err := agentstatus.Read(ctx, cl)
	if err != nil || !agent.Gossip { // Serf closes the connection on unknown commands
		return nil, err
	}

	resp, err := cl.FailoverList(ctx)
	if _, refused := errors.AsType[*client.RemoteError](err); refused {
		return nil, nil // the agent has no rules before it has joined, and a token may see none
	}
	if i := slices.IndexFunc(resp.Active, func(f api.Failover) bool { return strings.EqualFold(f.Service, name) }); i >= 0 {
		return &resp.Active[i], nil
	}
	return nil, err
}

// addressWarnings describes the instances of a service that clients cannot use because of their
// address, in this site and in others.
func addressWarnings(ctx context.Context, cl *client.Client, members []api.Member, name string) (warnings []string, _ error) {
	for _, m := range members {
		host, _ := netip.AddrFromSlice(m.Addr) // none for an external node with a host name
		for _, i := range m.Registered {
			if strings.EqualFold(i.Name, name) && !m.External && view.HostOnly(host, &i) {
				warnings = append(warnings, fmt.Sprintf(
					"%s on %s has a loopback address, so only clients on that host can use it", i.ID, m.Name))
			}
		}
	}

	// Add the instances of other sites whose addresses were refused. First check in the status
	// that the agent supports sites, because Serf closes the connection on an unknown command.
	agent, err := agentstatus.Read(ctx, cl)
	if err != nil || !agent.Gossip {
		return warnings, err
	}
	resp, err := cl.Sites(ctx)
	if _, refused := errors.AsType[*client.RemoteError](err); refused {
		return warnings, nil // the agent has no sites before it has joined
	}
	for _, site := range resp.Sites {
		for _, r := range site.Refused {
			if strings.EqualFold(r.Service, name) {
				warnings = append(warnings, fmt.Sprintf("in the site %s, %s", site.Name, describe.RefusedInstances(r)))
			}
		}
	}
	return warnings, err
}
