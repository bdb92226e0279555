package external

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Records are the valid entries of one node, by key.
type Records map[string]record

// Apply adds, replaces or removes the record of an entry. An entry that is not valid counts as deleted.
func (rs Records) Apply(e *kv.Entry) error {
	delete(rs, e.Key)
	if e.Deleted {
		return nil
	}
	r, err := parse(e.Key, e.Value)
	if err == nil {
		rs[e.Key] = r
	}
	return err
}

// parts are the records of a node by their kind.
type parts struct {
	node     *Node
	services []*definition.Service // sorted by ID
	checks   map[string][]*Check   // by the ID of the service; sorted by ID

	definitions map[string]string // see view.External
}

func (rs Records) parts() parts {
	p := parts{checks: map[string][]*Check{}, definitions: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(rs)) {
		r := rs[key]
		switch {
		case r.node != nil:
			p.node = r.node
		case r.service != nil:
			p.services = append(p.services, r.service)
		default:
			p.checks[r.check.ServiceID] = append(p.checks[r.check.ServiceID], r.check)
			if r.check.Definition != nil {
				p.definitions[r.check.ID] = r.check.Definition.text()
			}
		}
	}
	return p
}

// Member returns the node for the view, with its services and checks. If the node has no entry of
// its own, only services with an address count, and the first one gives the node its address. The
// result is nil if there is no such service.
func (rs Records) Member(name string) *view.Member {
	p := rs.parts()
	node := p.node
	if node == nil {
		p.services = slices.DeleteFunc(p.services, func(s *definition.Service) bool { return s.Address == "" })
		if len(p.services) == 0 {
			return nil
		}
		node = &Node{Address: p.services[0].Address}
	}

	m := &view.Member{Name: name, Status: view.StatusAlive, Tags: map[string]string{}, External: node.view()}
	m.External.Definitions = p.definitions
	maps.Copy(m.Tags, node.Meta)
	delete(m.Tags, "role")                    // would publish a service
	delete(m.Tags, "dns")                     // would announce a name server
	m.Addr, _ = netip.ParseAddr(node.Address) // a host name is no address

	nodeChecks := p.checks[""] // they belong to no service
	if len(nodeChecks) > 0 {
		m.Own = new(instance(&definition.Service{}, nodeChecks, nil))
	}
	for _, s := range p.services {
		i := instance(s, p.checks[s.ID], nodeChecks)
		if !m.Addr.IsValid() {
			// The member cannot carry a host name, so its instances do.
			i.Address = cmp.Or(i.Address, node.Address)
		}
		m.Registered = append(m.Registered, i)
	}
	return m
}

// instance returns a service with the worst status of its own checks and of those of its node.
func instance(s *definition.Service, own, ofNode []*Check) service.Instance {
	i := service.Instance{
		ID:      s.ID,
		Name:    s.Name,
		Address: s.Address,
		Port:    s.Port,
		Tags:    s.Tags,
		Meta:    s.Meta,
		Status:  service.Passing,
		Detail: &service.Detail{
			TaggedAddresses:   s.TaggedAddresses,
			SocketPath:        s.SocketPath,
			EnableTagOverride: s.EnableTagOverride,
		},
		Results: &service.Results{},
	}

	for _, c := range own {
		i.Detail.Checks = append(i.Detail.Checks, c.Check)
		i.Results.Checks = append(i.Results.Checks, c.Result)
	}

	for _, c := range slices.Concat(own, ofNode) {
		if c.Status.Worse(i.Status) {
			i.Status = c.Status
			i.Output = cmp.Or(c.Name, c.ID) + ": " + cmp.Or(c.Output, string(c.Status))
		}
	}
	s.Weights.Apply(&i)
	return i
}
