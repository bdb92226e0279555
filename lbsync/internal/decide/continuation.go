package decide

import (
	"fmt"
	"maps"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/guard"
)

// This file is for configurations whose services change with the cluster.

// Has reports whether there is a service of this name.
func (d *Decider) Has(name string) bool { return d.byName[name] != nil }

// Continue copies the state of each service that an earlier decider with the same settings has. Unlike
// Kept, that includes the generations, the waits and the times of held removals. The earlier decider
// can still be read.
func (d *Decider) Continue(earlier *Decider) {
	d.view = earlier.view
	for _, s := range d.services {
		old := earlier.byName[s.cfg.Name]
		if old == nil {
			continue
		}
		*s = *old
		s.heldSince = maps.Clone(old.heldSince)
		s.released = maps.Clone(old.released)
		s.instances = make(map[string]*tracked, len(old.instances))
		for name, i := range old.instances {
			s.instances[name] = new(*i)
		}
	}
}

// Forgotten returns why a list of members must not remove found services and routes, as a clause, or
// "". It is the rule of distrustIfForgotten for the members of all these services together.
func (d *Decider) Forgotten(members []api.Member) string {
	lost := map[string]bool{}
	for _, s := range d.services {
		for _, i := range s.instances {
			if s.cfg.Found && i.Traffic() && !i.Ask.Announced() {
				lost[i.Server.Member] = true
			}
		}
	}

	alive := 0
	for i := range members {
		delete(lost, members[i].Name)
		if members[i].Status == api.StatusAlive && !members[i].External {
			alive++
		}
	}
	if !guard.Isolated(alive, len(lost)) {
		return ""
	}
	return fmt.Sprintf("the agent does not know %d members with servers any more, and sees %d alive members; "+
		"it has probably restarted or left the cluster", len(lost), alive)
}
