package sites

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// What a Merged view adds to the priorities of backups.
const (
	localBackup  = 1 << 14
	remoteBackup = 2 << 14
	// The sites after the next one share the last quarter of the priorities.
	laterBackup = 3 << 14
	laterStep   = 1 << 8
)

// leftTime is how long a node of another site is listed as left after its last instance. Load balancers
// remove it for that reason; they hold a node that just vanishes.
const leftTime = time.Hour

// Merged is the view of one client that follows failover rules; see api.WatchRequest.Failover. It has no
// goroutine, and is not safe for concurrent use.
type Merged struct {
	// View has the result of the last Refresh.
	View *view.Store

	directory  *Directory
	services   []string // in lower case
	allSites   bool
	state      *State
	assessment view.Assessment
	plan       plan
	derived    map[*view.Member]*view.Member // from the nodes of the state; nil leaves one out
	remote     map[string]remoteNode         // by the name in View
}

// plan has what is added to the priorities of a service in a site, where "" is this one. Other instances
// of this site stay as they are, and those of other sites are left out.
type plan map[string]map[string]uint16

type remoteNode struct {
	member *view.Member
	left   time.Time    // zero while the plan needs it
	source *view.Member // of member in its site, once it has left
}

// Merge returns a view for some services. Call Refresh before the first use.
func (d *Directory) Merge(services []string, allSites bool) *Merged {
	m := &Merged{
		View:      view.NewStore(d.cfg.View.Load().Local),
		directory: d,
		allSites:  allSites,
		remote:    map[string]remoteNode{},
	}
	for _, name := range services {
		m.services = append(m.services, strings.ToLower(name))
	}
	m.View.SetAssessor(m)
	return m
}

// Assess implements view.Assessor.
func (m *Merged) Assess([]*view.Member) view.Assessment { return m.assessment }

// Refresh publishes the newest State in View.
func (m *Merged) Refresh() Changes {
	state, changes := m.directory.Watch()
	if state == m.state {
		return changes
	}
	known, next := m.derived, state.plan(m.services, m.allSites)
	if !maps.EqualFunc(next, m.plan, maps.Equal) {
		known = nil
	}
	m.state = state
	m.plan = next
	m.derived = make(map[*view.Member]*view.Member, len(known))
	derive := func(site string, node *view.Member) *view.Member {
		out, ok := known[node]
		if !ok {
			out = m.plan.apply(site, node)
		}
		m.derived[node] = out
		return out
	}
	nodes := slices.Clone(state.Local.Nodes())
	for i := 0; len(m.plan[""]) > 0 && i < len(nodes); i++ {
		nodes[i] = derive("", nodes[i])
	}
	marks := m.updateRemote(derive)
	for name, r := range m.remote {
		if _, hidden := state.Local.Node(name); hidden {
			delete(marks, name)
		} else {
			nodes = append(nodes, r.member)
		}
	}
	slices.SortFunc(nodes, func(a, b *view.Member) int { return strings.Compare(a.Name, b.Name) })
	m.assessment = view.Assessment{Confidence: state.Local.Confidence, Marks: state.Local.Marks.With(marks)}
	m.View.PublishNodes(nodes)
	return changes
}

// updateRemote updates the nodes of other sites, and returns their marks.
func (m *Merged) updateRemote(derive func(site string, node *view.Member) *view.Member) map[string]view.Mark {
	marks := map[string]view.Mark{}
	present := map[string]bool{}
	for _, site := range m.state.Sites {
		if len(m.plan[site.Name]) == 0 {
			continue
		}
		for _, node := range site.Snapshot.Nodes() {
			if out := derive(site.Name, node); out != nil {
				m.remote[out.Name] = remoteNode{member: out}
				present[out.Name] = true
				marks[out.Name] = site.Snapshot.Marks.Of(node.Name)
			}
		}
	}
	now := time.Now()
	for name, r := range m.remote {
		switch {
		case present[name]:
		case !r.left.IsZero() && now.Sub(r.left) > leftTime:
			delete(m.remote, name)
		default:
			m.remote[name] = m.drop(r, now)
		}
	}
	return marks
}

// drop returns a node as left, with its present instances. A site is also dropped when all its instances
// are critical, and load balancers must not hold those.
func (m *Merged) drop(r remoteNode, now time.Time) remoteNode {
	var source *view.Member
	if site := m.state.Site(r.member.Site); site != nil {
		source, _ = site.Snapshot.Node(strings.TrimSuffix(r.member.Name, "@"+site.Name))
	}
	if r.left.IsZero() {
		r.left = now
	} else if source == r.source {
		return r
	}
	left := view.Deregistered(r.member.Name)
	left.Site = r.member.Site
	if source != nil {
		left.Registered = source.Only(func(name string) bool {
			return slices.Contains(m.services, strings.ToLower(name))
		}).Registered
	}
	return remoteNode{member: left, left: r.left, source: source}
}

func (s *State) plan(services []string, allSites bool) plan {
	p := plan{}
	add := func(site, name string, offset uint16) {
		if p[site] == nil {
			p[site] = map[string]uint16{}
		}
		p[site][name] = offset
	}
	for _, name := range services {
		rule, ruled := s.Rules.For(name)
		if !ruled {
			continue
		}
		chosen := s.Routes[name].Site
		if chosen != "" {
			add(chosen, name, 0)
			add("", name, localBackup)
		}
		sites := s.candidates(name)
		before := []string{chosen}
		for _, offset := range backupOffsets(allSites) {
			backup := failover.Backup(rule, sites, before...)
			if backup == "" {
				break
			}
			add(backup, name, offset)
			before = append(before, backup)
		}
	}
	return p
}

// backupOffsets returns what is added to the priorities in the next site, and in those after it.
func backupOffsets(allSites bool) []uint16 {
	offsets := []uint16{remoteBackup}
	for offset := uint16(laterBackup); allSites && offset >= laterBackup; offset += laterStep { // until it overflows
		offsets = append(offsets, offset)
	}
	return offsets
}

// apply returns a node with the priorities of the plan. Services of tags become registered ones, which win.
func (p plan) apply(site string, node *view.Member) *view.Member {
	offsets := p[site]
	planned := func(name string) bool {
		_, ok := offsets[strings.ToLower(name)]
		return ok
	}
	instances, _ := node.Instances() // the DNS server logs tags that cannot be read
	instances = slices.DeleteFunc(instances, func(i service.Instance) bool { return !planned(i.Name) })
	if len(instances) == 0 && site == "" {
		return node
	} else if len(instances) == 0 {
		return nil
	}
	out := *node
	if site == "" {
		out.Registered = slices.DeleteFunc(slices.Clone(node.Registered), func(i service.Instance) bool {
			return planned(i.Name)
		})
	} else {
		out.Name = node.Name + "@" + site
		out.Site = site
		out.External = &view.External{}
		out.Tags = view.OnlyTags(node.Tags, planned)
		out.Registered = nil
	}
	for _, i := range instances {
		offset := offsets[strings.ToLower(i.Name)]
		room := uint16(localBackup)
		if offset >= laterBackup {
			room = laterStep
		}
		i.Priority = min(i.Priority, room-1) + offset
		for slices.ContainsFunc(out.Registered, func(other service.Instance) bool { return other.ID == i.ID }) {
			i.ID = service.TagPrefix + i.ID
		}
		out.Registered = append(out.Registered, i)
	}
	slices.SortFunc(out.Registered, func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })
	return &out
}
