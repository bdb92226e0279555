package decide

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// This file is for configurations whose services change with the cluster.

// Has reports whether there is a service of this name.
func (d *Decider) Has(name string) bool { return d.byName[name] != nil }

// SetServices adds the services that are new, drops those that are missing, and returns the names of
// the dropped ones. It does not touch any other service.
func (d *Decider) SetServices(services []config.Service) (dropped []string) {
	earlier := d.byName
	d.services = make([]*service, 0, len(services))
	d.byName = make(map[string]*service, len(services))
	for _, cfg := range services {
		s := earlier[cfg.Name]
		if s == nil {
			s = newService(cfg, Initial{})
			// A target may still report a generation of a dropped service with this name.
			s.gen += d.droppedGen
		}
		d.services = append(d.services, s)
		d.byName[cfg.Name] = s
	}

	for name, s := range earlier {
		if !d.Has(name) {
			dropped = append(dropped, name)
			d.droppedGen = max(d.droppedGen, s.gen)
		}
	}
	return dropped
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
