package sites

import (
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/zone"
)

// aliases keeps failover from counting instances that no client can reach. An alias is a usable
// instance of a site whose only address is a DNS name of that site, such as db.service.us.gossip.
// If the site does not export that name, the alias leads nowhere.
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

// update lists the usable aliases again for each node that differs between two snapshots.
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
				continue // no alias: the address is no DNS name of the site, or comes with IP addresses
			}
			if state, _ := service.Classify(is.Node(next.Marks.Of(is.Name)), i); state.Usable() {
				one := alias{service: strings.ToLower(i.Name), address: i.Address, target: to}
				a.byNode[is.Name] = append(a.byNode[is.Name], one)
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

		name := relative[:dot]
		kind := relative[dot+1:]
		switch kind {
		case "node":
			return target{node: true, label: escapeDots(name)}, true
		case "service", "query":
			lastLabel := name[strings.LastIndexByte(name, '.')+1:]
			return target{label: lastLabel}, true
		}
	}
	return to, false
}

// The values of target.node.
const (
	serviceTarget = false
	nodeTarget    = true
)

func escapeDots(name string) string { return strings.ReplaceAll(name, ".", zone.Escape(".")) }

// targets is a set of nodes and services.
type targets map[target]bool

// add adds a node or a service, with its label and as it was typed.
func (t targets) add(node bool, name string) {
	label := zone.Escape(name)
	if node {
		label = zone.MemberLabel(name)
	}
	t[target{node: node, label: label}] = true
	t[target{node: node, label: escapeDots(strings.ToLower(name))}] = true
}

// subtract returns the counts of instances without the aliases that lead to no address. dangling
// has the address of one such alias for each service. subtract does not modify counted.
func (a aliases) subtract(counted tally, snap *view.Snapshot) (_ tally, dangling map[string]string) {
	if len(a.byNode) == 0 {
		return counted, nil
	}

	// Begin by counting no alias.
	counts := maps.Clone(counted)
	addUsable := func(service string, n int) {
		c := counts[service]
		c.usable += n
		counts[service] = c
	}
	perNode := slices.Collect(maps.Values(a.byNode))
	unresolved := slices.Concat(perNode...)
	for _, one := range unresolved {
		addUsable(one.service, -1)
	}

	// Find the names that have an address without any alias.
	exported := targets{}
	for name, c := range counts {
		if c.usable > 0 {
			exported.add(serviceTarget, name)
		}
	}
	if slices.ContainsFunc(unresolved, func(one alias) bool { return one.target.node }) {
		for _, m := range snap.Nodes() {
			exported.add(nodeTarget, m.Name)
		}
	}

	// Count the aliases that lead to these names. An alias can lead to another one, also in a loop,
	// so repeat until a pass resolves none.
	for {
		remaining := unresolved[:0]
		for _, one := range unresolved {
			if exported[one.target] {
				addUsable(one.service, 1)
				exported.add(serviceTarget, one.service)
			} else {
				remaining = append(remaining, one)
			}
		}
		if len(remaining) == len(unresolved) {
			break
		}
		unresolved = remaining
	}

	// max picks the same address for each order of the aliases.
	dangling = map[string]string{}
	for _, one := range unresolved {
		dangling[one.service] = max(dangling[one.service], one.address)
	}
	return counts, dangling
}
