package consulapi

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// catalog gives Consul's blocking queries an index that grows only when the content of their answer
// changes. It has the nodes and services of the latest view, each with the index of its last change.
// Indexes are times (see indexUnit), so they also grow over a restart of the agent. Names are
// compared without case. Safe for concurrent use.
//
// Most clients follow a few services. So it has only the services that were asked for, until a client
// asks for all, or for more than maxFollowed.
type catalog struct {
	datacenter func() string

	mu              sync.Mutex
	snap            *view.Snapshot
	index           uint64          // of the last change
	removalIndex    uint64          // of the last removal of a node or service
	hostIndex       uint64          // of the last change of a node, apart from its health
	definitionIndex uint64          // of the last change of a node or an instance, apart from its health
	siteStateIndex  uint64          // of the last change of the state of another site
	followed        map[string]bool // names in lower case, like the keys of services; nil means all
	nodes           map[string]*node
	services        map[string]serviceNodes

	statusIndexes [len(checkStatuses)]uint64 // of the last change of a check with each status
}

const maxFollowed = 64

// serviceNodes has the instances of a service, sorted by node and ID. The list is immutable.
type serviceNodes struct {
	index uint64
	list  []*instance
}

// host is a member as clients see it. It is immutable, except for the cache.
type host struct {
	member service.Node
	addr   netip.Addr
	shape  nodeShape
	check  checkShape        // serfHealth
	own    *service.Instance // the node's own checks, maintenance and tagged addresses; may be nil

	external *view.External // nil for a member

	checkCache checkCache
}

// node is a member with its instances, sorted by service and ID. It is immutable.
type node struct {
	*host
	index     uint64 // of the last change of the node or its instances
	instances []*instance
	statuses  statusSet // of its checks, with those of its instances
}

// find returns an instance, or nil. n may be nil.
func (n *node) find(name, id string) *instance {
	if n == nil {
		return nil
	}
	at, found := sort.Find(len(n.instances), func(i int) int {
		return cmp.Or(strings.Compare(name, n.instances[i].Name), strings.Compare(id, n.instances[i].ID))
	})
	if !found {
		return nil
	}
	return n.instances[at]
}

// instance is an instance of a service. It is immutable, except for the caches.
type instance struct {
	service.Instance
	standing
	state       service.State
	reason      string    // of the state
	node        *host     // not the node, which would keep old versions of its other instances
	index       uint64    // of the last change, including health
	createIndex uint64    // of its first appearance
	modifyIndex uint64    // index of the last change of the definition
	statuses    statusSet // of its checks; set only in the instances of a node

	once       sync.Once
	health     []byte // JSON of healthShape
	checkCache checkCache
}

func newCatalog(datacenter func() string) *catalog {
	now := newIndex(0)
	return &catalog{
		datacenter:      datacenter,
		index:           now,
		removalIndex:    now,
		hostIndex:       now,
		definitionIndex: now,
		statusIndexes:   [...]uint64{now, now, now},
		snap:            &view.Snapshot{},
		followed:        map[string]bool{},
		nodes:           map[string]*node{},
		services:        map[string]serviceNodes{},
	}
}

// indexUnit is the unit of indexes in microseconds. It keeps them within the 14 digits that Lua prints.
const indexUnit = 100

// newIndex returns the current time as an index, and at least last+1.
func newIndex(last uint64) uint64 {
	return max(last+1, uint64(max(1, time.Now().UnixMicro()/indexUnit))) //nolint:gosec // above zero
}

// update brings the catalog up to a view of the cluster, unless it has that view or a newer one.
func (c *catalog) update(snap *view.Snapshot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if snap.Rev <= c.snap.Rev {
		return
	}

	// Collect the nodes that were added, changed or removed, or whose marks (such as "held") differ.
	names := snap.Marks.Changed(c.snap.Marks)
	for was, is := range view.Changes(c.snap.Nodes(), snap.Nodes()) {
		names = append(names, cmp.Or(is, was).Name)
	}

	// If this is the catalog of another site (Site is set), its answers also change when that site
	// becomes up, stale or down. Synced and Isolated express these states.
	current := snap.Confidence
	previous := c.snap.Confidence
	stateChanged := current.Synced != previous.Synced || current.Isolated != previous.Isolated
	if current.Site != "" && stateChanged {
		c.index = newIndex(c.index)
		c.siteStateIndex = c.index
	}

	c.snap = snap
	c.refresh(names)
}

