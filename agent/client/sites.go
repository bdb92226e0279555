package client

import (
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// Sites lists the other sites.
func (c *Client) Sites(ctx context.Context) (api.SitesResponse, error) {
	return call[api.SitesResponse](ctx, c, api.CommandSites, api.SitesRequest{})
}

// SiteForget deletes the copy of a site whose gateways are gone.
func (c *Client) SiteForget(ctx context.Context, name string) error {
	_, err := call[api.Done](ctx, c, api.CommandSiteForget, api.SiteForgetRequest{Name: name})
	return err
}

// SiteAccept lets the cluster at the addresses of a site replace the copy, although it does not know the
// members in that copy. The agent must be a gateway to the site.
func (c *Client) SiteAccept(ctx context.Context, name string) error {
	_, err := call[api.Done](ctx, c, api.CommandSiteAccept, api.SiteAcceptRequest{Name: name})
	return err
}

// SiteIdentity identifies the site of the agent.
func (c *Client) SiteIdentity(ctx context.Context) (api.SiteIdentity, error) {
	return c.SiteReport(ctx, api.SiteIdentityRequest{})
}

// SiteReport is SiteIdentity for a gateway.
func (c *Client) SiteReport(ctx context.Context, req api.SiteIdentityRequest) (api.SiteIdentity, error) {
	return call[api.SiteIdentity](ctx, c, api.CommandSiteIdentity, req)
}

// FailoverList lists the failover rules, and the services that are in another site now.
func (c *Client) FailoverList(ctx context.Context) (api.FailoverListResponse, error) {
	return call[api.FailoverListResponse](ctx, c, api.CommandFailoverList, api.FailoverListRequest{})
}

// FailoverCheck reports for each rule which site would take over now.
func (c *Client) FailoverCheck(ctx context.Context) (api.FailoverCheckResponse, error) {
	return call[api.FailoverCheckResponse](ctx, c, api.CommandFailoverCheck, api.FailoverCheckRequest{})
}

// FailoverSet adds or replaces the rule of a service.
func (c *Client) FailoverSet(ctx context.Context, rule api.FailoverRule) (api.FailoverSetResponse, error) {
	return call[api.FailoverSetResponse](ctx, c, api.CommandFailoverSet, rule)
}

// FailoverDelete deletes the rule of a service. It is an error if there is none.
func (c *Client) FailoverDelete(ctx context.Context, service string) error {
	_, err := call[api.Done](ctx, c, api.CommandFailoverDelete, api.FailoverDeleteRequest{Service: service})
	return err
}

// SiteNodes is Nodes for a site: the nodes with exported services, or for the agent's own datacenter
// all nodes. If the agent runs Serf, the error is ErrUnsupported.
func (c *Client) SiteNodes(ctx context.Context, datacenter string) ([]api.Member, *api.Confidence, error) {
	return c.siteMembers(ctx, api.MembersFilteredRequest{External: true, Datacenter: datacenter})
}

// FailoverNodes is Nodes with the failover rules applied to some services: see
// [api.WatchRequest.Failover]. If the agent runs Serf, the error is ErrUnsupported.
func (c *Client) FailoverNodes(ctx context.Context, services ...string) ([]api.Member, *api.Confidence, error) {
	return c.siteMembers(ctx, api.MembersFilteredRequest{External: true, Failover: services})
}

func (c *Client) siteMembers(ctx context.Context, req api.MembersFilteredRequest) ([]api.Member, *api.Confidence, error) {
	if err := c.requireSites(ctx); err != nil {
		return nil, nil, err
	}
	resp, err := call[api.MembersResponse](ctx, c, api.CommandMembersFiltered, req)
	return resp.Members, resp.Confidence, err
}

// requireSites returns an error if the agent runs Serf, which would answer a request about another
// site with its own members.
func (c *Client) requireSites(ctx context.Context) error {
	status, err := agentstatus.Read(ctx, c)
	if err == nil && status.Datacenter == "" {
		err = fmt.Errorf("%w: it runs Serf", ErrUnsupported)
	}
	return err
}

// WatchExports starts a watch with [api.WatchRequest.Export], which lasts as long as the connection.
// receive gets each record, or the error that ends the watch. While it runs, the client reads nothing
// else. If the agent runs Serf, the error is ErrUnsupported.
func (c *Client) WatchExports(ctx context.Context, receive func(api.WatchRecord, error)) error {
	if err := c.requireSites(ctx); err != nil {
		return err
	}
	_, err := c.subscribe(ctx, api.CommandWatch, api.WatchRequest{
		AllServices: true,
		External:    true,
		Export:      true,
	}, recordSink(receive))
	return err
}

// recordSink is a sink that passes each record of a watch to a function, without a queue.
type recordSink func(api.WatchRecord, error)

func (receive recordSink) record(body []byte) (last bool) {
	record, err := decodeWatchRecord(body)
	receive(record, err)
	return err != nil
}

func (receive recordSink) end(err error) {
	if err != nil {
		receive(api.WatchRecord{}, err)
	}
}

// decodeWatchRecord decodes a record. An error must end the watch, because all later changes depend on
// the record.
func decodeWatchRecord(body []byte) (record api.WatchRecord, err error) {
	if err := frame.Decode(body, &record); err != nil {
		return record, fmt.Errorf("%s: the agent sent an invalid record: %w", api.CommandWatch, err)
	}
	return record, nil
}
