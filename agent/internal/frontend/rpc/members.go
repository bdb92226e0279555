package rpc

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// memberCache keeps the encoded list of all members of the newest snapshot, because clients request
// it often.
type memberCache struct {
	mu   sync.Mutex // held while encoding, so that concurrent requests for the same list wait for the result
	snap *view.Snapshot
	body []byte
}

// answer returns the list of all members.
func (m *memberCache) answer(snap *view.Snapshot) answer {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.snap != snap {
		body, err := frame.Append(nil, response(snap, snap.Members))
		if err != nil {
			return answer{err: err, body: api.MembersResponse{}}
		}
		m.snap = snap
		m.body = body
	}
	return answer{body: m.body}
}

// listed returns the members. If external is set, it includes the external nodes.
func listed(snap *view.Snapshot, external bool) []*view.Member {
	if external {
		return snap.Nodes()
	}
	return snap.Members
}

// response converts some members of a snapshot.
func response(snap *view.Snapshot, members []*view.Member) api.MembersResponse {
	return api.MembersResponse{Members: convert(members, snap.Marks), Confidence: confidence(snap)}
}

// confidence returns nil if the snapshot has no assessment.
func confidence(snap *view.Snapshot) *api.Confidence {
	if c := snap.Confidence; c != (view.Confidence{}) {
		return &c.Confidence
	}
	return nil
}

func convert(members []*view.Member, marks view.Marks) []api.Member {
	list := make([]api.Member, len(members))
	for i, m := range members {
		list[i] = view.ToAPI(m, marks.Of(m.Name))
	}
	return list
}

// feed returns the newest snapshot, and how to wait for the next.
type feed func() (*view.Snapshot, sites.Changes)

// openFeed returns a feed of the nodes of a site; "" is this one. If failover names services, the feed
// has this site's nodes and those that the services fail over to. external and allSites are the
// options of the request: see api.WatchRequest. With an error, the feed must not be called.
func (c *conn) openFeed(datacenter string, failover []string, external, allSites bool) (feed, error) {
	if len(failover) == 0 {
		members, err := c.backend.SiteView(datacenter)
		return func() (*view.Snapshot, sites.Changes) {
			snap, newer := members.Watch()
			return snap, sites.Changes{Local: newer}
		}, err
	}

	if datacenter != "" || !external {
		return nil, errors.New("failover requires External, and cannot be combined with Datacenter")
	}
	members, refresh, err := c.backend.FailoverView(failover, allSites)
	return func() (*view.Snapshot, sites.Changes) {
		changes := refresh()
		return members.Load(), changes
	}, err
}

func (c *conn) listMembers() answer {
	members, err := c.backend.View()
	if err != nil {
		return answer{err: err}
	}
	return c.srv.members.answer(members.Load())
}

// filterMembers lists the members that match a request. An error also has a body, because clients
// always read one.
func (c *conn) filterMembers(_ uint64, req api.MembersFilteredRequest) answer {
	if err := c.backend.SeeSiteServices(req.Datacenter, service.OfTagFilter(req.Tags)...); err != nil {
		return answer{err: err, body: api.MembersResponse{}}
	}
	const allSites = false // only a watch has this option
	source, err := c.openFeed(req.Datacenter, req.Failover, req.External, allSites)
	if err != nil {
		return answer{err: err, body: api.MembersResponse{}}
	}
	snap, _ := source()

	f, err := newMemberFilter(req)
	if err != nil {
		// Serf closes the connection here, but its clients also accept an error.
		c.srv.cfg.Logger.Warn(err.Error())
		return answer{err: err, body: response(snap, nil)}
	}

	// The encoded list of all members of this site is cached. nodes is longer than that list if it
	// includes external nodes.
	nodes := listed(snap, req.External)
	unfiltered := f.all() && !req.NoServices
	onlyLocalMembers := len(nodes) == len(snap.Members) && req.Datacenter == "" && len(req.Failover) == 0
	if unfiltered && onlyLocalMembers {
		return c.srv.members.answer(snap)
	}

	var found []*view.Member
	for _, m := range nodes {
		if f.match(m) {
			found = append(found, m)
		}
	}
	resp := response(snap, found)
	for i := range resp.Members {
		m := &resp.Members[i]
		if req.NoServices {
			m.Registered = nil
		} else if req.Service != "" {
			m.Registered = instancesOf(f.service, m.Registered)
		}
	}
	return answer{body: resp}
}

// instancesOf returns the instances of one service, in a new list.
func instancesOf(wanted service.Query, all []service.Instance) (found []service.Instance) {
	for i := range all {
		if wanted.Selects(all[i].Name) {
			found = append(found, all[i])
		}
	}
	return found
}

// offers reports whether a member has registered a service, or publishes it in its tags.
func offers(m *view.Member, wanted service.Query) bool {
	named := func(i service.Instance) bool { return wanted.Selects(i.Name) }
	if slices.ContainsFunc(m.Registered, named) {
		return true
	}
	fromTags, _ := service.FromTags(m.Tags) // an invalid tag publishes nothing
	return slices.ContainsFunc(fromTags, named)
}

// memberFilter is a compiled api.MembersFilteredRequest.
type memberFilter struct {
	name, status *regexp.Regexp // nil: any
	tags         []tagFilter
	service      service.Query // without a name: any
}

type tagFilter struct {
	tag  string
	expr *regexp.Regexp
}

func newMemberFilter(req api.MembersFilteredRequest) (f memberFilter, err error) {
	f.service = service.Query{Name: req.Service}
	if req.Name != "" {
		if f.name, err = wholeMatch(req.Name); err != nil {
			return f, err
		}
	}
	if req.Status != "" {
		if f.status, err = wholeMatch(req.Status); err != nil {
			return f, err
		}
	}
	for tag, expr := range req.Tags {
		re, err := wholeMatch(expr) // even if empty: then the tag must be missing or empty
		if err != nil {
			return f, err
		}
		f.tags = append(f.tags, tagFilter{tag: tag, expr: re})
	}
	return f, nil
}

// wholeMatch compiles an expression that must match the whole value. Serf does not group it, so
// that "alive|left" means "^alive" or "left$" (Serf reference 4.4). For statuses, and for
// expressions without a top-level alternative, the result is the same.
func wholeMatch(expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil { // alone first, because ")(" would be valid in a group
		return nil, fmt.Errorf("Failed to compile regex: %w", err) //nolint:staticcheck // Serf's words
	}
	re, err := regexp.Compile("^(?:" + expr + ")$")
	if err != nil {
		return nil, fmt.Errorf("Failed to compile regex: %w", err) //nolint:staticcheck // Serf's words
	}
	return re, nil
}

func (f *memberFilter) all() bool {
	return f.name == nil && f.status == nil && len(f.tags) == 0 && f.service.Name == ""
}

func (f *memberFilter) match(m *view.Member) bool {
	if f.name != nil && !f.name.MatchString(m.Name) {
		return false
	}
	if f.status != nil && !f.status.MatchString(m.Status.String()) {
		return false
	}
	if f.service.Name != "" && !offers(m, f.service) {
		return false
	}
	return !slices.ContainsFunc(f.tags, func(t tagFilter) bool { return !t.expr.MatchString(m.Tags[t.tag]) })
}
