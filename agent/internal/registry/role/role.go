// Package role keeps a host out of traffic while it has the tag role=NAME, but does not run that service.
// It stands between the registry and the catalog.
//
// The tag is often only a label, which a host has before its program is installed and after it is retired.
// Without a port, the tag itself gives nothing to test. But if other members define the service, their
// ports do. While none of them is open on this host, the agent publishes a critical instance, which
// overrides that of the tag for every reader.
//
// Ignoring such tags would be simpler. But in a move from tags to definitions, the first host with a
// definition would then get all traffic.
package role

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

const (
	// testInterval is the time between two tests of the ports.
	testInterval = 2 * time.Second
	// changePause batches the changes of a busy cluster while there is no port to test.
	changePause = 100 * time.Millisecond
	// newHostWait limits how long a new host waits for the definitions of other members. A cluster with only
	// tags must not lose a host that cannot fetch entries.
	newHostWait = 30 * time.Second
)

// Config sets up a Guard.
type Config struct {
	View *view.Store
	// Tags returns the tags of this agent.
	Tags func() map[string]string
	// Ports returns the sorted fixed ports of a service on other members.
	Ports func(service string) []uint16
	// NewTest returns a function that reports whether all of these ports are closed on this host. It is used
	// until the ports change.
	NewTest func(ports []uint16) func(context.Context) bool
	// Publish is registry.Config.Publish.
	Publish func(changed []service.Instance, removed []string)
	// NewHost means that the agent joins a cluster without any of its entries.
	NewHost bool
}

// Guard adds the instance for the tag role to those of the registry. It is safe for concurrent use.
type Guard struct {
	cfg       Config
	waitUntil time.Time     // for the entries of the cluster; zero unless the host is new
	wake      chan struct{} // capacity 1; Publish has found another role

	mu        sync.Mutex
	names     map[string]string // of the registry's instances, by ID
	verdict   verdict
	published service.Instance // for the role; the zero value if there is none

	testing sync.Mutex // guards the fields below; after mu
	ports   []uint16
	closed  func(context.Context) bool
}

// verdict is what is known about a role.
type verdict struct {
	role   string // "" if no tag needs a test
	reason string // why it is critical, or ""
	tested bool   // it has ports, so the verdict can change without a change of the view
}

// New returns a Guard. Call Run after the first Publish.
func New(cfg Config) *Guard {
	g := &Guard{cfg: cfg, names: map[string]string{}, wake: make(chan struct{}, 1)}
	if cfg.NewHost {
		g.waitUntil = time.Now().Add(newHostWait)
	}
	return g
}

// Publish is the function for registry.Config.Publish. If the change leaves a service to the tag, as at a
// start or after a removal, it tests the ports first. So the tag is never in traffic untested.
func (g *Guard) Publish(changed []service.Instance, removed []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for n := range changed {
		g.names[changed[n].ID] = changed[n].Name
	}
	for _, id := range removed {
		delete(g.names, id)
	}

	if role := g.portlessRole(); role != g.verdict.role {
		g.verdict = g.judge(context.Background(), role)
		select {
		case g.wake <- struct{}{}:
		default:
		}
	}
	g.cfg.Publish(g.withRole(changed, removed))
}

// Critical reports whether the Guard keeps the tag out of traffic.
func (g *Guard) Critical() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.verdict.reason != ""
}

// Run follows the tags, the definitions of other members and the ports, until ctx ends.
func (g *Guard) Run(ctx context.Context) {
	waitEnds := time.After(time.Until(g.waitUntil))
	for {
		changed := g.nextChange()
		tested := g.update(ctx)
		pause := changePause
		if tested {
			pause = testInterval
		}
		if life.Sleep(ctx, pause) != nil {
			return
		}

		if !tested {
			select {
			case <-changed:
			case <-g.wake:
			case <-waitEnds:
			case <-ctx.Done():
				return
			}
		}
	}
}

// nextChange returns a channel that is closed when the view may change the verdict. Without a role to judge,
// only the tags matter, so the instances of the cluster cause no work.
func (g *Guard) nextChange() (changed <-chan struct{}) {
	_, changed = g.cfg.View.WatchRoster()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.portlessRole() != "" {
		_, changed = g.cfg.View.Watch()
	}
	return changed
}

