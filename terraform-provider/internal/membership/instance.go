package membership

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"github.com/gossip/gossip/agent/service"
)

// InstanceFilter selects instances of services.
type InstanceFilter struct {
	service.Selector
	Statuses []service.Status // empty means those that get traffic, and backups
	Draining bool             // include draining instances
}

// instances returns one Member for each selected instance, so a member can appear several times.
// The result is never nil.
func (f InstanceFilter) instances(members []Member) []Member {
	named := service.Query{Name: f.Name}
	f.Name = "" // named compares it
	var candidates []service.Candidate
	var owners []Member // owners[n] has the instance candidates[n]
	for _, m := range members {
		for _, i := range m.Services {
			if (named.Name == "" || named.Selects(i.Name)) && f.Matches(m.Node, i) {
				candidates = append(candidates, service.Candidate{Node: m.Node, Instance: i})
				owners = append(owners, m)
			}
		}
	}

	// Decide which candidates get traffic. The decisions have the order of the candidates.
	selected := []Member{}
	for n, d := range service.SelectEach(candidates) {
		if f.lists(d) {
			owners[n].Instance = &d.Instance
			owners[n].Traffic = d.Traffic
			selected = append(selected, owners[n])
		}
	}
	return selected
}

// lists reports whether the result includes an instance. By default, it includes the instances that
// get traffic, and backups. Statuses and Draining ask for others.
func (f InstanceFilter) lists(d service.Decision) bool {
	excludedAsFlapping := d.State == service.StateFlapping && d.Traffic == service.TrafficNone
	if d.State == service.StateDown || excludedAsFlapping {
		return false
	}

	draining := d.State == service.StateDraining || d.Instance.Drain
	if draining && !f.Draining {
		return false
	}

	// With Statuses, select by the status of the instance, whether or not it gets traffic.
	// "critical" also selects an instance that the traffic decision treats as critical.
	if len(f.Statuses) > 0 {
		wantedAsCritical := d.State == service.StateCritical && slices.Contains(f.Statuses, service.Critical)
		return slices.Contains(f.Statuses, d.Instance.Status) || wantedAsCritical
	}
	if d.Traffic != service.TrafficNone {
		return true
	}

	if d.State != service.StateDraining {
		return false
	}

	// f.Draining asks for draining instances, but only for those that are healthy enough to serve.
	statusOnly := service.Instance{Status: d.Instance.Status}
	return statusOnly.Available()
}

// InstanceAddress returns the address of the selected instance, by default that of the member.
func (m Member) InstanceAddress() string {
	return cmp.Or(m.Instance.Address, m.Endpoint.Addr().String())
}

// InstanceEndpoint returns address and port of the selected instance.
func (m Member) InstanceEndpoint() string {
	return net.JoinHostPort(m.InstanceAddress(), strconv.Itoa(int(m.Instance.Port)))
}

// digestedInstance is what [Digest] covers of a selected instance. Fields that members without
// registered services do not have are omitted, so that their digest does not change.
type digestedInstance struct {
	Node        string            `json:"node"`
	Endpoint    string            `json:"endpoint"`
	Weight      uint32            `json:"weight"`
	Priority    uint16            `json:"priority"`
	Draining    bool              `json:"draining"`
	Tags        map[string]string `json:"tags"`
	ID          string            `json:"id,omitempty"`     // unless it is the name of the service
	Status      service.Status    `json:"status,omitempty"` // unless the instance may get new requests
	ServiceTags []string          `json:"service_tags,omitempty"`
	Meta        map[string]string `json:"meta,omitempty"`
	Site        string            `json:"site,omitempty"`
}

// newDigestedInstance returns the fields of m.Instance that are part of the digest.
func newDigestedInstance(m Member) digestedInstance {
	i := m.Instance
	fields := digestedInstance{
		Node:        m.Name,
		Endpoint:    m.InstanceEndpoint(),
		Weight:      i.Share(),
		Priority:    i.Priority,
		Draining:    i.Drain,
		Tags:        m.Tags,
		ServiceTags: i.Tags,
		Meta:        i.Meta,
		Site:        m.Site,
	}

	if i.ID != i.Name {
		fields.ID = i.ID
	}
	if i.Status.Worse(service.Warning) {
		fields.Status = i.Status
	}
	return fields
}
