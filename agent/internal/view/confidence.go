package view

import (
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Confidence is how reliable the view of an agent is.
type Confidence struct {
	api.Confidence
	// Stale means that the members are the last known ones, because their source cannot be reached.
	// It is never true in an agent, only in a copy of an agent's view.
	Stale bool
	// Lapsed means that the agent appears isolated, and members that may be alive are no longer held.
	Lapsed bool
	// Remaining means that the agent has been isolated for long, hears other members, and has no sign
	// that the lost ones still run. It is ready again.
	Remaining bool
	// Rejoining means that the agent had other members in its last run, and is still searching for them.
	Rejoining bool
	// LastContact is when a packet from another member last arrived. Zero means never.
	LastContact time.Time

	waits [waitCount]string // the reason of each; see Await
}

// MayBeOutdated reports whether the agent is not ready because it may lack changes of other members:
// it has not joined its cluster yet, or is isolated. After a long isolation, it can be ready again.
func (c *Confidence) MayBeOutdated() bool { return !c.Synced || (c.Isolated && !c.Remaining) }

// Mark is information about a member that is not in its record.
type Mark struct {
	// Since is when this agent observed the member's current status, or when its suppression began.
	// Zero means unknown.
	Since time.Time
	// Reason explains the mark in words, without a time.
	Reason string
	// Suppressed means that the member is alive but flapping. Steady members are preferred until
	// Until, or longer if it flaps again.
	Suppressed bool
	// Held means that the member is marked as failed, but its instances may work. It counts as alive for
	// traffic, at most until Until.
	Held  bool
	Until time.Time
	// Down are the instances of a held member that are not held. Reached are those whose ports accept
	// connections.
	Down, Reached IDs
}

// IDs is a list of IDs of instances. It is a string, so that marks can be compared with ==.
type IDs string

// NewIDs returns a list. IDs have no control characters.
func NewIDs(ids []string) IDs { return IDs(strings.Join(ids, "\n")) }

// List returns the IDs, or nil.
func (ids IDs) List() []string {
	if ids == "" {
		return nil
	}
	return strings.Split(string(ids), "\n")
}

// Exported returns the mark of a member for other sites. They have better choices than an instance
// that is held without evidence.
func (mark Mark) Exported(m *Member) Mark {
	if mark.Reached == "" {
		mark.Held = false
		mark.Down = ""
		return mark
	}
	mark.Down = NewIDs(m.ids(func(id string) bool { return !slices.Contains(mark.Reached.List(), id) }))
	return mark
}

// ids returns the IDs of the instances that keep accepts.
func (m *Member) ids(keep func(id string) bool) (ids []string) {
	instances, _ := m.Instances() // the DNS server logs tags that cannot be read
	for _, i := range instances {
		if keep(i.ID) {
			ids = append(ids, i.ID)
		}
	}
	return ids
}

// Assessment is the result of an Assessor.
type Assessment struct {
	Confidence Confidence
	Marks      Marks
}

// Assessor assesses how reliable a list of members is. The writer of the Store calls it in the
// order of publication, so it must be quick.
type Assessor interface {
	Assess(members []*Member) Assessment
}
