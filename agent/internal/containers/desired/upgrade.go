package desired

import (
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// gossip 0.11.0 had other rules for names, routes, ranges and the labels of images. An upgrade must not
// rename or refuse an instance that serves, so each instance that 0.11.0 has registered keeps the rules on
// which it depends. They pass on within its family, but only to the same port and service. No other instance
// gets them.

// family returns a test for the names of the containers that share their rules with c: its own name, and
// those of all replicas of its Compose service. Only the name of an earlier container is still known.
func (c *Container) family() func(name string) bool {
	own := c.finalName()
	project := c.Config.Labels["com.docker.compose.project"]
	composeService := c.Config.Labels["com.docker.compose.service"]
	stems := []string{project + "-" + composeService + "-", project + "_" + composeService + "_"} // Compose 2 and 1

	return func(name string) bool {
		stem := strings.TrimRight(name, "0123456789")
		isReplica := composeService != "" && stem != name && slices.Contains(stems, stem)
		return name == own || name == c.ShortName() || isReplica
	}
}

// ofFamily returns the registrations of the container's family, by the port inside the container.
func (c *Container) ofFamily(known map[string]Registration) map[string][]Registration {
	inFamily := c.family()
	byPort := map[string][]Registration{}
	for id, r := range known {
		if name, port, _ := definition.SplitContainerID(id); inFamily(name) {
			byPort[port] = append(byPort[port], r)
		}
	}
	return byPort
}

// Known returns the registered and the former instances by ID. The result must not be changed.
func (h Host) Known() map[string]Registration {
	if len(h.Former) == 0 {
		return h.Registered
	}
	known := map[string]Registration{}
	for _, f := range h.Former {
		known[f.ID] = Registration{service.Instance{ID: f.ID, Name: f.Service}, f.Notes}
	}
	maps.Copy(known, h.Registered)
	return known
}

// ToRemember returns what the agent must store before the instances without a target are deregistered.
func (h Host) ToRemember(targets map[string]Target) (list []api.FormerInstance) {
	for id, r := range h.Registered {
		if _, stays := targets[id]; stays {
			continue
		}
		_, port, _ := definition.SplitContainerID(id)
		kept := r.inheritedRules()
		kept.Suffix = kept.Suffix && strings.HasSuffix(r.Name, "-"+port)
		kept.Image = false // that ends with the process

		f := api.FormerInstance{ID: id, Service: r.Name, Notes: kept.Notes()}
		if kept != (definition.KeptRules{}) && !slices.Contains(h.Former, f) {
			list = append(list, f)
		}
	}
	return list
}

// ToForget returns the IDs of the former instances whose family has a running container with all its
// registrations. These have each rule that its labels still need.
func (h Host) ToForget(targets map[string]Target) (ids []string) {
	if len(h.Former) == 0 {
		return nil
	}
	missing := func(i Instance) bool { return h.Replaces(&i) == "" && !i.IsRegisteredAs(h.Registered[i.ID]) }
	var families []func(string) bool
	seen := map[*Container]bool{}
	for _, t := range targets {
		c := t.Container
		if t.Instance == nil || c.Process == "" || seen[c] {
			continue
		}
		seen[c] = true
		if !slices.ContainsFunc(c.Offer.Instances, missing) {
			families = append(families, c.family())
		}
	}

	for _, f := range h.Former {
		name := ContainerOf(f.ID)
		if slices.ContainsFunc(families, func(inFamily func(string) bool) bool { return inFamily(name) }) {
			ids = append(ids, f.ID)
		}
	}
	return ids
}

// inheritedRules returns the rules that a registration may pass on.
func (r Registration) inheritedRules() definition.KeptRules {
	kept, recorded := definition.ParseKeptRules(r.Notes)

	// The labels of the image can make an instance depend on further rules, so until they count, all are open.
	if !recorded || kept.Image {
		kept.Suffix = true
		kept.Route = kept.Route || hasRoute(r.Tags)
		kept.Image = true
	}
	for key := range r.Meta {
		kept.Range = kept.Range || rangeKey.MatchString(key)
	}
	return kept
}

// runsSinceUpgrade reports whether the container's process has got its instances without the labels of
// the image. A check or an ignored port of the image could stop their traffic in the middle of an upgrade.
func (r *reading) runsSinceUpgrade() bool {
	if r.Process == "" {
		return false
	}
	for _, registered := range r.known {
		if registered.Meta[definition.ProcessMeta] == r.Process && registered.inheritedRules().Image {
			return true
		}
	}
	return false
}

// keptRules returns the rules of 0.11.0 that the instance of a port inherits, and still needs.
func (r *reading) keptRules(port string, all labels) definition.KeptRules {
	kept := definition.KeptRules{Image: r.imageWaits}
	_, hasRange := all.firstRange()

	// In 0.11.0, each other published port gave the name a suffix.
	hadSuffix := all["name"].port == "" && r.published[port+"/tcp"] && len(r.published) > 1
	for _, before := range r.relatives[port] {
		name := all["name"].value
		if hadSuffix && (r.sharingName > 1 || before.Name != name) {
			name += "-" + port
		}
		if before.Name != name {
			continue // the user has changed the service, so the instance has nothing to lose
		}

		inherited := before.inheritedRules()
		kept.Suffix = kept.Suffix || (inherited.Suffix && name != all["name"].value && r.sharingName == 1)
		kept.Route = kept.Route || (inherited.Route && r.sharesRoute(all))
		kept.Range = kept.Range || (inherited.Range && hasRange)
	}
	return kept
}
