package sites

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// content is what the store has of a site. It is immutable.
type content struct {
	nodes []*view.Member // sorted by name
	marks view.Marks
	links []link // sorted by gateway
}

// link is the entry in which a gateway reports on its connection to a site.
type link struct {
	record.Link
	gateway   string
	version   kv.Version
	seen      time.Time // when this agent got this version
	confirmed time.Time // Link.Confirmed by the monotonic clock
	// arrived means that this agent has the writes with which the gateway has completed the copy.
	// Link.CatchUp has their number. They can arrive later than the link itself.
	arrived bool
}

// load applies changed entries of the store to the sites, and publishes a new State. With all,
// changes is the complete list of entries, so everything else is gone.
func (d *Directory) load(changes []*kv.Entry, all bool) {
	// Find the sites and the nodes that must be read again.
	touched := map[string]map[string]bool{} // nodes by site
	if all {
		for name := range d.loaded {
			touched[name] = map[string]bool{}
		}
	}
	for _, e := range changes {
		k, ok := record.ParseKey(e.Key)
		if !ok {
			continue
		}
		if touched[k.Site] == nil {
			touched[k.Site] = map[string]bool{}
		}
		if k.Node != "" {
			touched[k.Site][k.Node] = true
		}
	}

	for name, nodes := range touched {
		d.loaded[name] = d.loadSite(name, nodes, all)
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range touched {
		if d.sites[name] == nil {
			d.sites[name] = newTracked(name, d.cfg.Zones, d.cfg.Log)
		}
		d.sites[name].content = d.loaded[name]
	}
	d.refresh(d.cfg.View.Load(), sameRules)
}

// loadSite returns the new content of a site. It reads the links and the given nodes from the store
// again, and may add further names to nodes. With all, it also reads each node that it knew before.
func (d *Directory) loadSite(site string, nodes map[string]bool, all bool) *content {
	old := cmp.Or(d.loaded[site], &content{})
	links, caughtUp := d.loadLinks(site, old.links)

	// The last writes of a gateway's copy of the site have just reached the store. The caller may not
	// know of them yet, so read all nodes that the store has.
	if caughtUp {
		for _, e := range record.Live(d.cfg.Store, record.CopyPrefix(site)) {
			if k, ok := record.ParseKey(e.Key); ok {
				nodes[k.Node] = true
			}
		}
	}
	if all || caughtUp { // any known node may have been deleted
		for _, m := range old.nodes {
			nodes[m.Name] = true
		}
	}

	next := d.loadNodes(site, old, slices.Sorted(maps.Keys(nodes)))
	next.links = links
	return next
}

// loadLinks reads the links of a site, sorted by gateway. A gateway announces in its link how many
// writes have completed its copy of the site, and the link can reach this agent before those writes.
// caughtUp means that, for some link, this call is the first to find all of them in the store.
func (d *Directory) loadLinks(site string, old []link) (links []link, caughtUp bool) {
	for _, e := range record.Live(d.cfg.Store, record.LinksPrefix(site)) {
		k, ok := record.ParseKey(e.Key)
		if !ok {
			continue
		}

		// A link that has not changed keeps its times.
		var l link
		at := slices.IndexFunc(old, func(l link) bool { return l.gateway == k.Gateway && l.version == e.Version })
		if at >= 0 {
			l = old[at]
		} else {
			l = d.parseLink(k.Gateway, e)
		}

		if !l.arrived {
			stored := record.CountWrites(d.cfg.Store, site, l.CatchUp.After)
			if stored.Count >= l.CatchUp.Count {
				l.arrived = true
				caughtUp = true
			}
		}
		links = append(links, l)
	}

	slices.SortFunc(links, func(a, b link) int { return strings.Compare(a.gateway, b.gateway) })
	return links, caughtUp
}

func (d *Directory) parseLink(gateway string, e *kv.Entry) link {
	parsed, err := record.ParseLink(e.Value)
	if err != nil {
		parsed = record.Link{Problems: []string{"its entry cannot be read: " + err.Error()}}
	}

	l := link{Link: parsed, gateway: gateway, version: e.Version, seen: time.Now(), arrived: parsed.CatchUp.Count == 0}
	if l.Confirmed != 0 {
		age := d.cfg.Now().Sub(time.UnixMilli(l.Confirmed))
		l.confirmed = l.seen.Add(-max(0, age))
	}
	return l
}

// loadNodes returns a copy of old in which the nodes with some names are read from the store again.
// names must be sorted. Readers find changes by comparing pointers, so a node that has not changed
// keeps its pointer, and so does the list if no node has.
func (d *Directory) loadNodes(site string, old *content, names []string) *content {
	if len(names) == 0 {
		return &content{nodes: old.nodes, marks: old.marks}
	}

	// Merge the two sorted lists.
	nodes := make([]*view.Member, 0, len(old.nodes)+len(names))
	remaining := old.nodes
	changed := false
	changedMarks := map[string]view.Mark{}
	for _, name := range names {
		// Keep the old nodes before this name, and take out the one with this name.
		at, known := slices.BinarySearchFunc(remaining, name, func(m *view.Member, name string) int {
			return strings.Compare(m.Name, name)
		})
		nodes = append(nodes, remaining[:at]...)
		remaining = remaining[at:]
		var previous *view.Member
		if known {
			previous = remaining[0]
			remaining = remaining[1:]
		}

		m, mark := d.loadNode(site, name)
		if mark != old.marks.Of(name) {
			changedMarks[name] = mark
		}
		switch {
		case m == nil: // deleted or invalid
			changed = changed || known
		case known && m.Equal(previous) && m.SameChecks(previous):
			nodes = append(nodes, previous)
		default:
			nodes = append(nodes, m)
			changed = true
		}
	}

	next := &content{nodes: old.nodes, marks: old.marks}
	if changed {
		next.nodes = append(nodes, remaining...)
	}
	if len(changedMarks) > 0 {
		next.marks = old.marks.With(changedMarks)
	}
	return next
}

// loadNode reads a node with its instances from the store. It returns nil if the node is missing or
// invalid. The entries come from another member, so they are validated again.
func (d *Directory) loadNode(site, name string) (*view.Member, view.Mark) {
	// The first entry is that of the node. Those of its instances have their ID appended to its
	// key.
	key := record.NodeKey(site, name)
	entries := record.Live(d.cfg.Store, key)
	if len(entries) == 0 || entries[0].Key != key {
		return nil, view.Mark{}
	}
	node, err := record.ParseNode(name, entries[0].Value)
	if err != nil {
		d.cfg.Log.Warn("ignoring a node of a site", "key", key, "err", err)
		return nil, view.Mark{}
	}

	m, mark := node.Member(name)
	if len(node.Checks) > 0 {
		if own, err := d.parser.Parse("", node.Checks); err == nil {
			m.Own = &own
		} else {
			d.cfg.Log.Warn("ignoring the checks of a node of a site", "key", key, "err", err)
		}
	}

	m.Registered = make([]service.Instance, 0, len(entries)-1)
	for _, e := range entries[1:] {
		id := e.Key[len(key):]
		i, err := d.parser.Parse(id, e.Value)
		if err != nil {
			d.cfg.Log.Warn("ignoring an instance of a site", "key", e.Key, "err", err)
			continue
		}
		i.Address = qualify(i.Address, site, d.cfg.Zones)
		m.Registered = append(m.Registered, i)
	}

	// The entry of a node has no field for a host name, so an external node without an IP address
	// gets the address of its first instance.
	if x := m.External; x != nil {
		x.Meta = m.Tags
		if m.Addr.IsValid() {
			x.Address = m.Addr.String()
		} else if len(m.Registered) > 0 {
			x.Address = m.Registered[0].Address
		}
	}
	return m, mark
}

// qualify adds the site to a host name such as db.service.gossip, which here would mean local instances.
func qualify(host, site string, zones []string) string {
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	for _, zone := range zones {
		zone = strings.ToLower(strings.TrimSuffix(zone, "."))
		relative, inside := strings.CutSuffix(name, "."+zone)
		kind := relative[strings.LastIndexByte(relative, '.')+1:]
		if inside && slices.Contains([]string{"service", "node", "tag", "query"}, kind) {
			return relative + "." + site + "." + zone
		}
	}
	return host
}
