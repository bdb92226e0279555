package sites

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
)

// Site is another site at one revision. It is immutable.
type Site struct {
	Status
	// Snapshot has its nodes. Unless the site is up, the confidence has the reason.
	Snapshot *view.Snapshot
	// View has Snapshot, and all later ones.
	View *view.Store

	// Refused has what Snapshot lacks; see api.Site.
	Refused []api.RefusedInstances

	healthy  tally
	dangling map[string]string // see aliases.subtract
}

// Healthy returns the number of instances of a service in lower case that failover rules count.
func (s *Site) Healthy(service string) int { return s.healthy[service].healthy() }

// Status is what the links say about a site.
type Status struct {
	Name    string
	State   api.SiteState
	Problem string
	// Confirmed is when the copy was last current. It is zero while the site is up, and without a copy.
	Confirmed time.Time
	// RoundTrip is the shortest of all gateways, so that the order of sites stays if one fails.
	RoundTrip time.Duration
	Gateways  []api.SiteGateway
	Writer    string // the gateway that writes the copy, or ""
	Origin
	Scope string // of the writer's token
	// Followed means that a gateway is alive, with or without a connection.
	Followed bool
	// Gone are the gateways that are no longer members.
	Gone []string
}

// Age returns the time since the copy was current, and whether there is one.
func (s Status) Age(now time.Time) (age time.Duration, copied bool) {
	if s.Confirmed.IsZero() {
		return 0, s.State == api.SiteUp
	}
	return now.Sub(s.Confirmed), true
}

// tracked is a site over time.
type tracked struct {
	name    string
	log     hclog.Logger
	view    *view.Store
	content *content
	screen  screen

	published  *content
	counted    tally // of the last snapshot, with all aliases; immutable
	aliases    aliases
	assessment view.Assessment
	last       *Site
	lost       time.Time // when the site was last up
}

func newTracked(name string, zones []string, log hclog.Logger) *tracked {
	t := &tracked{
		name:      name,
		log:       log,
		view:      view.NewStore(""),
		published: &content{},
		aliases:   newAliases(name, zones),
	}
	t.last = &Site{Snapshot: t.view.Load()}
	t.view.SetAssessor(t)
	return t
}

// Assess implements view.Assessor.
func (t *tracked) Assess([]*view.Member) view.Assessment { return t.assessment }

// refresh returns the site, or nil if no gateway has a link to it, and when that expires.
func (t *tracked) refresh(now time.Time, local *view.Snapshot) (site *Site, due time.Time) {
	status, due := t.judge(now, local)
	confidence := view.Confidence{Confidence: api.Confidence{
		Site:         t.name,
		Synced:       status.State != api.SiteDown,
		Isolated:     status.State == api.SiteStale,
		Evidence:     status.Problem,
		VisibleShare: 1,
	}}
	if status.Partial && status.State == api.SiteUp { // its readers must not deny an instance
		confidence.Isolated = true
		confidence.Evidence = "its exporting agents are isolated, so instances may be missing"
	}
	c := new(*t.content)
	next := *t.last
	// A gateway that has lost its data does not know where the last copy is from.
	c.nodes = t.screen.apply(c.nodes, local, status.Screen || t.screen.on && status.State != api.SiteUp)
	sameNodes := len(c.nodes) == len(t.published.nodes) && (len(c.nodes) == 0 || &c.nodes[0] == &t.published.nodes[0])
	if !sameNodes || confidence != t.assessment.Confidence || !c.marks.Equal(t.assessment.Marks) {
		t.published = c
		t.assessment = view.Assessment{Confidence: confidence, Marks: c.marks}
		next.Snapshot = t.view.PublishNodes(c.nodes)
		counted := tally{}
		maps.Copy(counted, t.counted)
		counted.update(t.last.Snapshot, next.Snapshot)
		t.counted = counted
		t.aliases.update(t.last.Snapshot, next.Snapshot)
		next.healthy, next.dangling = t.aliases.subtract(counted, next.Snapshot)
	}
	if next.Snapshot != t.last.Snapshot || !reflect.DeepEqual(status, t.last.Status) || !slices.Equal(t.screen.refused, next.Refused) {
		t.report(status)
		next.Status, next.View, next.Refused = status, t.view, t.screen.refused
		t.last = &next
	}
	if len(c.links) == 0 {
		return nil, time.Time{}
	}
	return t.last, due
}

