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

// link is the entry of a gateway.
type link struct {
	record.Link
	gateway   string
	version   kv.Version
	seen      time.Time // when this agent got this version
	confirmed time.Time // Link.Confirmed by the monotonic clock
	arrived   bool      // this agent has the writes of Link.CatchUp
}

// load reads changed entries. With all, other entries do not exist.
func (d *Directory) load(changes []*kv.Entry, all bool) {
	touched := map[string]map[string]bool{} // nodes by site
	if all {
		for name := range d.loaded {
			touched[name] = map[string]bool{}
		}
	}
	for _, e := range changes {
		k, ok := record.ParseKey(e.Key)
		if ok && touched[k.Site] == nil {
			touched[k.Site] = map[string]bool{}
		}
		if ok && k.Node != "" {
			touched[k.Site][k.Node] = true
		}
	}
	for name, nodes := range touched {
		old := cmp.Or(d.loaded[name], &content{})
		links, caughtUp := d.loadLinks(name, old.links)
		if caughtUp { // the writes that were counted may be newer than changes
			for _, e := range record.Live(d.cfg.Store, record.CopyPrefix(name)) {
				if k, ok := record.ParseKey(e.Key); ok {
					nodes[k.Node] = true
				}
			}
		}
		if all || caughtUp {
			for _, m := range old.nodes {
				nodes[m.Name] = true
			}
		}
		next := d.loadNodes(name, old, slices.Sorted(maps.Keys(nodes)))
		next.links = links
		d.loaded[name] = next
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for name := range touched {
		if d.sites[name] == nil {
			d.sites[name] = newTracked(name, d.cfg.Zones, d.cfg.Log)
		}
		d.sites[name].content = d.loaded[name]
	}
	d.refresh(d.cfg.View.Load(), false)
}

// loadLinks reads the links of a site. It reports whether the writes of one have just arrived.
func (d *Directory) loadLinks(site string, old []link) (links []link, caughtUp bool) {
	for _, e := range record.Live(d.cfg.Store, record.LinksPrefix(site)) {
		k, ok := record.ParseKey(e.Key)
		at := slices.IndexFunc(old, func(l link) bool { return l.gateway == k.Gateway && l.version == e.Version })
		var l link
		switch {
		case !ok:
			continue
		case at >= 0:
			l = old[at]
		default:
			l = d.parseLink(k.Gateway, e)
		}
		if want := l.CatchUp; !l.arrived && record.CountWrites(d.cfg.Store, site, want.After).Count >= want.Count {
			l.arrived = true
			caughtUp = true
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
		l.confirmed = l.seen.Add(-max(0, d.cfg.Now().Sub(time.UnixMilli(l.Confirmed))))
	}
	return l
}

// loadNodes returns old with some nodes read again. Their names are sorted. A node that has not changed
// keeps its pointer, and so does the list.
func (d *Directory) loadNodes(site string, old *content, names []string) *content {
	if len(names) == 0 {
		return &content{nodes: old.nodes, marks: old.marks}
	}
	nodes := make([]*view.Member, 0, len(old.nodes)+len(names))
	rest := old.nodes
	changed := false
	marks := map[string]view.Mark{}
	for _, name := range names {
		at, known := slices.BinarySearchFunc(rest, name, func(m *view.Member, name string) int {
			return strings.Compare(m.Name, name)
		})
		m, mark := d.loadNode(site, name)
		if mark != old.marks.Of(name) {
			marks[name] = mark
		}
		if known && m != nil && m.Equal(rest[at]) && m.SameChecks(rest[at]) {
			m = rest[at]
		} else {
			changed = changed || known || m != nil
		}
		nodes = append(nodes, rest[:at]...)
		rest = rest[at:]
		if known {
			rest = rest[1:]
		}
		if m != nil {
			nodes = append(nodes, m)
		}
	}
	next := &content{nodes: old.nodes, marks: old.marks}
	if changed {
		next.nodes = append(nodes, rest...)
	}
	if len(marks) > 0 {
		next.marks = old.marks.With(marks)
	}
	return next
}

// loadNode returns a node with its instances, or nil. The entries come from another member, so they are
// validated again.
func (d *Directory) loadNode(site, name string) (*view.Member, view.Mark) {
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
		i, err := d.parser.Parse(e.Key[len(key):], e.Value)
		if err != nil {
			d.cfg.Log.Warn("ignoring an instance of a site", "key", e.Key, "err", err)
			continue
		}
		i.Address = qualify(i.Address, site, d.cfg.Zones)
		m.Registered = append(m.Registered, i)
	}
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