// follow adds a service to the catalog, or with "" all services.
func (c *catalog) follow(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.follows(name):
		return
	case name == "" || len(c.followed) == maxFollowed:
		c.followed = nil
	default:
		c.followed[strings.ToLower(name)] = true
	}

	var names []string
	for _, m := range c.snap.Nodes() {
		if c.mayOffer(m) {
			names = append(names, m.Name)
		}
	}
	c.refresh(names)
}

func (c *catalog) follows(name string) bool {
	return c.followed == nil || c.followed[strings.ToLower(name)]
}

// mayOffer reports whether a member may have a service that is followed. Other nodes are left out.
func (c *catalog) mayOffer(m *view.Member) bool {
	followed := func(i service.Instance) bool { return c.follows(i.Name) }
	if c.followed == nil || slices.ContainsFunc(m.Registered, followed) {
		return true
	}
	fromTags, _ := service.FromTags(m.Tags) // the DNS server logs tags that cannot be read
	return slices.ContainsFunc(fromTags, followed)
}

// refresh updates the named nodes from the view, and then the lists of their services.
func (c *catalog) refresh(names []string) {
	changedNodes := map[string]bool{}
	changedServices := map[string]bool{}
	for _, name := range names {
		c.replace(name, changedNodes, changedServices)
	}
	c.rebuild(changedNodes, changedServices)
}

// replace updates, adds or removes one node according to the view, and advances the indexes that
// this affects. It records what clients see as changed in changedNodes and changedServices.
func (c *catalog) replace(name string, changedNodes, changedServices map[string]bool) {
	old := c.nodes[name] // nil if the node is new
	index := newIndex(c.index)

	// Build the next version of the node. It stays nil if the node is not in the cluster, or is new
	// and offers no service that clients have asked for.
	var next *node
	m, known := c.snap.Node(name)
	inCluster := known && m.Status != view.StatusLeft && m.Status != view.StatusNone
	if inCluster && (old != nil || c.mayOffer(m)) {
		next = c.newNode(m, old, index)
	}

	switch {
	case old == nil && next == nil:
		return
	case old == nil: // the node is added
		c.hostIndex = index
		c.definitionIndex = index
		c.markDifferences(next, nil, index, changedServices)
		next.index = index
		c.nodes[name] = next
	case next == nil: // the node is removed
		c.hostIndex = index
		c.definitionIndex = index
		c.markDifferences(old, nil, index, changedServices)
		delete(c.nodes, name)
		c.removalIndex = index
	default:
		changed := c.compareNodes(old, next, index, changedServices)
		c.nodes[name] = next
		if !changed {
			next.index = old.index // so that no blocking query returns
			return
		}
		next.index = index
	}

	changedNodes[name] = true
	c.index = index
}

// compareNodes reports whether clients see any difference between two versions of a node, including
// its health. It sets the affected indexes to index, and adds the affected services to changedServices.
func (c *catalog) compareNodes(old, next *node, index uint64, changedServices map[string]bool) (changed bool) {
	// These two indexes advance if the node itself has changed, apart from its health.
	if next.shape.ModifyIndex != old.shape.ModifyIndex {
		c.hostIndex = index
		c.definitionIndex = index
	}

	// newNode reuses the host and the instances that are unchanged, so pointers can be compared.
	instanceRemovedOrChanged := c.markDifferences(old, next, index, changedServices)
	instanceAddedOrChanged := c.markDifferences(next, old, index, changedServices)
	return next.host != old.host || instanceRemovedOrChanged || instanceAddedOrChanged
}

