package problems

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Instances returns the instances on members that have not left, by service and sorted by member.
// A service with several spellings has that of its first instance.
func Instances(members []api.Member) map[string][]service.Decision {
	all := service.SelectEach(api.Candidates(members, service.Selector{}))
	slices.SortStableFunc(all, func(a, b service.Decision) int { return strings.Compare(a.Node.Name, b.Node.Name) })
	instances := map[string][]service.Decision{}
	spellings := map[string]string{} // by the name in lower case
	for _, d := range all {
		if d.Node.Status == api.StatusLeft {
			continue
		}
		lower := strings.ToLower(d.Instance.Name)
		name := cmp.Or(spellings[lower], d.Instance.Name)
		spellings[lower] = name
		instances[name] = append(instances[name], d)
	}
	return instances
}

// Explain returns why an instance has its state. The text is not safe for a terminal.
func Explain(d service.Decision) string {
	text := d.Reason
	i := d.Instance
	if i.Output != "" && d.State != service.StateDown {
		text += ": " + strings.TrimSpace(i.Output)
	}

	_, err := netip.ParseAddr(i.Address)
	isHostName := i.Address != "" && err != nil
	if isHostName && len(i.Resolved) == 0 && !d.Node.External {
		text += "; its agent has published no IP address for " + i.Address
	}
	return text
}

// addServices adds the services that run only on failed members, are down, or are degraded. A
// worker that a deploy is replacing causes no problem. Then it adds the instances without checks.
//
// held_test.go and cmd/gossip/testdata/status.txtar test it.
func (l *List) addServices(members []api.Member, deploys Deploys) {
	instances := Instances(members)
	beingReplaced := func(d service.Decision) bool { return deploys.Replaces != nil && deploys.Replaces(d) }
	for _, name := range slices.Sorted(maps.Keys(instances)) {
		all := instances[name]
		var troubled []service.Decision
		for _, d := range all {
			if hasOwnProblem(d) && !beingReplaced(d) {
				troubled = append(troubled, d)
			}
		}
		held := onlyHeld(all) // not empty if all available instances are on failed members
		down := !slices.ContainsFunc(all, Available) && !slices.ContainsFunc(all, beingReplaced)
		remedy := RunAdvice(suggest.Command("gossip why -service", phrase.Argument(name, "NAME")))
		if slices.ContainsFunc(all, suggestsOverload) {
			remedy += "; " + overloadAdvice
		}

		switch {
		case len(held) > 0:
			l.addHeld(name, held)
		case down:
			example := all[0]
			if len(troubled) > 0 {
				example = troubled[0]
			}
			f := NewFinding(api.LevelFault, codes.ServiceDown, checkServices, remedy,
				"%s has no healthy instance; on %s, %s", name, example.Node.Name, Explain(example))
			l.Add("service "+name+" is down", name, f)
		case len(troubled) > 0:
			where := troubled[0].Node.Name
			if len(troubled) > 1 {
				where += fmt.Sprintf(" (and %d more)", len(troubled)-1)
			}
			f := NewFinding(api.LevelWarn, codes.ServiceDegraded, checkServices, remedy,
				"%s on %s: %s", name, where, Explain(troubled[0]))
			l.Add("service "+name+" is degraded", name, f)
		}
	}

	l.addUnchecked(members, instances)
}

const overloadAdvice = "its checks time out, so it may be overloaded: add instances"

// suggestsOverload reports whether an instance answers late, times out repeatedly, or must serve although
// it times out.
func suggestsOverload(d service.Decision) bool {
	timesOut := d.State == service.StateCritical && d.Instance.TimedOut
	return timesOut && (d.Instance.Late || d.Instance.Flapping || d.Traffic == service.TrafficActive)
}

// hasOwnProblem reports whether an instance is unhealthy or in maintenance. If only its member has
// failed or flaps, the finding about that member covers it.
func hasOwnProblem(d service.Decision) bool {
	switch d.State {
	case service.StateCritical, service.StateWarning, service.StateMaintenance:
		return true
	case service.StateFlapping:
		return d.Instance.Flapping
	default:
		return false
	}
}
