package webapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// traffic has the nodes of a snapshot with the traffic decision for each instance. It follows later
// snapshots, and reports what they change. The traffic of an instance depends only on the instances
// of its service, so only the services of changed instances are decided again. Not safe for
// concurrent use.
type traffic struct {
	snap     *view.Snapshot
	versions map[string]string // by member
	nodes    map[string]*node
	services map[string]map[*offer]bool // by offerID.service

	// What has happened since the last change was taken.
	changed                  map[string]*node
	removed, removedExternal []string
}

// node is a member or an external node.
type node struct {
	record *view.Member
	mark   view.Mark
	state  service.Node
	offers map[offerID]*offer

	// The next change has all instances if whole is set, and otherwise at least those in changed.
	whole   bool
	changed map[*offer]bool
}

// offerID has the name, because the instance of a tag can have the ID of a registered one.
type offerID struct{ name, id string }

// service returns the name in lower case, because all spellings share the traffic.
func (id offerID) service() string { return strings.ToLower(id.name) }

// offer is an instance on a node.
type offer struct {
	Instance
	node *node
}

func newTraffic(snap *view.Snapshot, versions map[string]string) *traffic {
	t := &traffic{
		snap:     &view.Snapshot{},
		versions: versions,
		nodes:    map[string]*node{},
		services: map[string]map[*offer]bool{},
		changed:  map[string]*node{},
	}
	t.advance(snap)
	t.forgetChanges()
	return t
}

// advance moves to a later snapshot. Call takeChange before the next one.
func (t *traffic) advance(snap *view.Snapshot) {
	undecided := map[string]bool{} // names of services
	for was, m := range view.NodeChanges(t.snap, snap) {
		name := cmp.Or(was, m).Name
		// An external node that has left is deregistered, or hidden from the caller.
		gone := m == nil || (m.External != nil && m.Status == view.StatusLeft)

		// Members and external nodes are separate lists for the client, so a node that changes its
		// kind is removed from its old list.
		if n := t.nodes[name]; n != nil && (gone || n.state.External != (m.External != nil)) {
			t.remove(n, undecided)
		}
		if !gone {
			t.update(m, snap.Marks.Of(name), undecided)
		}
	}

	t.snap = snap
	for name := range undecided {
		t.decide(name)
	}
}

func (t *traffic) remove(n *node, undecided map[string]bool) {
	for id := range n.offers {
		t.withdraw(n, id, undecided)
	}

	name := n.record.Name
	delete(t.nodes, name)
	delete(t.changed, name)
	if n.state.External {
		t.removedExternal = append(t.removedExternal, name)
	} else {
		t.removed = append(t.removed, name)
	}
}

func (t *traffic) withdraw(n *node, id offerID, undecided map[string]bool) {
	delete(t.services[id.service()], n.offers[id])
	delete(n.offers, id)
	undecided[id.service()] = true
	n.whole = true
}

// update adds or replaces a node. It adds the services that this affects to undecided.
func (t *traffic) update(m *view.Member, mark view.Mark, undecided map[string]bool) {
	n := t.nodes[m.Name]
	if n == nil {
		n = &node{offers: map[offerID]*offer{}}
		t.nodes[m.Name] = n
	}
	affectsAll := n.record == nil || n.record.Status != m.Status || n.mark != mark
	n.whole = n.whole || affectsAll
	n.record = m
	n.mark = mark
	n.state = m.Node(mark)
	t.changed[m.Name] = n

	instances := unsortedInstances(m)
	for _, i := range instances {
		id := offerID{i.Name, i.ID}
		o := n.offers[id]
		if o != nil && !affectsAll && o.Equal(i) {
			continue
		}
		if o == nil {
			o = t.addOffer(n, id)
		}
		o.Instance.Instance = i
		t.noteChange(o)
		undecided[id.service()] = true
	}

	if len(n.offers) > len(instances) {
		gone := maps.Clone(n.offers)
		for _, i := range instances {
			delete(gone, offerID{i.Name, i.ID})
		}
		for id := range gone {
			t.withdraw(n, id, undecided)
		}
	}
}

// unsortedInstances is Member.Instances in any order. Copying and sorting would be most of the cost
// of a change on a member with many instances. Do not modify the result.
func unsortedInstances(m *view.Member) []service.Instance {
	if fromTags, _ := service.FromTags(m.Tags); len(fromTags) == 0 {
		return m.Registered
	}
	all, _ := m.Instances() // the DNS server logs tags that cannot be read
	return all
}

func (t *traffic) addOffer(n *node, id offerID) *offer {
	o := &offer{node: n}
	n.offers[id] = o
	n.whole = true
	if t.services[id.service()] == nil {
		t.services[id.service()] = map[*offer]bool{}
	}
	t.services[id.service()][o] = true
	return o
}

