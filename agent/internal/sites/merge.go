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

// Clients prefer the instances with the lowest priority. So a Merged view ranks sites by adding an
// offset to the priorities of their instances. The site that serves has the offset 0.
const (
	localBackup  = 1 << 14 // this site, while another one serves
	remoteBackup = 2 << 14 // the other site that would take over next
	// The sites after the next one share the last quarter of the priorities.
	laterBackup = 3 << 14
	laterStep   = 1 << 8
	laterSites  = (1 << 14) / laterStep
)

// leftTime is how long a node of another site is listed as left after its last instance. Load balancers
// remove it for that reason; they hold a node that just vanishes.
const leftTime = time.Hour

// Merged lets a load balancer follow failover rules without knowing them: it gets one view with the
// instances of several sites, in which priorities express the route. See api.WatchRequest.Failover.
// Each client has its own. It has no goroutine, and is not safe for concurrent use.
type Merged struct {
	// View has the result of the last Refresh.
	View *view.Store

	directory  *Directory
	services   []string // in lower case
	allSites   bool     // include all backup sites, not only the next one
	state      *State
	assessment view.Assessment
	plan       plan
	derived    map[*view.Member]*view.Member // caches plan.apply by the original node
	remote     map[string]remoteNode         // by the name in View
}

// plan has the offset of the priorities by site and service, where the site "" is this one. Without
// an offset, local instances stay as they are, and those of other sites are left out.
type plan map[string]map[string]uint16

// remoteNode is a node of another site that is in a Merged view.
type remoteNode struct {
	member *view.Member
	left   time.Time    // since when it is listed as left; zero while the plan needs it
	source *view.Member // once it is listed as left: the node in its own site, if that still has it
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

// Refresh builds View from the newest State. It returns how to wait for the next one.
func (m *Merged) Refresh() Changes {
	state, changes := m.directory.Watch()
	if state == m.state {
		return changes
	}

	// The plan says by how much the priorities of each site's instances are shifted. derive applies
	// it to a node, and reuses the result of the last Refresh while the plan is the same.
	cached := m.derived
	nextPlan := state.plan(m.services, m.allSites)
	if !maps.EqualFunc(nextPlan, m.plan, maps.Equal) {
		cached = nil
	}
	m.state = state
	m.plan = nextPlan
	m.derived = make(map[*view.Member]*view.Member, len(cached))
	derive := func(site string, node *view.Member) *view.Member {
		out, ok := cached[node]
		if !ok {
			out = m.plan.apply(site, node)
		}
		m.derived[node] = out
		return out
	}

	// The plan has this site, under the name "", only if a service has failed over.
	nodes := slices.Clone(state.Local.Nodes())
	if len(m.plan[""]) > 0 {
		for i, node := range nodes {
			nodes[i] = derive("", node)
		}
	}

	// Add the nodes of other sites, unless a local node has the same name.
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

// updateRemote updates m.remote to the nodes of other sites that the plan needs, and returns their
// marks. derive applies the plan to a node, and returns nil if the node is not needed.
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

	// The other nodes are listed as left for leftTime, and then removed.
	now := time.Now()
	for name, r := range m.remote {
		switch {
		case present[name]:
			// The loop above has updated it.
		case !r.left.IsZero() && now.Sub(r.left) > leftTime:
			delete(m.remote, name)
		default:
			m.remote[name] = m.markLeft(r, now)
		}
	}
	return marks
}

// markLeft returns a node that the plan does not need any more, with the status left. The node
// keeps the present state of its instances: a site also leaves the plan when all its instances are
// critical, and load balancers must see that, so that they do not hold them.
func (m *Merged) markLeft(r remoteNode, now time.Time) remoteNode {
	var source *view.Member
	if site := m.state.Site(r.member.Site); site != nil {
		source, _ = site.Snapshot.Node(strings.TrimSuffix(r.member.Name, "@"+site.Name))
	}

	if r.left.IsZero() {
		r.left = now
	} else if source == r.source { // already listed as left, and unchanged
		return r
	}

	left := view.Deregistered(r.member.Name)
	left.Site = r.member.Site
	if source != nil {
		watched := func(name string) bool { return slices.Contains(m.services, strings.ToLower(name)) }
		left.Registered = source.Only(watched).Registered
	}
	return remoteNode{member: left, left: r.left, source: source}
}

// plan ranks the sites for each service with a failover rule: first the site that serves it, then
// this site, then the backup site that would take over. With allSites, all further backups follow.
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
		if chosen != "" { // the service has failed over
			add(chosen, name, 0)
			add("", name, localBackup)
		}

		sites := s.candidates(name)
		ranked := []string{chosen}
		for _, offset := range backupOffsets(allSites) {
			backup := failover.Backup(rule, sites, ranked...)
			if backup == "" {
				break
			}
			add(backup, name, offset)
			ranked = append(ranked, backup)
		}
	}
	return p
}

// backupOffsets returns what is added to the priorities in the next site, and in those after it.
func backupOffsets(allSites bool) []uint16 {
	offsets := []uint16{remoteBackup}
	if !allSites {
		return offsets
	}
	for n := range uint16(laterSites) {
		offsets = append(offsets, laterBackup+n*laterStep)
	}
	return offsets
}

// apply returns a copy of a node whose instances have the priorities of the plan. If the node has
// no instance in the plan, it returns a local node unchanged, and nil for a node of another site.
func (p plan) apply(site string, node *view.Member) *view.Member {
	offsets := p[site]
	planned := func(name string) bool {
		_, ok := offsets[strings.ToLower(name)]
		return ok
	}
	all, _ := node.Instances() // the DNS server logs tags that cannot be read
	instances := all[:0]
	for _, i := range all {
		if planned(i.Name) {
			instances = append(instances, i)
		}
	}

	isLocal := site == ""
	if len(instances) == 0 {
		if isLocal {
			return node
		}
		return nil
	}

	// A local node keeps its other services. A remote one becomes an external node NAME@SITE.
	out := *node
	if isLocal {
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

	// Add the planned instances. Those from tags become registered ones, which override the tags.
	for _, i := range instances {
		i.Priority = shiftPriority(i.Priority, offsets[strings.ToLower(i.Name)])

		// An instance from a tag can have the ID of a registered one. Prefix it until it is unique.
		for slices.ContainsFunc(out.Registered, func(other service.Instance) bool { return other.ID == i.ID }) {
			i.ID = service.TagPrefix + i.ID
		}
		out.Registered = append(out.Registered, i)
	}
	slices.SortFunc(out.Registered, func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })
	return &out
}

// shiftPriority moves a priority into the range of a site, which begins at offset. A large priority
// is capped, so that it does not reach into the range of the next site.
func shiftPriority(priority, offset uint16) uint16 {
	rangeSize := uint16(localBackup)
	if offset >= laterBackup {
		rangeSize = laterStep
	}
	return offset + min(priority, rangeSize-1)
}
