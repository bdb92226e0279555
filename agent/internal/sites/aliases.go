package sites

import (
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/zone"
)

// aliases follows the usable instances of a site whose only address is a name of that site, such as
// db.service.us.gossip. If the site does not export that name, no client can reach the instance.
type aliases struct {
	suffixes []string // such as ".us.gossip"
	byNode   map[string][]alias
}

type alias struct {
	service, address string
	target           target
}

// target is a service or a node, by its name in DNS.
type target struct {
	node  bool
	label string
}

func newAliases(site string, zones []string) aliases {
	a := aliases{byNode: map[string][]alias{}}
	for _, origin := range zones {
		a.suffixes = append(a.suffixes, "."+site+"."+strings.ToLower(strings.TrimSuffix(origin, ".")))
	}
	return a
}

// update applies the changes between two snapshots.
func (a aliases) update(old, next *view.Snapshot) {
	for was, is := range view.NodeChanges(old, next) {
		if was != nil {
			delete(a.byNode, was.Name)
		}
		if is == nil {
			continue
		}
		for _, i := range is.Registered {
			to, found := a.parse(i.Address)
			if !found || len(i.Resolved) > 0 {
				continue
			}
			if state, _ := service.Classify(is.Node(next.Marks.Of(is.Name)), i); state.Usable() {
				a.byNode[is.Name] = append(a.byNode[is.Name], alias{strings.ToLower(i.Name), i.Address, to})
			}
		}
	}
}

// parse returns the service or node that an address names. It ignores the tag before a service.
func (a aliases) parse(address string) (to target, found bool) {
	address = strings.ToLower(strings.TrimSuffix(address, "."))
	for _, suffix := range a.suffixes {
		relative, inside := strings.CutSuffix(address, suffix)
		dot := strings.LastIndexByte(relative, '.')
		if !inside || dot < 0 {
			continue
		}
		switch name := relative[:dot]; relative[dot+1:] {
		case "node":
			return target{true, strings.ReplaceAll(name, ".", "_x2e")}, true // see zone.Label
		case "service", "query":
			return target{false, name[strings.LastIndexByte(name, '.')+1:]}, true
		}
	}
	return to, false
}

// targetOf has no label if the name has none in DNS.
func targetOf(node bool, name string) target {
	label, _ := zone.Label(name)
	return target{node, label}
}

// subtract returns the counts without the aliases that lead to no address, and one such alias for each
// service. It does not modify counted.
func (a aliases) subtract(counted tally, snap *view.Snapshot) (_ tally, dangling map[string]string) {
	if len(a.byNode) == 0 {
		return counted, nil
	}
	counts := maps.Clone(counted)
	open := slices.Concat(slices.Collect(maps.Values(a.byNode))...)
	add := func(service string, n int) {
		c := counts[service]
		c.usable += n
		counts[service] = c
	}
	for _, one := range open {
		add(one.service, -1)
	}
	exported := map[target]bool{}
	for name, c := range counts {
		if c.usable > 0 {
			exported[targetOf(false, name)] = true
		}
	}
	if slices.ContainsFunc(open, func(one alias) bool { return one.target.node }) {
		for _, m := range snap.Nodes() {
			exported[targetOf(true, m.Name)] = true
		}
	}
	for before := 0; before != len(open); { // an alias can lead to another one, also in a loop
		before = len(open)
		open = slices.DeleteFunc(open, func(one alias) bool {
			if exported[one.target] {
				add(one.service, 1)
				exported[targetOf(false, one.service)] = true
			}
			return exported[one.target]
		})
	}
	dangling = map[string]string{}
	for _, one := range open {
		dangling[one.service] = max(dangling[one.service], one.address) // the same for each order
	}
	return counts, dangling
}
