package view

import (
	"cmp"
	"strings"

	"github.com/gossip/gossip/agent/x/agentstatus"
)

// Wait is something that an agent needs before it is ready.
type Wait uint8

// The waits, in the order in which they are reported.
const (
	WaitAcceptance   Wait = iota // a seed that accepts its name and key
	WaitSeeds                    // an answer of its seeds
	WaitSavedMembers             // an answer of a member of its last run
	WaitClock                    // a clock at which it accepts the entries of its cluster
	WaitFounding                 // a member with a complete store, or an operator who founds the cluster
	WaitEntries                  // the entries and services of its cluster
	WaitSite                     // the name of its site
	WaitMajority                 // the members that it has lost
	WaitComparison               // a comparison of entries that succeeds
	WaitDecision                 // an operator who chooses between two stores
	WaitSpace                    // room for the entries of its cluster
	waitCount
)

// effect is what a wait means for readers of the view.
type effect uint8

const (
	unsynced effect = iota // the list of members or services is incomplete
	isolated               // members that appear as failed may be alive
	unready                // the view is reliable, but the entries are not
)

var waitTable = [waitCount]struct {
	name   string
	effect effect
}{
	WaitAcceptance:   {agentstatus.WaitAcceptance, unsynced},
	WaitSeeds:        {"seeds", unsynced},
	WaitSavedMembers: {"saved-members", unsynced},
	WaitClock:        {"clock", unsynced},
	WaitFounding:     {agentstatus.WaitFounding, unsynced},
	WaitEntries:      {"entries", unsynced},
	WaitSite:         {"site", unsynced},
	WaitMajority:     {"majority", isolated},
	WaitComparison:   {"comparison", isolated},
	WaitDecision:     {"decision", unready},
	WaitSpace:        {"space", unready},
}

// Await adds a wait with its reason, and sets the fields that follow from it. The first reason that
// affects readers becomes the evidence.
func (c *Confidence) Await(w Wait, reason string) {
	c.waits[w] = cmp.Or(c.waits[w], reason)
	effect := waitTable[w].effect
	switch {
	case effect == unsynced:
		c.Synced = false
		c.Evidence = cmp.Or(c.Evidence, reason)
	case effect == isolated && (!c.Isolated || c.Remaining):
		// An isolation keeps its own evidence, unless the agent was already ready again in spite of it.
		c.Isolated = true
		c.Remaining = false
		c.Evidence = reason
	}
}

// Reason returns why the agent has a wait, or "" if it has not.
func (c *Confidence) Reason(w Wait) string { return c.waits[w] }

// Waiting is a wait for users.
type Waiting struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Waits returns all that the agent waits for. It is ready if there is nothing.
func (c *Confidence) Waits() (list []Waiting) {
	for w, reason := range c.waits {
		if reason != "" {
			list = append(list, Waiting{waitTable[w].name, reason})
		}
	}
	return list
}

// Unready returns "waits for" and the names of the waits, or "" if the agent is ready.
func (c *Confidence) Unready() string {
	var names []string
	for _, w := range c.Waits() {
		names = append(names, w.Name)
	}
	if len(names) == 0 {
		return ""
	}
	return "waits for: " + strings.Join(names, ", ")
}
