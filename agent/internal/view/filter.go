package view

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/service"
)

// Only returns a store for readers that has the snapshots of st with some services only. It has no
// goroutine: the first reader of a revision filters the members that have changed.
func (st *Store) Only(keep func(service string) bool) *Store {
	return &Store{filter: &filter{source: st, keep: keep, from: &Snapshot{}, last: publishedAs(&Snapshot{})}}
}

// filter derives the snapshots of a store from those of another, for readers that may see only some services.
type filter struct {
	source *Store
	keep   func(service string) bool

	mu   sync.Mutex
	from *Snapshot // the snapshot of the source from which last was made
	last *published
}

// load returns the newest revision of the source, filtered. Each revision is filtered only once. The
// result shares the source's channel, so its readers wake at each change of the source.
func (f *filter) load() *published {
	f.mu.Lock()
	defer f.mu.Unlock()

	p := f.source.load()
	source := p.snapshot()
	last := f.last.snapshot()
	if source == f.from {
		return f.last
	}

	members := f.apply(source.Members, f.from.Members, last.Members)
	// Fields are named one by one, so that a new one stays hidden until it is filtered here.
	snap := &Snapshot{
		Rev:        source.Rev,
		Local:      source.Local,
		Members:    members,
		Confidence: source.Confidence,
		Marks:      source.Marks,
	}
	if source.nodes != nil {
		snap.nodes = f.apply(source.nodes, f.from.Nodes(), last.Nodes())
	}

	f.from = source
	f.last = &published{superseded: p.superseded}
	f.last.built.Store(snap)
	return f.last
}

// apply filters a list. oldList is the previous list, and oldFiltered its filtered form, from which
// unchanged members are taken.
func (f *filter) apply(list, oldList, oldFiltered []*Member) []*Member {
	filtered := make([]*Member, len(list))
	old := 0
	for i, m := range list {
		for old < len(oldList) && oldList[old].Name < m.Name {
			old++
		}
		if old < len(oldList) && oldList[old] == m {
			filtered[i] = oldFiltered[old] // readers compare pointers
			continue
		}

		// If all services of an external node are hidden, the node would still reveal their address.
		// So it appears as deregistered, except to a reader that may see all services: keep("").
		filtered[i] = m.Only(f.keep)
		if m.External != nil && len(filtered[i].Registered) == 0 && !f.keep("") {
			filtered[i] = Deregistered(m.Name)
		}
	}
	return filtered
}

// Only returns a copy of the member without other services, and without the tags that publish them.
func (m *Member) Only(keep func(service string) bool) *Member {
	only := *m
	only.Tags = OnlyTags(m.Tags, keep)
	only.Registered = nil
	if slices.ContainsFunc(m.Registered, func(i service.Instance) bool { return keep(i.Name) }) {
		only.Registered = slices.DeleteFunc(slices.Clone(m.Registered), func(i service.Instance) bool {
			return !keep(i.Name)
		})
	}
	return &only
}

// OnlyTags returns a copy of tags without those that publish other services.
func OnlyTags(tags map[string]string, keep func(service string) bool) map[string]string {
	only := maps.Clone(tags)
	maps.DeleteFunc(only, func(key, _ string) bool {
		if name, ok := strings.CutPrefix(key, service.TagPrefix); ok {
			return !keep(name)
		}
		return (key == "role" || key == "port") && tags["role"] != "" && !keep(tags["role"])
	})
	return only
}