func (t *tracked) report(next Status) {
	switch was := t.last.State; {
	case was == next.State, len(t.content.links) == 0:
	case next.State == api.SiteUp:
		t.log.Info("site is up", "site", t.name)
	case was != "":
		t.log.Warn("site is "+string(next.State), "site", t.name, "reason", next.Problem)
	}
}

// judge derives the status from the links, and returns when that expires.
func (t *tracked) judge(now time.Time, local *view.Snapshot) (s Status, due time.Time) {
	links := t.content.links
	s, writer, due := survey(now, local, links)
	s.Name, s.State, s.Origin, s.Scope = t.name, api.SiteDown, originOf(links, s.Gateways), writer.Scope
	wasUp := t.last.State == api.SiteUp
	if local.Confidence.Synced && writer.Complete && (writer.arrived || wasUp) {
		s.State = api.SiteUp
		return s, due
	}
	if len(links) == 0 {
		t.lost = time.Time{}
	} else if wasUp {
		t.lost = now
	}
	var latest link
	var limit time.Duration
	for _, l := range links {
		pending := l.Complete && writer.Complete && !writer.arrived // it reports a copy that this agent lacks
		limit = max(limit, l.StaleLimit)
		if !pending && len(l.Sample) > 0 && l.Confirmed > latest.Confirmed {
			latest = l
		}
	}
	s.Confirmed, s.Problem = cmp.Or(t.lost, latest.confirmed), cmp.Or(local.Confidence.Distrust(), problem(s.Gateways))
	if end := s.Confirmed.Add(limit); local.Confidence.Synced && now.Before(end) {
		s.State = api.SiteStale
		due = earliest(due, end)
	}
	return s, due
}

// survey fills in the gateways of a status. All agents that see the same members choose the same writer.
func survey(now time.Time, local *view.Snapshot, links []link) (s Status, writer link, due time.Time) {
	for _, l := range links {
		g := api.SiteGateway{Node: l.gateway, Source: l.Source, Problems: l.Problems, Faults: l.Faults}
		if l.Expires != 0 {
			g.Expires = time.Unix(l.Expires, 0).UTC()
		}
		if why := absence(now, local, l); why != "" {
			g = api.SiteGateway{Node: l.gateway, Problems: []string{why}}
		} else {
			s.Followed = true
			g.Connected = l.Since != 0
			due = earliest(due, l.seen.Add(record.Lease))
		}
		if _, listed := local.Member(l.gateway); !listed && now.Sub(l.seen) >= record.Lease {
			s.Gone = append(s.Gone, l.gateway)
		}
		if g.Connected && (writer.Since == 0 || l.Since < writer.Since) {
			writer = l
		}
		if l.RoundTrip > 0 {
			s.RoundTrip = min(l.RoundTrip, cmp.Or(s.RoundTrip, l.RoundTrip))
		}
		s.Gateways = append(s.Gateways, g)
	}
	s.Writer = writer.gateway
	for i := range s.Gateways {
		s.Gateways[i].Writing = s.Gateways[i].Node == s.Writer
	}
	return s, writer, due
}

// absence returns why a link does not count, or "".
func absence(now time.Time, local *view.Snapshot, l link) string {
	switch m, listed := local.Member(l.gateway); {
	case !listed:
		return "it is not a member"
	case m.Status != view.StatusAlive:
		return "its status is " + m.Status.String()
	case !m.RunsGossip() || now.Sub(l.seen) >= record.Lease:
		return "it no longer reports on the site; it may run another version"
	}
	return ""
}

// problem explains why a site is not up, by the first problem of each gateway.
func problem(gateways []api.SiteGateway) string {
	var causes []string
	for _, g := range gateways {
		cause := "it is connecting"
		if len(g.Problems) > 0 {
			cause = g.Problems[0]
		} else if g.Connected {
			cause = "it is copying the site"
		}
		if g.Writing {
			return fmt.Sprintf("gateway %s: %s", g.Node, cause)
		}
		if !slices.ContainsFunc(causes, func(known string) bool { return strings.HasSuffix(known, ": "+cause) }) {
			causes = append(causes, fmt.Sprintf("gateway %s: %s", g.Node, cause))
		}
	}
	return cmp.Or(strings.Join(causes, "; "), "no gateway follows it")
}
