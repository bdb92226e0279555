package service

import (
	"math"
	"slices"
	"strings"
)

// Traffic is whether an instance gets new requests.
type Traffic string

// The values of Traffic.
const (
	TrafficActive Traffic = "active"
	// TrafficBackup gets no requests while a better priority serves. Formats with priorities list
	// such an instance. Other formats leave it out.
	TrafficBackup Traffic = "backup"
	TrafficNone   Traffic = "none"
)

// Candidate is an instance with its member.
type Candidate struct {
	Node     Node
	Instance Instance
}

// Decision is the result of [Select] for one candidate.
type Decision struct {
	Candidate
	State   State
	Traffic Traffic
	Reason  string // for State and Traffic, as a clause
}

// Select decides which candidates get traffic. They are the instances of one service that a client
// asks for, so apply a [Selector] first. The result has the order of the candidates.
//
//   - Usable instances of the best priority are active. Those of other priorities are backups.
//   - Flapping instances get no traffic if at least half of the usable instances of their priority
//     are steady.
//   - If no instance is usable, critical ones with KeepCritical take their place.
//   - Late instances serve beside the usable ones of their priority if they are at least as many, and
//     one of those is busy.
//
// The tests read their cases from agenttest/situation/table.go. Other files decide the inputs:
//
//   - Checks that only time out: internal/registry/timeouts.go.
//   - When a silent host has failed: internal/cluster/gossip/profile.go.
//   - Holds: hold_last_instances.go and hold_most_silent.go in internal/view/trust.
func Select(candidates []Candidate) []Decision {
	decisions := classifyAll(candidates)
	pool := make([]*Decision, len(decisions))
	for i := range decisions {
		pool[i] = &decisions[i]
	}
	decide(pool)
	return decisions
}

// SelectEach is [Select] for the instances of several services. It decides about each service
// separately. Names that differ only in case are one service.
func SelectEach(candidates []Candidate) []Decision {
	decisions := classifyAll(candidates)
	pools := map[string][]*Decision{}
	for i := range decisions {
		name := strings.ToLower(decisions[i].Instance.Name)
		pools[name] = append(pools[name], &decisions[i])
	}
	for _, pool := range pools {
		decide(pool)
	}
	return decisions
}

func classifyAll(candidates []Candidate) []Decision {
	decisions := make([]Decision, len(candidates))
	for i, c := range candidates {
		state, reason := Classify(c.Node, c.Instance)
		decisions[i] = Decision{Candidate: c, State: state, Traffic: TrafficNone, Reason: reason}
	}
	return decisions
}

// decide sets the traffic of the instances of one service, by the rules of Select. They all begin with
// TrafficNone.
func decide(pool []*Decision) {
	// A flapping instance serves only if most usable instances of its priority flap. So compare the
	// two numbers for each priority that has a usable instance.
	steadyMinusFlapping := map[uint16]int{}
	for _, d := range pool {
		if d.State == StateFlapping {
			steadyMinusFlapping[d.Instance.Priority]--
		} else if d.State.Usable() {
			steadyMinusFlapping[d.Instance.Priority]++
		}
	}
	noneUsable := len(steadyMinusFlapping) == 0
	overloaded := overloadedPriorities(pool)

	// Activate each instance that may serve, and find the best (lowest) priority among them.
	best := uint16(math.MaxUint16)
	for _, d := range pool {
		switch {
		case d.State == StateFlapping && steadyMinusFlapping[d.Instance.Priority] >= 0:
			d.Reason += ", and enough steady instances serve"
			continue
		case d.State == StateFlapping:
			d.Reason += ", but too few instances are steady"
		case d.State == StateCritical && d.Instance.KeepCritical && noneUsable:
			if d.Instance.TimedOut {
				d.Reason += ", but it has only timed out and no other instance can serve"
			} else {
				d.Reason += ", but no other instance can serve and keep_critical applies"
			}
		case d.late() && overloaded[d.Instance.Priority]:
			d.Reason += ", but it only answers late, and the others are busy"
		case !d.State.Usable():
			continue
		}
		d.Traffic = TrafficActive
		best = min(best, d.Instance.Priority)
	}

	// Instances of worse priorities are only backups.
	for _, d := range pool {
		if d.Traffic == TrafficActive && d.Instance.Priority > best {
			d.Traffic = TrafficBackup
			d.Reason = "it is a backup, and a better priority serves"
		}
	}
}

func (d *Decision) late() bool {
	return d.State == StateCritical && d.Instance.KeepCritical && d.Instance.Late
}

// overloadedPriorities returns the priorities that have usable instances, and as many late ones. The
// former would otherwise get all requests, and be overloaded in turn. A priority without a usable
// instance is left out, so that a healthy backup takes over. So is one whose usable instances are all
// quick: as long as they bear the requests, the late ones are slow for another reason.
//
// Half of the instances suffice, because the checks of one overload time out up to 12 s apart. In
// that time, the last usable instances would get a queue that clients do not outwait.
func overloadedPriorities(pool []*Decision) map[uint16]bool {
	if !slices.ContainsFunc(pool, (*Decision).late) {
		return nil
	}

	usable := map[uint16]int{}
	late := map[uint16]int{}
	busy := map[uint16]bool{}
	for _, d := range pool {
		if d.State.Usable() {
			usable[d.Instance.Priority]++
			busy[d.Instance.Priority] = busy[d.Instance.Priority] || d.Instance.Busy
		} else if d.late() {
			late[d.Instance.Priority]++
		}
	}

	overloaded := map[uint16]bool{}
	for priority, n := range usable {
		overloaded[priority] = late[priority] >= n && busy[priority]
	}
	return overloaded
}
