package desired

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// Index is a list of members, prepared for many services: each reads only the members that can
// offer it. Use it from one goroutine.
type Index struct {
	members  []api.Member // sorted by name
	offerers offerers
	absence  map[string]instance.Ask // Result.Members
	alive    int
	variants map[string][]string            // see caseVariants
	owners   map[netip.AddrPort]*api.Member // live members by gossip address; built on first use
	tags     TagCache
}

// NewIndex returns the index of members in any order. They must not be modified afterwards.
func NewIndex(members []api.Member) *Index {
	members = sorted(members)
	x := &Index{
		members:  members,
		absence:  make(map[string]instance.Ask, len(members)),
		variants: caseVariants(members),
		tags:     TagCache{},
	}
	for i := range members {
		m := &members[i]
		x.offerers.add(m)
		x.absence[m.Name] = absenceReason(*m)
		if m.Status == api.StatusAlive && !m.External {
			x.alive++
		}
	}
	return x
}

func sorted(members []api.Member) []api.Member {
	for i := 1; i < len(members); i++ {
		if members[i-1].Name > members[i].Name {
			return slices.SortedFunc(slices.Values(members), byName)
		}
	}
	return members
}

// Evaluate returns the same as the function Evaluate.
func (x *Index) Evaluate(spec Spec) Result { return x.evaluate(spec, x.offerers.of(spec)) }

// EvaluateAsIfAlive is Evaluate with the instances that failed members have last reported. It leaves
// out a member whose address another has taken.
func (x *Index) EvaluateAsIfAlive(spec Spec) Result {
	candidates := slices.Clone(x.offerers.of(spec))
	for n, m := range candidates {
		if m.Status == api.StatusFailed && !x.addressTaken(spec, *m) {
			alive := *m
			alive.Status = api.StatusAlive
			alive.Held = false
			candidates[n] = &alive
		}
	}
	return x.evaluate(spec, candidates)
}

// ownerOf returns the live member that has the gossip address of m, or nil.
func (x *Index) ownerOf(m api.Member) *api.Member {
	if x.owners == nil {
		x.owners = map[netip.AddrPort]*api.Member{}
		for _, other := range x.offerers.all {
			if other.Status == api.StatusAlive && !other.External {
				x.owners[netip.AddrPortFrom(address(*other), other.Port)] = other
			}
		}
	}
	return x.owners[netip.AddrPortFrom(address(m), m.Port)]
}

// offerers are members by the services that they may offer, in the order in which they were added.
type offerers struct {
	all       []*api.Member
	byService map[string][]*api.Member // by the name in lower case, because the case may not count
}

func (o *offerers) add(m *api.Member) {
	o.all = append(o.all, m)
	for i := range m.Registered {
		o.addFor(m.Registered[i].Name, m)
	}
	for key, value := range m.Tags {
		if name, ok := strings.CutPrefix(key, service.TagPrefix); ok {
			o.addFor(name, m)
		} else if key == "role" {
			o.addFor(value, m)
		}
	}
}

func (o *offerers) addFor(name string, m *api.Member) {
	if o.byService == nil {
		o.byService = map[string][]*api.Member{}
	}
	name = strings.ToLower(name)
	list := o.byService[name]
	if len(list) == 0 || list[len(list)-1] != m {
		o.byService[name] = append(list, m)
	}
}

// of returns all members for which the function offers has a result, and perhaps some more.
func (o *offerers) of(spec Spec) []*api.Member {
	list := o.all
	if spec.Published != "" {
		list = o.byService[strings.ToLower(spec.Published)]
	}
	if len(spec.Tags) == 0 {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), func(m *api.Member) bool { return !matchesAll(spec.Tags, m.Tags) })
}

// Changes is the difference between two lists of members.
type Changes struct {
	// roster means that a member has come, has gone, or has another status or address. That can
	// affect the servers of all others, by their names and addresses.
	roster  bool
	members offerers // otherwise the changed members, before and after
}

// Affect reports whether the result of Evaluate can differ.
func (c Changes) Affect(spec Spec) bool {
	return c.roster || len(c.members.of(spec)) > 0
}

// Update returns the index of a newer list, and what has changed. x may be nil.
func (x *Index) Update(members []api.Member) (*Index, Changes) {
	members = sorted(members)
	if x == nil || len(members) != len(x.members) {
		return NewIndex(members), Changes{roster: true}
	}

	var changes Changes
	for i := range members {
		before := &x.members[i]
		after := &members[i]
		if before.Equal(after) {
			continue
		}
		if !sameInRoster(before, after) {
			return NewIndex(members), Changes{roster: true}
		}
		changes.add(before, after)
	}

	if len(changes.members.all) == 0 {
		return x, changes
	}
	return NewIndex(members), changes
}

// add records a change of a member. If only some of its instances differ, that affects only their
// services: a host can have hundreds of routes.
func (c *Changes) add(before, after *api.Member) {
	withOldInstances := *after
	withOldInstances.Registered = before.Registered
	if !before.Equal(&withOldInstances) {
		c.members.add(before)
		c.members.add(after)
		return
	}

	c.members.all = append(c.members.all, after)
	gone := make(map[string]*service.Instance, len(before.Registered))
	for n := range before.Registered {
		gone[before.Registered[n].ID] = &before.Registered[n]
	}
	for n := range after.Registered {
		i := &after.Registered[n]
		if old := gone[i.ID]; old != nil && old.Equal(*i) {
			delete(gone, i.ID)
		} else {
			c.members.addFor(i.Name, after)
		}
	}
	for _, old := range gone {
		c.members.addFor(old.Name, before)
	}
}

func sameInRoster(a, b *api.Member) bool {
	sameAddress := a.Addr.Equal(b.Addr) && a.Port == b.Port
	return a.Name == b.Name && a.Status == b.Status && a.External == b.External && sameAddress
}