// update judges the role again, and publishes a change. It reports whether it has tested ports.
func (g *Guard) update(ctx context.Context) (tested bool) {
	g.mu.Lock()
	role := g.portlessRole()
	g.mu.Unlock()
	next := g.judge(ctx, role) // without mu, because a filtered port takes seconds

	g.mu.Lock()
	defer g.mu.Unlock()
	outdated := ctx.Err() != nil || role != g.portlessRole()
	if outdated || next == g.verdict {
		return next.tested
	}
	g.verdict = next
	if changed, removed := g.withRole(nil, nil); len(changed)+len(removed) > 0 {
		g.cfg.Publish(changed, removed)
	}
	return next.tested
}

// portlessRole returns the name of the service that only the tag role publishes, without a port, or "". The
// caller holds mu.
func (g *Guard) portlessRole() string {
	tags := g.cfg.Tags()
	if tags["role"] == "" {
		return ""
	}
	fromTags, _ := service.FromTags(tags) // status reports tags that cannot be read
	at := slices.IndexFunc(fromTags, func(i service.Instance) bool { return i.Port == 0 })
	if at < 0 {
		return ""
	}

	role := fromTags[at]
	for id, name := range g.names {
		if id != "" && (service.Instance{Name: name}).Overrides(role) { // the record of the node has no ID
			return ""
		}
	}
	return role.Name
}

// judge decides about the result of portlessRole.
func (g *Guard) judge(ctx context.Context, role string) verdict {
	v := verdict{role: role}
	if role == "" || !canBeDefined(role) {
		return v
	}

	lacksEntries := time.Now().Before(g.waitUntil) && !g.cfg.View.Roster().Confidence.Synced // before Ports
	ports := g.cfg.Ports(role)
	v.tested = len(ports) > 0
	switch {
	case v.tested && g.allClosed(ctx, ports):
		v.reason = closedReason(ports)
	case !v.tested && lacksEntries:
		v.reason = "the host is new, and does not know yet whether other members define the service of its tag role"
	}
	return v
}

// canBeDefined reports whether a definition can have this name. Members ignore an entry with any other.
func canBeDefined(name string) bool {
	return definition.Service{ID: name, Name: name, Weights: definition.Weights{Passing: 1}}.Validate() == nil
}

func (g *Guard) allClosed(ctx context.Context, ports []uint16) bool {
	g.testing.Lock()
	defer g.testing.Unlock()
	if !slices.Equal(ports, g.ports) {
		g.ports = ports
		g.closed = g.cfg.NewTest(ports)
	}
	return g.closed(ctx)
}

func closedReason(ports []uint16) string {
	var texts []string
	for _, port := range ports {
		texts = append(texts, strconv.Itoa(int(port)))
	}
	return "the host has only the tag role, and nothing listens on the port of the service (" + phrase.Some(texts) +
		"); start the service, set the tag port, or remove the tag role"
}

// withRole adds the change of the role's instance to a change of the registry. The caller holds mu.
func (g *Guard) withRole(changed []service.Instance, removed []string) ([]service.Instance, []string) {
	old := g.published
	g.published = g.instance()

	// An ID can pass between the role and the registry in one change, and must not be removed then.
	_, taken := g.names[old.ID]
	if old.ID != "" && old.ID != g.published.ID && !taken {
		removed = append(slices.Clip(removed), old.ID)
	}
	if g.published.ID != "" && !g.published.Equal(old) {
		changed = append(slices.Clip(changed), g.published)
		removed = slices.DeleteFunc(slices.Clone(removed), func(id string) bool { return id == g.published.ID })
	}
	return changed, removed
}

// instance returns the instance for the verdict, or the zero value. The caller holds mu.
func (g *Guard) instance() service.Instance {
	if g.verdict.reason == "" {
		return service.Instance{}
	}

	// With the ID of the tag's instance, load balancers take it for the same server.
	id := g.verdict.role
	for g.names[id] != "" {
		id = service.TagPrefix + id
	}
	since := g.published.Since
	if since.IsZero() {
		since = time.Now().UTC().Truncate(time.Second)
	}
	return service.Instance{
		ID:     id,
		Name:   g.verdict.role,
		Meta:   map[string]string{service.MetaRole: "true"},
		Weight: service.DefaultWeight,
		Status: service.Critical,
		Since:  since,
		Output: g.verdict.reason,
	}
}
