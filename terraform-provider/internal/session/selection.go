package session

import (
	"context"
	"regexp"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// This file reads only the nodes that a block selects. If each block read all nodes, a plan with one
// block for each node or service would grow with the square of their number.

// Select returns a view with the nodes that the filter can match. It fails if the token may not read
// the services of the filter. The view may be [membership.View.Partial].
func (a *Agent) Select(ctx context.Context, filter membership.Filter) (membership.View, error) {
	return a.readSelection(ctx, "list the members", func(ctx context.Context, s *selection) error {
		if s.serf() {
			return nil
		}
		if err := s.client.CheckServices(ctx, filter.Services()...); err != nil {
			return err
		}
		_, err := s.list(ctx, requestOf(filter))
		return err
	})
}

// RequireServices returns an error if the token may not read one of the services.
func (a *Agent) RequireServices(ctx context.Context, services ...string) error {
	_, err := a.readSelection(ctx, "read the services", func(ctx context.Context, s *selection) error {
		if s.serf() {
			return nil
		}
		return s.client.CheckServices(ctx, services...)
	})
	return err
}

// Overview returns a view without nodes, which is enough for a [membership.Guard]. It may be
// [membership.View.Partial].
func (a *Agent) Overview(ctx context.Context) (membership.View, error) {
	return a.readSelection(ctx, "list the members", func(context.Context, *selection) error { return nil })
}

// AddMembers returns a partial view with the list of all members, which lacks their services.
func (a *Agent) AddMembers(ctx context.Context, view membership.View) (membership.View, error) {
	err := a.read(ctx, "list the members", func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
		defer cancel()
		members, err := c.MembersFiltered(ctx, api.MembersFilteredRequest{NoServices: true})
		view.Members = membership.NewView(view.Observer, members).Members
		view.Partial = false
		return err
	})
	return view, err
}

// requestOf returns a request for at least the nodes that the filter matches.
func requestOf(filter membership.Filter) api.MembersFilteredRequest {
	req := api.MembersFilteredRequest{Tags: map[string]string{}}
	if filter.Name != nil {
		req.Name = filter.Name.String()
	}
	for tag, value := range filter.Tags {
		req.Tags[tag] = regexp.QuoteMeta(value)
	}
	if filter.Instance != nil {
		req.External = true
		req.Service = filter.Instance.Name
	}
	return req
}

// selection is a view that is being read.
type selection struct {
	client *client.Client
	view   membership.View
}

// serf reports whether the agent runs Serf. The view then has all members, which are all nodes.
func (s *selection) serf() bool { return s.view.Datacenter == "" }

// list gives the view the nodes of a request, and returns why they may be incomplete, or "".
func (s *selection) list(ctx context.Context, req api.MembersFilteredRequest) (distrust string, _ error) {
	nodes, confidence, err := s.client.ViewFiltered(ctx, req)
	s.view = s.view.WithNodes(req.Datacenter, nodes)
	return confidence.Distrust(), err
}

// readSelection reads an overview, and lets addNodes complete it.
func (a *Agent) readSelection(
	ctx context.Context, op string, addNodes func(context.Context, *selection) error,
) (view membership.View, err error) {
	err = a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
		defer cancel()
		s := &selection{client: c}
		if s.view, err = readOverview(ctx, c); err != nil {
			return err
		}
		err = addNodes(ctx, s)
		view = s.view
		return err
	})
	return view, err
}

// readOverview reads what a guard needs. The member list shows whether an agent is alone or isolated,
// so it is left out only if the statistics show that neither is the case.
func readOverview(ctx context.Context, c *client.Client) (membership.View, error) {
	status, err := agentstatus.Read(ctx, c)
	if err != nil {
		return membership.View{}, err
	}
	if status.Datacenter == "" { // Serf
		members, confidence, err := c.View(ctx)
		return newView(status, members, confidence), err
	}

	req := api.MembersFilteredRequest{NoServices: true}
	counts := status.Members
	partial := counts.Total-counts.Failed-counts.Left > 1 // the agent sees another live member
	if partial {
		req.Status = "-" // no member has this status
	}
	members, confidence, err := c.ViewFiltered(ctx, req)
	view := newView(status, members, confidence)
	view.Partial = partial
	return view, err
}