// markDifferences reports whether n has instances that are missing or different in another version
// of the node, which may be nil. It adds their services to changedServices. If more than their
// health differs, index becomes the index of the last change of a definition. It also advances the
// indexes of the statuses that the differing checks of n have.
func (c *catalog) markDifferences(n, other *node, index uint64, changedServices map[string]bool) (differs bool) {
	if other == nil || other.host != n.host {
		c.markStatuses(n.statuses, index)
	}

	for _, i := range n.instances {
		counterpart := other.find(i.Name, i.ID)
		if counterpart != i {
			changedServices[strings.ToLower(i.Name)] = true
			c.markStatuses(i.statuses, index)
			differs = true
		}
		if counterpart == nil || counterpart.modifyIndex != i.modifyIndex {
			c.definitionIndex = index
		}
	}
	return differs
}

// rebuild updates the instance lists of the changed services. It builds each list only once, because
// in a large cluster many members change together.
func (c *catalog) rebuild(changedNodes, changedServices map[string]bool) {
	// Collect the current instances of the changed nodes, by service.
	added := map[string][]*instance{}
	for name := range changedNodes {
		if n := c.nodes[name]; n != nil {
			for _, i := range n.instances {
				name := strings.ToLower(i.Name)
				added[name] = append(added[name], i)
			}
		}
	}

	// In each list, they replace the previous instances of those nodes.
	for name := range changedServices {
		list := slices.DeleteFunc(slices.Clone(c.services[name].list), func(i *instance) bool {
			return changedNodes[i.node.shape.Node]
		})
		list = append(list, added[name]...)
		if len(list) == 0 {
			delete(c.services, name)
			c.removalIndex = c.index
			continue
		}

		slices.SortFunc(list, func(a, b *instance) int {
			return cmp.Or(strings.Compare(a.node.shape.Node, b.node.shape.Node), strings.Compare(a.ID, b.ID))
		})
		c.updateStandings(list) // standby and weights depend on the other instances of the service
		c.services[name] = serviceNodes{c.index, list}
	}
}

// newNode builds the node of a member, with its instances of the services that clients have asked for.
// old is the previous version of the node, or nil. Unchanged parts of old are reused with their
// indexes. Changed parts get index.
func (c *catalog) newNode(m *view.Member, old *node, index uint64) *node {
	var oldHost *host
	if old != nil {
		oldHost = old.host
	}
	n := &node{host: c.newHost(m, c.snap.Marks.Of(m.Name), oldHost, index)}

	var registered []service.Instance
	for i := range m.Registered {
		if c.follows(m.Registered[i].Name) {
			registered = append(registered, m.Registered[i])
		}
	}
	services, _ := service.Instances(m.Tags, registered) // the DNS server logs tags that cannot be read

	for _, s := range services {
		if !c.follows(s.Name) {
			continue
		}
		previous := old.find(s.Name, s.ID)
		if previous != nil && n.host == oldHost && previous.Equal(s) {
			n.instances = append(n.instances, previous)
			continue
		}

		i := &instance{
			Instance:    s,
			node:        n.host,
			index:       index,
			createIndex: index,
			modifyIndex: index,
			standing:    standing{unit: service.DefaultWeight},
		}
		// modifyIndex stays if only the health of the instance, or its node, has changed.
		if previous != nil {
			i.createIndex = previous.createIndex
			if sameDefinition(previous.Instance, s) {
				i.modifyIndex = previous.modifyIndex
			}
		}
		i.state, i.reason = service.Classify(n.member, s)
		i.statuses = statusesOf(i.checks())
		n.instances = append(n.instances, i)
	}
	n.noteStatuses()
	return n
}

// sameDefinition reports whether two versions of an instance differ only in their health.
func sameDefinition(a, b service.Instance) bool {
	for _, i := range []*service.Instance{&a, &b} {
		if i.Weights != nil {
			i.Weight = 0 // follows the status
		}
		i.Status = ""
		i.Since = time.Time{}
		i.Output = ""
		i.Results = nil
		i.Drain = false
		i.Flapping = false
		i.KeepCritical = false
		i.Updating = false
		i.ShuttingDown = false
		i.TimedOut = false
		i.Unanswered = false
		i.Late = false
		i.Busy = false
		i.MaintenanceCode = ""
	}
	return a.Equal(b)
}

