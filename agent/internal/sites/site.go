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

	// Refused has the instances that are left out of Snapshot because of their address.
	Refused []api.RefusedInstances

	healthy  tally
	dangling map[string]string // by service: the address of an instance that leads nowhere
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

// tracked turns the entries of one site into a series of immutable Site values, and publishes the
// view of that site. It keeps the last result, so that it can reuse what has not changed.
type tracked struct {
	name    string
	log     hclog.Logger
	view    *view.Store
	content *content // as loaded from the store
	screen  screen

	published  *content // as last published in view, after the screening
	counted    tally    // of the last snapshot, with all aliases; immutable
	aliases    aliases
	assessment view.Assessment
	last       *Site
	lastUp     time.Time // when the site was last up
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

// refresh derives the present Site from the entries and the local members. It returns the same
// pointer while nothing changes, and nil if no gateway has a link to the site. due is when the
// result expires, or zero.
func (t *tracked) refresh(now time.Time, local *view.Snapshot) (site *Site, due time.Time) {
	status, due := t.deriveStatus(now, local)
	confidence := view.Confidence{Confidence: api.Confidence{
		Site:         t.name,
		Synced:       status.State != api.SiteDown,
		Isolated:     status.State == api.SiteStale,
		Evidence:     status.Problem,
		VisibleShare: 1,
	}}
	// A partial copy is marked as isolated, so that readers do not conclude from it that an instance
	// does not exist.
	if status.Partial && status.State == api.SiteUp {
		confidence.Isolated = true
		confidence.Evidence = "its exporting agents are isolated, so instances may be missing"
	}

	// Screening removes the remote instances whose addresses are also used in this site. The gateways
	// turn it on, but can turn it off only while the site is up: a gateway that has lost its data
	// does not know where the last copy is from.
	keepScreening := t.screen.on && status.State != api.SiteUp
	screened := new(*t.content)
	screened.nodes = t.screen.apply(screened.nodes, local, status.Screen || keepScreening)

	// If readers would see a change, publish a snapshot, and count its instances.
	next := *t.last
	sameView := sameSlice(screened.nodes, t.published.nodes) &&
		confidence == t.assessment.Confidence &&
		screened.marks.Equal(t.assessment.Marks)
	if !sameView {
		t.published = screened
		t.assessment = view.Assessment{Confidence: confidence, Marks: screened.marks}
		next.Snapshot = t.view.PublishNodes(screened.nodes)

		counted := tally{}
		maps.Copy(counted, t.counted)
		counted.update(t.last.Snapshot, next.Snapshot)
		t.counted = counted
		t.aliases.update(t.last.Snapshot, next.Snapshot)
		next.healthy, next.dangling = t.aliases.subtract(counted, next.Snapshot)
	}

	sameSite := next.Snapshot == t.last.Snapshot &&
		reflect.DeepEqual(status, t.last.Status) &&
		slices.Equal(t.screen.refused, next.Refused)
	if !sameSite {
		t.logState(status)
		next.Status = status
		next.View = t.view
		next.Refused = t.screen.refused
		t.last = &next
	}

	if len(screened.links) == 0 {
		return nil, time.Time{}
	}
	return t.last, due
}

// sameSlice reports whether a and b are the same list in memory, or are both empty.
func sameSlice(a, b []*view.Member) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// logState logs a change of the site's state. The first state is logged only if it is up.
func (t *tracked) logState(next Status) {
	was := t.last.State
	switch {
	case was == next.State, len(t.content.links) == 0:
		// The state is the same, or the site was removed.
	case next.State == api.SiteUp:
		t.log.Info("site is up", "site", t.name)
	case was != "":
		t.log.Warn("site is "+string(next.State), "site", t.name, "reason", next.Problem)
	}
}

// deriveStatus derives the status of the site from the links of its gateways, and returns when that
// expires. A site is up while its copy is current. Then it is stale until its stale limit ends, and
// then down.
func (t *tracked) deriveStatus(now time.Time, local *view.Snapshot) (s Status, due time.Time) {
	links := t.content.links
	s, writer, due := describeGateways(now, local, links)
	s.Name = t.name
	s.Origin = originOf(links, s.Gateways)
	s.Scope = writer.Scope

	// The writer is the gateway that copies the site into the store. Its report that the copy is
	// complete can reach this agent before the entries have arrived. A site waits for these entries
	// before it comes up, but a site that is already up stays up.
	wasUp := t.last.State == api.SiteUp
	copyIsCurrent := writer.Complete && (writer.arrived || wasUp)
	if local.Confidence.Synced && copyIsCurrent {
		s.State = api.SiteUp
		return s, due
	}

	// The site is not up. If it was up until this call, note the time. A site without links has been
	// removed, so its time is forgotten.
	if len(links) == 0 {
		t.lastUp = time.Time{}
	} else if wasUp {
		t.lastUp = now
	}

	// Find when the copy was last current. If this agent has not seen the site up, take the latest
	// time from the links.
	s.Confirmed = cmp.Or(t.lastUp, lastConfirmed(links, writer))
	s.Problem = cmp.Or(local.Confidence.Distrust(), problem(s.Gateways))

	var staleLimit time.Duration
	for _, l := range links {
		staleLimit = max(staleLimit, l.StaleLimit)
	}
	s.State = api.SiteDown
	if end := s.Confirmed.Add(staleLimit); local.Confidence.Synced && now.Before(end) {
		s.State = api.SiteStale
		due = earliest(due, end)
	}
	return s, due
}

// lastConfirmed returns the latest time at which a gateway has confirmed the copy that this agent
// has, or zero. writer is the link of the gateway that writes the copy.
func lastConfirmed(links []link, writer link) time.Time {
	var latest link
	copyInTransit := writer.Complete && !writer.arrived
	for _, l := range links {
		if l.Complete && copyInTransit {
			continue // the link's time is for a copy that this agent does not have yet
		}
		knowsOrigin := len(l.Sample) > 0
		if knowsOrigin && l.Confirmed > latest.Confirmed {
			latest = l
		}
	}
	return latest.confirmed
}

// describeGateways returns a Status with the fields about gateways filled in, the link of the
// writer, and when the first lease of a link ends. The writer is the gateway that has been
// connected for longest, or the zero link. All agents that see the same members choose the same
// one.
func describeGateways(now time.Time, local *view.Snapshot, links []link) (s Status, writer link, due time.Time) {
	for _, l := range links {
		g := api.SiteGateway{Node: l.gateway, Source: l.Source, Problems: l.Problems, Faults: l.Faults}
		if l.Expires != 0 {
			g.Expires = time.Unix(l.Expires, 0).UTC()
		}
		if why := whyLinkIgnored(now, local, l); why != "" {
			g = api.SiteGateway{Node: l.gateway, Problems: []string{why}}
		} else {
			s.Followed = true
			g.Connected = l.Since != 0
			due = earliest(due, l.seen.Add(record.Lease))
		}

		// A gateway is gone if it is no member, and has not renewed its link in time.
		if _, listed := local.Member(l.gateway); !listed && now.Sub(l.seen) >= record.Lease {
			s.Gone = append(s.Gone, l.gateway)
		}
		// Keep the earliest connection and the shortest round trip. Zero means that there is none.
		if g.Connected && (writer.Since == 0 || l.Since < writer.Since) {
			writer = l
		}
		if l.RoundTrip > 0 && (s.RoundTrip == 0 || l.RoundTrip < s.RoundTrip) {
			s.RoundTrip = l.RoundTrip
		}
		s.Gateways = append(s.Gateways, g)
	}

	s.Writer = writer.gateway
	for i := range s.Gateways {
		s.Gateways[i].Writing = s.Gateways[i].Node == s.Writer
	}
	return s, writer, due
}

// whyLinkIgnored returns why a link does not count, or "".
func whyLinkIgnored(now time.Time, local *view.Snapshot, l link) string {
	m, listed := local.Member(l.gateway)
	switch {
	case !listed:
		return "it is not a member"
	case m.Status != view.StatusAlive:
		return "its status is " + m.Status.String()
	case !m.RunsGossip() || now.Sub(l.seen) >= record.Lease:
		return "it no longer reports on the site; it may run another version"
	}
	return ""
}

// problem explains why a site is not up, by the first problem of the writer. Without a writer, it
// lists the first problem of each gateway, but each text only once.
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
