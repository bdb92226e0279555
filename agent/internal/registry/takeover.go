package registry

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// takeover is an instance that may have become the primary of its service.
type takeover struct {
	id    string
	local bool // it is on the member of this agent
}

// takeovers returns the takeovers between two views, for some services in lower case. It is pure.
func takeovers(old, next *view.Snapshot, services map[string]bool) map[string][]takeover {
	found := map[string][]takeover{}
	for was, is := range view.Changes(old.Nodes(), next.Nodes()) {
		before := instancesOf(was, services)
		for id, i := range instancesOf(is, services) {
			lost := was != nil && was.Status == view.StatusAlive && is.Status == view.StatusFailed
			if mayBePromoted(before[id], i, lost) {
				name := strings.ToLower(i.Name)
				found[name] = append(found[name], takeover{id, is.Name == next.Local})
			}
		}
	}
	return found
}

// mayBePromoted reports whether an instance may have become the primary between two of its states. was
// is the zero value if the instance is new. lost means that its member has just failed.
func mayBePromoted(was, is service.Instance, lost bool) bool {
	if is.Available() {
		becameAvailable := !was.Available() && !was.TimedOut
		return becameAvailable || !slices.Equal(was.Tags, is.Tags) // some failover tools move a tag
	}

	// A standby may have served without this agent seeing it. One that an update has drained has not, and
	// the other instances are most likely to be overloaded then.
	standby := was.Status == service.Critical && !was.TimedOut && !was.Drain
	return standby && (lost || is.Status != was.Status || !is.Since.Equal(was.Since))
}

// instancesOf returns the instances of some services by ID. m may be nil.
func instancesOf(m *view.Member, services map[string]bool) map[string]service.Instance {
	if m == nil {
		return nil
	}
	byID := map[string]service.Instance{}
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if services[strings.ToLower(i.Name)] {
			byID[i.ID] = i
		}
	}
	return byID
}