// newHost converts a member to Consul's node with its serfHealth check. old is the previous version,
// or nil. If clients would see no difference, the result is old. Otherwise the changed parts get index.
func (c *catalog) newHost(m *view.Member, mark view.Mark, old *host, index uint64) *host {
	if m.External != nil {
		return c.externalHost(m, old, index)
	}

	status, output := memberHealth(m, mark)
	member := m.Node(mark)
	addr := m.Addr.Unmap()

	// m.Own has the node's own checks, maintenance and tagged addresses. Copy it, because the pointer
	// would keep old versions of the member's instances in memory.
	var own *service.Instance
	if m.Own != nil {
		own = new(*m.Own)
	}

	sameNode := old != nil && old.external == nil && addr == old.addr && maps.Equal(m.Tags, old.shape.Meta)
	if sameNode {
		sameHealth := output == old.check.Output &&
			member.Flapping == old.member.Flapping &&
			slices.Equal(member.Down, old.member.Down)
		if sameHealth && equalInstances(own, old.own) {
			return old
		}
	}

	// A change of health alone does not advance the ModifyIndex of the node.
	tagged := nodeAddresses(m)
	modify := index
	if sameNode && maps.Equal(tagged, old.shape.TaggedAddresses) {
		modify = old.shape.ModifyIndex
	}
	create := index
	if old != nil {
		create = old.shape.CreateIndex
	}

	return &host{
		member: member,
		addr:   addr,
		own:    own,
		shape: nodeShape{
			ID:              nodeID(m.Name),
			Node:            m.Name,
			Address:         addr.String(),
			Datacenter:      c.datacenter(),
			TaggedAddresses: tagged,
			Meta:            m.Tags,
			CreateIndex:     create,
			ModifyIndex:     modify,
		},
		check: checkShape{
			Node:        m.Name,
			CheckID:     "serfHealth",
			Name:        "Serf Health Status",
			Status:      status,
			Output:      output,
			ServiceTags: []string{},
			CreateIndex: create,
			ModifyIndex: index,
		},
	}
}

// memberHealth returns the result of the check serfHealth, which tells Consul's clients whether the
// agent of a member is alive.
func memberHealth(m *view.Member, mark view.Mark) (status service.Status, output string) {
	switch {
	case mark.Held:
		return service.Passing, "not reachable, but held because its services may still work"
	case m.Status == view.StatusFailed:
		return service.Critical, "Agent not live or unreachable"
	case m.Status == view.StatusLeaving:
		return service.Critical, "the agent is leaving the cluster"
	}
	return service.Passing, "Agent alive and reachable"
}

// equalInstances reports whether two instances are equal, or both nil.
func equalInstances(a, b *service.Instance) bool {
	if a == b {
		return true
	}
	return a != nil && b != nil && a.Equal(*b)
}

// nodeAddresses returns the tagged addresses of a member, with those that Consul adds.
func nodeAddresses(m *view.Member) map[string]string {
	tagged := map[string]string{}
	add := func(name string, ip netip.Addr) {
		family := "_ipv4"
		if ip.Is6() {
			family = "_ipv6"
		}
		tagged[name] = ip.String()
		tagged[name+family] = ip.String()
	}

	wan, err := netip.ParseAddr(m.WANAddress())
	if err != nil {
		wan = m.Addr.Unmap()
	}
	add("lan", m.Addr.Unmap())
	add("wan", wan)
	maps.Copy(tagged, m.TaggedAddresses())
	return tagged
}

// service returns the instances of a service. Without any, the index is that of the last removal.
func (c *catalog) service(name string) serviceNodes {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s, ok := c.services[strings.ToLower(name)]; ok {
		return s
	}
	return serviceNodes{index: c.removalIndex}
}

