package consulapi

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// catalog has the nodes and services of the latest view. Each has the index of its last change, so that an answer gets a new
// index only if its content has changed. Indexes are times in microseconds: they grow, also over a restart of the agent, and
// fit into the numbers of JavaScript. Safe for concurrent use.
type catalog struct {
	mu       sync.Mutex
	snap     *view.Snapshot
	index    uint64 // of the last change
	removed  uint64 // of the last removal of a node or service
	sources  map[string]source
	nodes    map[string]*node
	services map[string]serviceNodes
}

// serviceNodes has the instances of a service, sorted by node and ID. The list is immutable.
type serviceNodes struct {
	index uint64
	list  []*instance
}

// node is a member as clients see it. It is immutable.
type node struct {
	member    service.Node
	addr      netip.Addr
	index     uint64 // of the last change of the node or its instances
	shape     nodeShape
	check     checkShape // serfHealth
	instances []*instance
}

// source is what a node was made from.
type source struct {
	member *view.Member
	mark   view.Mark
}

// instance is an instance of a service. It is immutable, except for the cache.
type instance struct {
	service.Instance
	standing
	state  service.State
	reason string // of the state
	node   *node
	index  uint64
	create uint64

	once   sync.Once
	health []byte // JSON of healthShape
}

func newCatalog() *catalog {
	now := newIndex(0)
	return &catalog{
		index: now, removed: now,
		sources: map[string]source{}, nodes: map[string]*node{}, services: map[string]serviceNodes{},
	}
}

func newIndex(last uint64) uint64 {
	return max(last+1, uint64(max(1, time.Now().UnixMicro()))) //nolint:gosec // above zero
}

// update applies a newer view.
func (c *catalog) update(snap *view.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.snap != nil && snap.Rev <= c.snap.Rev {
		return
	}
	c.snap = snap
	nodes, services := map[string]bool{}, map[string]bool{} // that change
	defer c.rebuild(nodes, services)
	present := 0
	for _, m := range snap.Members {
		if m.Status == view.StatusLeft || m.Status == view.StatusNone {
			continue
		}
		present++
		now := source{m, snap.Marks.Of(m.Name)}
		if c.sources[m.Name] != now {
			c.sources[m.Name] = now
			c.replace(m.Name, now, nodes, services)
		}
	}
	if present == len(c.sources) {
		return
	}
	for name := range c.sources {
		if m, ok := snap.Member(name); !ok || m.Status == view.StatusLeft || m.Status == view.StatusNone {
			delete(c.sources, name)
			c.replace(name, source{}, nodes, services)
		}
	}
}

// replace updates a node, and adds it and its services to those that change. Without a member, the node is removed.
func (c *catalog) replace(name string, from source, nodes, services map[string]bool) {
	old, next, index := c.nodes[name], (*node)(nil), newIndex(c.index)
	if from.member != nil {
		next = c.newNode(from, old, index)
	}
	changed := old == nil || next == nil || next.shape.ModifyIndex == index
	for _, pair := range [][2]*node{{old, next}, {next, old}} {
		if pair[0] == nil {
			continue
		}
		for _, i := range pair[0].instances {
			if pair[1] == nil || !slices.Contains(pair[1].instances, i) {
				services[i.Name], changed = true, true
			}
		}
	}
	if next != nil {
		if next.index = index; !changed {
			next.index = old.index
		}
		c.nodes[name] = next
	} else {
		delete(c.nodes, name)
		c.removed = index
	}
	if changed {
		nodes[name], c.index = true, index
	}
}

// rebuild updates the lists of the services that change, each once, because in a large cluster many members change together.
func (c *catalog) rebuild(nodes, services map[string]bool) {
	added := map[string][]*instance{}
	for name := range nodes {
		if n := c.nodes[name]; n != nil {
			for _, i := range n.instances {
				added[i.Name] = append(added[i.Name], i)
			}
		}
	}
	for name := range services {
		list := slices.DeleteFunc(slices.Clone(c.services[name].list), func(i *instance) bool { return nodes[i.node.shape.Node] })
		list = append(list, added[name]...)
		if len(list) == 0 {
			delete(c.services, name)
			c.removed = c.index
			continue
		}
		slices.SortFunc(list, func(a, b *instance) int {
			return cmp.Or(strings.Compare(a.node.shape.Node, b.node.shape.Node), strings.Compare(a.ID, b.ID))
		})
		c.updateStandings(list)
		c.services[name] = serviceNodes{c.index, list}
	}
}

