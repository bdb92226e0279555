package registry

import (
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

// takeover is a change of an instance that says whether it may have become the primary of its service.
type takeover struct {
	member, id string
	local      bool // it is on the member of this agent
	available  bool // it can take requests after the change
	sign       sign

	// For equals.go: how long it has passed, if it has just stopped, and whether its past has ended.
	passedFor time.Duration
	renewed   bool
}

// sign is what a change of an instance says about a new primary.
type sign int

const (
	noSign sign = iota
	// promoted means that the instance may have become the primary.
	promoted
	// withdrawn means that a standby has gone into maintenance, and still fails its check. An operator
	// also does that with a crashed instance, and the overloaded rest must keep its traffic then.
	withdrawn
	// promotedWhileOut means that a standby may have become the primary in a maintenance or drain. Each
	// planned restart looks the same. So it replaces only instances that have not passed since withdrawn.
	promotedWhileOut
)

// takeovers returns the takeovers between two views, for some services in lower case. It is pure.
func takeovers(old, next *view.Snapshot, services map[string]bool) map[string][]takeover {
	found := map[string][]takeover{}
	for was, is := range view.Changes(old.Nodes(), next.Nodes()) {
		lost := was != nil && is != nil && was.Status == view.StatusAlive && is.Status == view.StatusFailed
		watched := was != nil && is != nil && was.Status == view.StatusAlive && is.Status == view.StatusAlive
		before := instancesOf(was)
		for _, i := range instancesOf(is) {
			name := strings.ToLower(i.Name)
			if !services[name] {
				continue
			}

			// Both lists are sorted, so the earlier state of the instance is the next with its ID.
			for len(before) > 0 && before[0].ID < i.ID {
				before = before[1:]
			}
			var earlier service.Instance
			if len(before) > 0 && before[0].ID == i.ID {
				if services[strings.ToLower(before[0].Name)] {
					earlier = before[0]
				}
				before = before[1:]
			}

			change := takeover{
				member:    is.Name,
				id:        i.ID,
				local:     is.Name == next.Local,
				available: i.Available(),
				sign:      signOf(earlier, i, lost),
				renewed:   renewed(earlier, i),
			}
			if watched {
				change.passedFor = passedFor(earlier, i)
			}
			if change.sign != noSign || change.renewed || change.passedFor > 0 {
				found[name] = append(found[name], change)
			}
		}
	}
	return found
}

// signOf classifies the change of an instance. It has the arguments of mayBePromoted.
func signOf(was, is service.Instance, lost bool) sign {
	stillFails := failsCheck(is) && !lost
	if mayBePromoted(was, is, lost) {
		if is.Status == service.Maintenance && stillFails {
			return withdrawn
		}
		return promoted
	}

	if trust.Planned(was) && failsCheck(was) && !stillFails {
		return promotedWhileOut
	}
	return noSign
}

// failsCheck reports whether a check of the instance is known to be critical, also during maintenance.
func failsCheck(i service.Instance) bool {
	for _, result := range i.EachCheck {
		if result.Status == service.Critical {
			return true
		}
	}
	return i.Status == service.Critical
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
	standby := was.Status == service.Critical && !was.TimedOut && !was.Drain && !was.StandsForRole()
	return standby && (lost || is.Status != was.Status || !is.Since.Equal(was.Since))
}

// instancesOf returns the instances of a member, sorted by ID. m may be nil.
func instancesOf(m *view.Member) []service.Instance {
	if m == nil {
		return nil
	}
	byID := func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) }
	fromTags, _ := service.FromTags(m.Tags) // the DNS server logs tags that cannot be read
	if len(fromTags) == 0 && slices.IsSortedFunc(m.Registered, byID) {
		return m.Registered // without a copy
	}
	instances, _ := m.Instances()
	slices.SortStableFunc(instances, byID)
	return instances
}
