package desired

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// Explain returns why a member or server gets requests or not, as a clause.
func Explain(spec Spec, members []api.Member, name string) string {
	res := Evaluate(spec, members)

	// Find the member. One of another site can be given as NODE@SITE, or by the name of its server,
	// NODE.SITE. From here on, name is that of the server.
	i := slices.IndexFunc(members, func(m api.Member) bool { return m.Name == name })
	if i < 0 {
		i = slices.IndexFunc(members, func(m api.Member) bool { return nodeName(m)+siteSuffix(m) == name })
	} else {
		name = nodeName(members[i]) + siteSuffix(members[i])
	}

	for _, r := range res.Rejected {
		if r.Member == name {
			return "its data is invalid: " + r.Reason
		}
	}
	if s, ok := res.Server(name); ok {
		return s.explain()
	}

	// There is no such server. Find the first requirement that the member does not meet.
	if i < 0 {
		return "the agent knows no member of this name"
	}
	m := members[i]
	switch {
	case m.Site != "" && !spec.Failover:
		return "it is in another site, and the service block does not set failover"
	case m.Site != "" && res.Members[m.Name] == instance.Left:
		return Dropped
	case m.Status != api.StatusAlive:
		return "the member is " + m.Status
	}
	if why := tagMismatch(spec.Tags, m.Tags); why != "" {
		return why
	}
	if instances, _ := published(spec, m); len(instances) > 0 {
		if spec.lacksRoute(instances[0]) {
			return spec.whyUnrouted(instances[0])
		}
		missing := spec.Filter.selector().Missing(m.Node(), instances[0])
		return "the service block requires " + missing + ", which its instance does not have"
	}
	return fmt.Sprintf("it has no service %s: define it on its agent, "+
		"or set the tags role=%[1]s and port=N, or svc:%[1]s=N", cmp.Or(spec.Published, spec.Name))
}

// whyUnrouted returns why an instance does not claim the route of the service, as a clause.
func (spec Spec) whyUnrouted(i service.Instance) string {
	why := "its instance has no valid tag route=" + spec.Route
	for _, tag := range route.Tags(i.Tags, spec.Domains) {
		if tag.Refusal != "" {
			return fmt.Sprintf("%s; the tag %q is refused: %s", why, tag.Text, tag.Refusal)
		}
	}
	return why
}

// explain returns why the server gets requests or not, as a clause.
func (s Server) explain() string {
	output := ""
	if s.decision.Instance.Output != "" {
		output = fmt.Sprintf(": %q", s.decision.Instance.Output)
	}

	d := s.decision
	switch {
	case d.State == service.StateDraining:
		return "it drains, by an order or a tag on its host, or its weight is 0"
	case d.State == service.StateCritical && d.Traffic == service.TrafficNone:
		return "its health check is critical" + output
	case d.State == service.StateWarning && d.Traffic == service.TrafficActive:
		return "it is alive, and its health check reports a warning" + output
	case d.State == service.StateServing && d.Traffic == service.TrafficActive:
		return "the member is alive and offers the service"
	default:
		return d.Reason + output
	}
}