// node returns a node, or nil, and the index of its last change.
func (c *catalog) node(name string) (*node, uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[name]
	if n == nil {
		// Without an exact match, ignore case. Of several matches, take the first in sorted order.
		for other, candidate := range c.nodes {
			if strings.EqualFold(other, name) && (n == nil || other < n.shape.Node) {
				n = candidate
			}
		}
	}
	if n == nil {
		return nil, c.removalIndex
	}
	return n, n.index
}

// nodeOrID is node for a name or an ID.
func (c *catalog) nodeOrID(name string) (*node, uint64) {
	n, index := c.node(name)
	if n != nil || len(name) != len(nodeID("")) {
		return n, index
	}
	if nodes := c.nodesWhere(func(n *node) bool { return strings.EqualFold(n.shape.ID, name) }); len(nodes) > 0 {
		return nodes[0], max(nodes[0].index, c.lastHost())
	}
	return nil, max(index, c.lastHost()) // an external node can get another ID
}

// all returns the nodes, sorted by name.
func (c *catalog) all() []*node { return c.nodesWhere(func(*node) bool { return true }) }

// nodesWhere returns the nodes that keep accepts, sorted by name.
func (c *catalog) nodesWhere(keep func(*node) bool) (nodes []*node) {
	c.mu.Lock()
	for _, n := range c.nodes {
		if keep(n) {
			nodes = append(nodes, n)
		}
	}
	c.mu.Unlock()

	slices.SortFunc(nodes, func(a, b *node) int { return strings.Compare(a.shape.Node, b.shape.Node) })
	return nodes
}

// lastState returns the index at which another site has become up, stale or down; 0 for this site.
func (c *catalog) lastState() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.siteStateIndex
}

// lastHost returns the index of the last change of a node, apart from its health.
func (c *catalog) lastHost() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.hostIndex
}

// lastDefinition returns the index of the last change of a node or service, apart from their health.
func (c *catalog) lastDefinition() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.definitionIndex
}

// ip returns the address of the instance, or the zero address if it has a host name.
// Consul derives no tagged addresses from that of an external service.
func (i *instance) ip() netip.Addr {
	if i.node.external != nil {
		return netip.Addr{}
	}
	if i.Address == "" {
		return i.node.addr
	}
	ip, _ := netip.ParseAddr(i.Address) // a host name is no address
	return ip
}

// shape returns the instance as Consul's service object.
func (i *instance) shape() serviceShape {
	var d service.Detail
	if i.Detail != nil {
		d = *i.Detail
	}
	return serviceShape{
		ID:                i.ID,
		Service:           i.Name,
		Tags:              notNil(i.Tags),
		Address:           i.Address,
		TaggedAddresses:   taggedAddresses(i.ip(), i.Port, d.TaggedAddresses),
		Meta:              notNilMap(i.Meta),
		Port:              int(i.Port),
		Weights:           i.weights(),
		CreateIndex:       i.createIndex,
		ModifyIndex:       i.modifyIndex,
		SocketPath:        d.SocketPath,
		EnableTagOverride: d.EnableTagOverride,
	}
}

// catalogShape returns the instance with its node, as an item of /v1/catalog/service/NAME.
func (i *instance) catalogShape() catalogShape {
	n := i.node.shape
	s := i.shape()
	return catalogShape{
		ID:                       n.ID,
		Node:                     n.Node,
		Address:                  n.Address,
		Datacenter:               n.Datacenter,
		TaggedAddresses:          n.TaggedAddresses,
		NodeMeta:                 n.Meta,
		ServiceID:                s.ID,
		ServiceName:              s.Service,
		ServiceTags:              s.Tags,
		ServiceAddress:           s.Address,
		ServiceTaggedAddresses:   s.TaggedAddresses,
		ServiceWeights:           s.Weights,
		ServiceMeta:              s.Meta,
		ServicePort:              s.Port,
		CreateIndex:              s.CreateIndex,
		ModifyIndex:              s.ModifyIndex,
		ServiceSocketPath:        s.SocketPath,
		ServiceEnableTagOverride: s.EnableTagOverride,
	}
}