// newNode returns the node of a member. What has not changed since old keeps its index and its instances.
func (c *catalog) newNode(from source, old *node, index uint64) *node {
	m := from.member
	address := m.Addr.Unmap().String()
	n := &node{member: m.Node(from.mark), addr: m.Addr.Unmap(), shape: nodeShape{
		ID: nodeID(m.Name), Node: m.Name, Address: address, Datacenter: Datacenter,
		TaggedAddresses: map[string]string{"lan": address, "wan": address}, Meta: m.Tags, CreateIndex: index, ModifyIndex: index,
	}}
	n.check = checkShape{
		Node: m.Name, CheckID: "serfHealth", Name: "Serf Health Status", Status: service.Passing, Output: "Agent alive and reachable",
		ServiceTags: []string{},
	}
	switch {
	case from.mark.Held:
		n.check.Output = "not reachable, but probably because this agent is isolated"
	case m.Status == view.StatusFailed:
		n.check.Status, n.check.Output = service.Critical, "Agent not live or unreachable"
	case m.Status == view.StatusLeaving:
		n.check.Status, n.check.Output = service.Critical, "the agent is leaving the cluster"
	}
	sameNode := false
	if old != nil {
		n.shape.CreateIndex = old.shape.CreateIndex
		sameNode = n.check.Output == old.check.Output && n.member.Flapping == old.member.Flapping &&
			address == old.shape.Address && maps.Equal(n.shape.Meta, old.shape.Meta)
		if sameNode {
			n.shape.ModifyIndex = old.shape.ModifyIndex
		}
	}
	n.check.CreateIndex, n.check.ModifyIndex = n.shape.CreateIndex, n.shape.ModifyIndex
	services, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, s := range services {
		i := &instance{Instance: s, node: n, index: index, create: index, standing: standing{unit: service.DefaultWeight}}
		i.state, i.reason = service.Classify(n.member, s)
		if old != nil {
			at := slices.IndexFunc(old.instances, func(o *instance) bool { return o.ID == s.ID && o.Name == s.Name })
			if at >= 0 && sameNode && old.instances[at].Equal(s) {
				i = old.instances[at]
			} else if at >= 0 {
				i.create = old.instances[at].create
			}
		}
		n.instances = append(n.instances, i)
	}
	return n
}

// service returns the instances of a service. Without any, the index is that of the last removal.
func (c *catalog) service(name string) serviceNodes {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s, ok := c.services[name]; ok {
		return s
	}
	return serviceNodes{index: c.removed}
}

// node returns a node, or nil, and the index of its last change.
func (c *catalog) node(name string) (*node, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[name]
	if n == nil {
		return nil, c.removed
	}
	return n, n.index
}

// all returns the nodes, sorted by name, and the index of the last change.
func (c *catalog) all() ([]*node, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := slices.Collect(maps.Values(c.nodes))
	slices.SortFunc(nodes, func(a, b *node) int { return strings.Compare(a.shape.Node, b.shape.Node) })
	return nodes, c.index
}

// lastChange returns the index of the last change of any node or service.
func (c *catalog) lastChange() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.index
}

// maintenanceID begins the ID of the check that stands for maintenance. Clients know it.
const maintenanceID = "_service_maintenance:"

// check returns the state of the instance as one check. Members publish only the worst of their checks.
func (i *instance) check() checkShape {
	c := checkShape{
		Node: i.node.shape.Node, CheckID: "service:" + i.ID, Name: "Service '" + i.Name + "' check", Status: i.Status, Output: i.Output,
		ServiceID: i.ID, ServiceName: i.Name, ServiceTags: notNil(i.Tags), CreateIndex: i.create, ModifyIndex: i.index,
	}
	switch {
	case i.Status == service.Maintenance:
		c.CheckID, c.Name, c.Status = maintenanceID+i.ID, "Service Maintenance Mode", service.Critical
		c.Notes, c.Output = i.Output, ""
	case i.Status != service.Passing && i.Status != service.Warning:
		c.Status = service.Critical
	}
	return c
}

// ip returns the address of the instance, or the zero address if it is a host name.
func (i *instance) ip() netip.Addr {
	if i.Address == "" {
		return i.node.addr
	}
	ip, _ := netip.ParseAddr(i.Address) // a host name is no address
	return ip
}

func (i *instance) shape() serviceShape {
	return serviceShape{
		ID: i.ID, Service: i.Name, Tags: notNil(i.Tags), Address: i.Address, TaggedAddresses: taggedAddresses(i.ip(), i.Port, nil),
		Meta: notNilMap(i.Meta), Port: int(i.Port), Weights: i.weights(), CreateIndex: i.create, ModifyIndex: i.index,
	}
}

func (i *instance) catalogShape() catalogShape {
	n, s := i.node.shape, i.shape()
	return catalogShape{
		ID: n.ID, Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses, NodeMeta: n.Meta,
		ServiceID: s.ID, ServiceName: s.Service, ServiceTags: s.Tags, ServiceAddress: s.Address, ServiceTaggedAddresses: s.TaggedAddresses,
		ServiceWeights: s.Weights, ServiceMeta: s.Meta, ServicePort: s.Port, CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
	}
}
