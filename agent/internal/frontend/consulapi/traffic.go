package consulapi

import (
	"math"
	"slices"

	"github.com/gossip/gossip/agent/service"
)

// Consul's clients know only checks and weights. So an instance that must not get traffic in spite of
// its checks has one more check, which is critical. Its real checks stay as they are.

const (
	trafficID    = "_gossip_traffic:" // begins the ID of that check
	outOfTraffic = "Out of traffic"   // its name
)

// standing is the part of an instance that depends on the other instances of its service.
type standing struct {
	standby string // why it gets no traffic although it is usable, or ""
	unit    uint32 // the share that is shown as weight 1
}

// withStanding returns a copy of the instance with another standing.
func (i *instance) withStanding(s standing) *instance {
	return &instance{
		Instance:    i.Instance,
		node:        i.node,
		state:       i.state,
		reason:      i.reason,
		index:       i.index,
		createIndex: i.createIndex,
		modifyIndex: i.modifyIndex,
		standing:    s,
	}
}

// canBeStandby reports whether other instances can take the traffic of this one.
func (i *instance) canBeStandby() bool { return i.Priority > 0 || i.state == service.StateFlapping }

// standbys returns for each instance why it gets no traffic although it is usable, or "".
func standbys(list []*instance) []string {
	reasons := make([]string, len(list))
	if !slices.ContainsFunc(list, (*instance).canBeStandby) {
		return reasons
	}
	candidates := make([]service.Candidate, len(list))
	for n, i := range list {
		candidates[n] = service.Candidate{Node: i.node.member, Instance: i.Instance}
	}
	for n, d := range service.Select(candidates) {
		if d.State.Usable() && d.Traffic != service.TrafficActive {
			reasons[n] = d.Reason
		}
	}
	return reasons
}

// weightUnit returns the largest share of which all shares are multiples. It is below the default
// weight only for tags such as w=50.
func weightUnit(list []*instance) uint32 {
	unit := uint32(service.DefaultWeight)
	for _, i := range list {
		if i.Weight == math.MaxUint16 { // a registered weight, which is a multiple
			continue
		}
		// Euclid's algorithm for the greatest common divisor.
		for rest := i.Share(); rest != 0; {
			unit, rest = rest, unit%rest
		}
	}
	return unit
}

// updateStandings replaces the instances of a service whose standing has changed, in the list and
// in their nodes.
func (c *catalog) updateStandings(list []*instance) {
	unit := weightUnit(list)
	for at, standby := range standbys(list) {
		old := list[at]
		now := standing{standby, unit}
		if old.standing == now {
			continue
		}
		list[at] = old.withStanding(now)
		list[at].index = c.index
		list[at].statuses = statusesOf(list[at].checks())
		c.markStatuses(old.statuses|list[at].statuses, c.index)

		// Nodes are immutable, so a copy replaces the node.
		n := *c.nodes[old.node.member.Name]
		n.index = c.index
		n.instances = slices.Clone(n.instances)
		n.instances[slices.Index(n.instances, old)] = list[at]
		n.noteStatuses()
		c.nodes[n.member.Name] = &n
	}
}

// subset returns the instances that a client asks for. Backups and damping apply among these only.
func subset(list []*instance, wanted func(*instance) bool) []*instance {
	unwanted := func(i *instance) bool { return !wanted(i) }
	if !slices.ContainsFunc(list, unwanted) {
		return list
	}
	list = slices.DeleteFunc(slices.Clone(list), unwanted)
	if !slices.ContainsFunc(list, (*instance).canBeStandby) {
		return list
	}
	for at, standby := range standbys(list) {
		if i := list[at]; i.standby != standby {
			list[at] = i.withStanding(standing{standby, i.unit})
		}
	}
	return list
}

// weights returns the weights as registered, or multiples of them if the ratio to tags requires that.
func (i *instance) weights() weightsShape {
	if w := i.Weights; w != nil {
		return weightsShape{int(w.Share(service.Passing) / i.unit), int(w.Share(service.Warning) / i.unit)}
	}
	weight := max(1, int(i.Share()/i.unit))
	return weightsShape{weight, weight}
}