func (t *traffic) noteChange(o *offer) {
	n := o.node
	t.changed[n.record.Name] = n
	if n.whole {
		return
	}
	if n.changed == nil {
		n.changed = map[*offer]bool{}
	}
	n.changed[o] = true
}

// decide sets the traffic of the instances of a service. That can change nodes whose records are the
// same, such as that of a backup.
func (t *traffic) decide(name string) {
	offers := slices.Collect(maps.Keys(t.services[name]))
	if len(offers) == 0 {
		delete(t.services, name)
		return
	}

	candidates := make([]service.Candidate, len(offers))
	for n, o := range offers {
		candidates[n] = service.Candidate{Node: o.node.state, Instance: o.Instance.Instance}
	}
	for n, d := range service.Select(candidates) {
		if d.State == service.StateServing && d.Traffic == service.TrafficActive {
			d.Reason = ""
		}
		o := offers[n]
		if o.State != d.State || o.Traffic != d.Traffic || o.Reason != d.Reason {
			t.noteChange(o)
		}
		o.Instance = Instance{d.Instance, d.State, d.Traffic, d.Reason, d.Instance.Share()}
	}
}

// setVersions replaces the versions of the members' agents.
func (t *traffic) setVersions(versions map[string]string) {
	for name, n := range t.nodes {
		if t.versions[name] != versions[name] {
			t.changed[name] = n
		}
	}
	t.versions = versions
}

// view returns all nodes.
func (t *traffic) view() View { return t.describe(t.nodes, allInstances) }

// takeChange returns what has changed since its last call.
func (t *traffic) takeChange(f form) View {
	v := t.describe(t.changed, f)
	v.Removed = t.removed
	v.RemovedExternal = t.removedExternal
	t.forgetChanges()
	return v
}

func (t *traffic) forgetChanges() {
	for _, n := range t.changed {
		n.whole = false
		n.changed = nil
	}
	t.changed = map[string]*node{} // clear takes as long as the map was large
	t.removed = nil
	t.removedExternal = nil
}

// combine returns one change with the effect of the latest ones.
func (t *traffic) combine(changes []View) View {
	nodes := map[string]*node{}
	var removed, removedExternal []string
	for _, c := range changes {
		for _, m := range slices.Concat(c.Members, c.External) {
			if n := t.nodes[m.Name]; n != nil {
				nodes[m.Name] = n
			}
		}
		removed = append(removed, c.Removed...)
		removedExternal = append(removedExternal, c.RemovedExternal...)
	}

	stillRemoved := func(names []string, external bool) []string {
		slices.Sort(names)
		return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
			return t.nodes[name] != nil && t.nodes[name].state.External == external
		})
	}
	v := t.describe(nodes, allInstances)
	v.Removed = stillRemoved(removed, false)
	v.RemovedExternal = stillRemoved(removedExternal, true)
	return v
}

// form is which instances of a changed node a client gets.
type form int

const (
	allInstances     form = iota
	changedInstances      // see Member.Partial
)

// describe returns a view with some nodes, sorted by name.
func (t *traffic) describe(nodes map[string]*node, f form) View {
	v := View{
		Node:     t.snap.Local,
		Revision: t.snap.Rev,
		Distrust: t.snap.Confidence.Distrust(),
		Waits:    t.snap.Confidence.Waits(),
		Members:  []Member{},
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if n := nodes[name]; n.state.External {
			v.External = append(v.External, t.member(n, f))
		} else {
			v.Members = append(v.Members, t.member(n, f))
		}
	}
	return v
}

// member converts a node for the API. Services is never nil, and only a live member has a version.
func (t *traffic) member(n *node, f form) Member {
	m := n.record
	out := Member{
		Name:    m.Name,
		Status:  m.Status.String(),
		Tags:    m.Tags,
		Partial: f == changedInstances && !n.whole,
	}

	offers := maps.Values(n.offers)
	if out.Partial {
		offers = maps.Keys(n.changed)
	}
	sorted := slices.SortedFunc(offers, func(a, b *offer) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	out.Services = make([]Instance, len(sorted))
	for i, o := range sorted {
		out.Services[i] = o.Instance
	}

	if m.External != nil {
		out.Addr = m.External.Address
		return out
	}
	out.Addr = m.AddrPort().String()
	out.Since = n.mark.Since
	out.Note = n.mark.Reason
	out.Flapping = n.mark.Suppressed
	out.Serf = !m.RunsGossip()
	out.Protocol = m.DelegateCur
	if m.Status == view.StatusAlive {
		out.Version = t.versions[m.Name]
	}
	return out
}
