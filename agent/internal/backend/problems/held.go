package problems

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
)

// Available reports whether an instance counts for the health of its service. One whose checks time out
// does not, even if it gets traffic for lack of another.
func Available(d service.Decision) bool {
	return d.Traffic != service.TrafficNone && !d.Instance.TimedOut
}

// onlyHeld returns the members of the available instances of a service, if all of them have failed.
func onlyHeld(instances []service.Decision) (members []string) {
	for _, d := range instances {
		if !Available(d) {
			continue
		}
		if d.Node.Status != api.StatusFailed {
			return nil
		}
		members = append(members, d.Node.Name)
	}
	return slices.Compact(members)
}

// addHeld adds a fault: no agent checks the service, and agents that start now do not list it.
func (l *List) addHeld(name string, members []string) {
	f := NewFinding(api.LevelFault, codes.ServiceHeld, checkServices, "start the agent there, or open its gossip port",
		"%s gets traffic without checks, and only on failed members: %s", name, phrase.Some(members))
	l.Add("service "+name+" has no running agent", name, f)
}
