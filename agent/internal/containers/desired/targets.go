package desired

import (
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// Host is what decides about instances, besides the containers.
type Host struct {
	// Registered has the instances that the watcher owns on the agent, by ID.
	Registered map[string]Registration
	// Former are deregistered instances that keep rules of an earlier version: see upgrade.go.
	Former []api.FormerInstance
	// Configured has the names of the services in the agent's files. These win over labels, or a
	// container that 'service init' has published would get two instances.
	Configured []string
	// Others win, too, for their own port: a drain of one instance would leave the traffic to its twin.
	Others []api.ServiceEndpoint
	// Since is when the watcher has started. An earlier exit adds no instance: a host may have
	// hundreds of old containers.
	Since time.Time
}

// Replaces returns why the host needs no such instance, or "".
func (h Host) Replaces(i *Instance) string {
	same := func(e api.ServiceEndpoint) bool {
		sameAddress := e.Address == i.Address || e.Address == i.addr.String()
		return strings.EqualFold(e.Service, i.Name) && sameAddress && e.Port == i.Port && i.Port != 0
	}
	switch {
	case h.defines(i.Name):
		return "a configuration file of this host defines the service"
	case slices.ContainsFunc(h.Others, same):
		return "the service is already registered with this port; to use the labels, deregister that instance"
	}
	return ""
}

// defines reports whether the files of the host define a service.
func (h Host) defines(name string) bool {
	return slices.ContainsFunc(h.Configured, func(configured string) bool { return strings.EqualFold(configured, name) })
}

// Target is an instance that the agent must have.
type Target struct {
	Container *Container
	// Instance is nil if the registration stays as it is.
	Instance *Instance
	State    api.ContainerState
	// Unknown means that Docker has not described the container, so State must not be reported.
	Unknown bool
}

// Targets returns the instances that the agent must have, by ID. All others must be deregistered.
//
// A removed container is deregistered at once. Its instance need not become critical first, because
// gossip-lbsync lets a deregistered server bypass its guards.
func Targets(containers []*Container, h Host) map[string]Target {
	targets := make(map[string]Target, len(containers))
	decided := make(map[string]bool, len(containers)) // by the name in the IDs

	// A running container has the instances that its labels ask for.
	var others []*Container
	for _, c := range containers {
		if c.Process != "" && h.trusts(c) {
			decided[c.ShortName()] = true
			h.addOffer(targets, c)
		} else {
			others = append(others, c)
		}
	}
	if len(others) == 0 {
		return targets
	}

	// Any other container keeps the instances of its name. While Compose replaces a container, the new
	// one has a temporary name. It takes over when the old one is removed, so that a drain stays.
	registered := map[string][]string{} // IDs by the name of the container
	for id, i := range h.Registered {
		if !h.defines(i.Name) {
			registered[ContainerOf(id)] = append(registered[ContainerOf(id)], id)
		}
	}
	slices.SortFunc(others, func(a, b *Container) int { return len(a.Name) - len(b.Name) }) // temporary names last
	for _, c := range others {
		name := c.finalName()
		inspected := c.State.Status != "" && c.State.Status != StatusCreated
		if decided[name] || (inspected && len(c.Offer.Instances) == 0) {
			continue
		}
		decided[name] = true

		problem, planned := c.Problem()
		for _, id := range registered[name] {
			state := api.ContainerState{ID: id, Problem: problem, Planned: planned}
			if c.Process != "" && h.Registered[id].Meta[definition.ProcessMeta] != c.Process {
				state.Problem = ImageGone // nothing else keeps a running container from its registration
			}
			targets[id] = Target{Container: c, State: state, Unknown: c.State.Status == ""}
		}

		// A container may crash before the watcher has seen it run.
		crashed := inspected && !planned && (c.State.Status == "restarting" || c.State.FinishedAt.After(h.Since))
		if len(registered[name]) == 0 && crashed && !c.ImageGone {
			h.addOffer(targets, c)
		}
	}
	return targets
}

// ImageGone is why a container gets no traffic if its labels cannot be told from those of its image.
const ImageGone = "the image was deleted, so the container's own labels are not known; create the container again"

// trusts reports whether the labels in the Offer are the container's own. Without the image, only
// earlier registrations show that.
func (h Host) trusts(c *Container) bool {
	unproven := func(i Instance) bool { return !i.hasLabelsOf(h.Registered[i.ID]) }
	return !c.ImageGone || !slices.ContainsFunc(c.Offer.Instances, unproven)
}

// Unpublished returns why a running container lacks the instances that its labels ask for, or "". No
// instance can show these reasons.
func (h Host) Unpublished(c *Container) string {
	if c.Process == "" {
		return ""
	}
	if c.Offer.Skipped == longName {
		return longName
	}

	// If the container has an instance, the other ports may have only labels of the image.
	registered := func(i Instance) bool { return h.Registered[i.ID].ID != "" }
	needed := func(i Instance) bool { return h.Replaces(&i) == "" }
	if c.ImageGone && !slices.ContainsFunc(c.Offer.Instances, registered) && slices.ContainsFunc(c.Offer.Instances, needed) {
		return ImageGone
	}
	return ""
}

// addOffer adds the instances that a container asks for.
func (h Host) addOffer(targets map[string]Target, c *Container) {
	problem, planned := c.Problem()
	for n := range c.Offer.Instances {
		i := &c.Offer.Instances[n]
		if h.Replaces(i) != "" {
			continue
		}
		t := Target{Container: c, Instance: i, State: api.ContainerState{ID: i.ID, Problem: problem, Planned: planned}}
		if i.Refused != "" && c.Process != "" {
			t.State.Problem = i.Refused
		}
		targets[i.ID] = t
	}
}

// finalName returns the name without the prefix that Compose adds during a replacement: 12 digits of
// an ID, and an underscore.
func (c *Container) finalName() string {
	prefix, rest, found := strings.Cut(c.ShortName(), "_")
	if found && len(prefix) == 12 && strings.Trim(prefix, "0123456789abcdef") == "" {
		return rest
	}
	return c.ShortName()
}
