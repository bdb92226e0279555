// Package gateway follows other sites, and writes their copies into the store.
//
// Each gateway keeps a watch open to every address of a site, so that losing one changes nothing.
// A new watch needs seven round trips and the whole catalog, which can take longer than the 3 s
// after which a site is stale. The second watch also corrects a source that is separated from a
// part of its site: a node fails only if no source reaches it.
//
// Only one gateway writes: with two writers, the slower one would bring old states back. Each
// gateway publishes a link, and the one that has been connected for longest writes. Package sites
// derives that on every agent from the links and the members, so there is no election. Two writers
// during a partition only repeat each other.
package gateway

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Store has the entries; see package entries.
type Store interface {
	sites.Store
	WriteReserved(...kv.Write) error
}

// Config sets up a Gateway.
type Config struct {
	Self      string
	Store     Store
	Directory *sites.Directory
	// Dial replaces the network; optional.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	Now  func() time.Time // wall clock
	Log  hclog.Logger
}

// Gateway runs on every agent. Without sites it only removes the links of earlier runs. Safe for
// concurrent use.
type Gateway struct {
	cfg  Config
	life *life.Group

	following   sync.Once
	configuring sync.Mutex
	mu          sync.Mutex
	links       map[string]*link
	removed     map[string]bool // sites that this agent no longer follows, and whose copy still exists
}

// New returns a Gateway that runs from the first Configure until the group ends.
func New(group *life.Group, cfg Config) *Gateway {
	return &Gateway{cfg: cfg, life: group, links: map[string]*link{}, removed: map[string]bool{}}
}

// Configure replaces the sites. A link that stays keeps its connections, unless their settings or
// their token change.
func (g *Gateway) Configure(followed []config.Site) {
	g.configuring.Lock()
	defer g.configuring.Unlock()

	// The first call starts to follow the store. That must come last, because apply deletes this
	// agent's entry for each site that has no running link.
	defer g.following.Do(func() { g.cfg.Store.Follow(kv.SitePrefix, g.apply) })

	// Stop the links to sites that are not in the list.
	for _, l := range g.running() {
		if !slices.ContainsFunc(followed, func(s config.Site) bool { return s.Name == l.name }) {
			l.stop()
			g.mu.Lock()
			delete(g.links, l.name)
			g.remove(l.name)
			g.mu.Unlock()
		}
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	for _, site := range followed {
		if l := g.links[site.Name]; l == nil {
			g.links[site.Name] = startLink(g.life, g.cfg, site)
			delete(g.removed, site.Name)
		} else {
			l.configure(site)
		}
	}
}

func (g *Gateway) running() []*link {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.links))
}

// Stop ends all links, and reports that. Call it while the agent can still send entries.
func (g *Gateway) Stop(context.Context) error {
	for _, l := range g.running() {
		l.stop()
		l.resign()
	}
	return nil
}

// apply gets the changes of the sites' entries in the store. It passes changed nodes to the links,
// and removes what is left of sites that this agent does not follow. all means that anything may
// have changed.
func (g *Gateway) apply(changes []*kv.Entry, all bool) {
	g.mu.Lock()
	defer g.mu.Unlock()

	if all {
		for _, l := range g.links {
			l.overwritten(anyNode)
		}
	}

	for _, e := range changes {
		k, ok := record.ParseKey(e.Key)
		if !ok {
			continue
		}

		if l := g.links[k.Site]; l != nil {
			if !all && k.Node != "" {
				l.overwritten(k.Node)
			}
			continue
		}

		// This agent does not follow the site, and cleans up in two cases. Either the store has a link
		// of this agent, left from an earlier run. Or this agent has stopped following the site, and
		// any gateway's link has changed: if that was the last gateway, the copy must be deleted.
		isLink := k.Gateway != ""
		ownLeftover := k.Gateway == g.cfg.Self && !e.Deleted
		if isLink && (ownLeftover || g.removed[k.Site]) {
			g.remove(k.Site)
		}
	}
}

// remove deletes the link of this agent. The last gateway also deletes the copy. The caller holds mu.
func (g *Gateway) remove(site string) {
	g.removed[site] = true
	report := func(err error) {
		if err != nil {
			g.cfg.Log.Error("cannot delete a site that is no longer configured; run '"+
				suggest.Command("gossip sites rm")+"'",
				"site", site, "err", err)
		}
	}
	err := g.cfg.Store.WriteReserved(kv.Write{Key: record.LinkKey(site, g.cfg.Self), Delete: true})
	report(err)

	// Only an agent that is in contact with its cluster can tell whether other gateways remain.
	g.life.Go(func() {
		if !g.awaitCluster() {
			return
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.removed[site] && len(record.Live(g.cfg.Store, record.LinksPrefix(site))) == 0 {
			delete(g.removed, site)
			report(g.deleteAll(site))
		}
	})
}

// awaitCluster waits until the store has the links of all other gateways. It reports false at the stop.
func (g *Gateway) awaitCluster() bool {
	for {
		state, changes := g.cfg.Directory.Watch()
		if state.Local.Confidence.Distrust() == "" {
			return true
		}
		select {
		case <-changes.Local:
		case <-g.life.Done():
			return false
		}
	}
}

func (g *Gateway) deleteAll(site string) error {
	var writes []kv.Write
	for _, e := range record.Live(g.cfg.Store, record.SitePrefix(site)) { // the links come first
		writes = append(writes, kv.Write{Key: e.Key, Delete: true})
	}
	return g.cfg.Store.WriteReserved(writes...)
}

// Forget deletes a site whose gateways are gone.
func (g *Gateway) Forget(name string) error {
	defer g.cfg.Directory.CatchUp()
	state := g.cfg.Directory.Load()
	site := state.Site(name)
	switch {
	case state.Local.Confidence.Distrust() != "":
		return fmt.Errorf("a gateway may still follow the site: %s", state.Local.Confidence.Distrust())
	case site == nil:
		return fmt.Errorf("there is no site %q", name)
	case site.Followed:
		return fmt.Errorf("a gateway still follows the site %s; remove its block from the configuration, and reload", name)
	}
	return g.deleteAll(name)
}
