package view

import (
	"maps"
	"net/netip"
	"slices"
)

// External describes a node that runs no agent. Readers of services treat it as a member that is alive
// until it is deregistered, and has left then.
type External struct {
	ID, Address     string // Address may be a host name
	TaggedAddresses map[string]string
	Meta            map[string]string
	Definitions     map[string]string // of checks by ID, as JSON for Consul's API
}

// Equal reports whether all fields are equal. Both may be nil.
func (x *External) Equal(o *External) bool {
	if x == o {
		return true
	}
	if x == nil || o == nil {
		return false
	}

	sameHost := x.ID == o.ID && x.Address == o.Address
	return sameHost &&
		maps.Equal(x.TaggedAddresses, o.TaggedAddresses) &&
		maps.Equal(x.Meta, o.Meta) &&
		maps.Equal(x.Definitions, o.Definitions)
}

// HostName returns the address of an external node if that is a host name, and otherwise "".
func (m *Member) HostName() string {
	if m.External == nil || m.Addr.IsValid() {
		return ""
	}
	if _, err := netip.ParseAddr(m.External.Address); err == nil { // of an instance, in the copy of a site
		return ""
	}
	return m.External.Address
}

// Deregistered returns an external node that has left.
func Deregistered(name string) *Member {
	return &Member{Name: name, Status: StatusLeft, Tags: map[string]string{}, External: &External{}}
}

// Nodes returns the members and the external nodes, sorted by name. A member hides an external node
// of the same name.
func (s *Snapshot) Nodes() []*Member {
	if s.nodes == nil {
		return s.Members
	}
	return s.nodes
}

// Node returns one of Nodes by its exact name.
func (s *Snapshot) Node(name string) (*Member, bool) {
	nodes := s.Nodes()
	i, ok := search(nodes, name)
	if !ok {
		return nil, false
	}
	return nodes[i], true
}

// SetExternal adds or replaces external nodes by name. nil removes one. It publishes a new revision
// if a node has changed, but not before the view has members.
func (st *Store) SetExternal(nodes map[string]*Member) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if len(nodes) == 0 {
		return
	}

	changed := false
	st.external = slices.Clone(st.external)
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		node := nodes[name]
		i, known := search(st.external, name)
		switch {
		case node == nil && known:
			st.external = slices.Delete(st.external, i, i+1)
		case node == nil:
			continue // already removed
		case known && st.external[i].Equal(node) && st.external[i].SameChecks(node):
			continue // unchanged
		case known:
			st.external[i] = node
		default:
			st.external = slices.Insert(st.external, i, node)
		}
		changed = true
	}

	if snap := st.Load(); changed && len(snap.Members) > 0 {
		st.publish(snap.Members, Assessment{snap.Confidence, snap.Marks})
	}
}

// PublishNodes is Publish for the Nodes of another view, which have their services already. The list must
// not be modified later.
func (st *Store) PublishNodes(nodes []*Member) *Snapshot {
	st.mu.Lock()
	defer st.mu.Unlock()
	old := st.Load()
	members := membersOf(nodes, old)
	v := st.assess(members)
	snap := &Snapshot{Rev: old.Rev + 1, Local: old.Local, Members: members, Confidence: v.Confidence, Marks: v.Marks}
	if len(members) < len(nodes) {
		snap.nodes = nodes
	}
	st.install(snap)
	return snap
}

// membersOf returns the nodes that are not external. Where it can, it derives them from the previous
// snapshot old, and inspects only the nodes that have changed. Inspecting all nodes, or copying a
// list without need, would be most of the cost of a change in a large site.
func membersOf(nodes []*Member, old *Snapshot) []*Member {
	isMember := func(m *Member) bool { return m != nil && m.External == nil }
	isExternal := func(m *Member) bool { return m != nil && m.External != nil }
	var membersChanged, externalChanged bool
	for was, is := range Changes(old.Nodes(), nodes) {
		membersChanged = membersChanged || isMember(was) || isMember(is)
		externalChanged = externalChanged || isExternal(was) || isExternal(is)
	}

	switch {
	case !membersChanged:
		return old.Members
	case externalChanged:
		return slices.DeleteFunc(slices.Clone(nodes), isExternal)
	case old.nodes == nil: // there were no external nodes, and none was added
		return nodes
	}

	// The external nodes are the same as before, so they can be removed by comparing pointers.
	oldExternal := without(old.nodes, old.Members)
	return without(nodes, oldExternal)
}

// without returns a list without some of its nodes, which are in the same order.
func without(nodes, some []*Member) []*Member {
	rest := make([]*Member, 0, len(nodes)-len(some))
	for _, m := range nodes {
		if len(some) > 0 && m == some[0] {
			some = some[1:]
		} else {
			rest = append(rest, m)
		}
	}
	return rest
}

// merge combines two sorted lists for Snapshot.nodes, or returns nil if there are no external nodes. A
// member hides an external node of the same name.
func merge(members, external []*Member) []*Member {
	if len(external) == 0 {
		return nil
	}
	if len(members) == 0 {
		return external
	}

	nodes := make([]*Member, 0, len(members)+len(external))
	for _, x := range external {
		i, hidden := search(members, x.Name)
		nodes = append(nodes, members[:i]...)
		members = members[i:]
		if !hidden {
			nodes = append(nodes, x)
		}
	}
	return append(nodes, members...)
}
