// Package catalog owns the registered services of the cluster. Each agent publishes its instances as
// entries _service/NODE/ID, and adds those of all members to its view.
//
// Only the owner changes its instances. The instances of a forgotten member leave the view with it.
// Its entries are buried later to free their space, but a burial is only an opinion: an agent that
// still lists the member keeps the instance until the owner has answered.
package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Store has the entries; see package entries.
type Store interface {
	kv.Reader
	Follow(prefix string, apply func(changes []*kv.Entry, all bool)) (catchUp func())
	WriteReserved(...kv.Write) error
	Bury(prefix string)
	Resend(*kv.Entry)
}

// Config sets up a Catalog.
type Config struct {
	Self  string
	Store Store
	View  *view.Store
	// OrphanTimeout is how long entries are kept whose owner this agent has never seen.
	OrphanTimeout time.Duration
	Log           hclog.Logger
}

// Catalog connects the store and the view. Safe for concurrent use.
type Catalog struct {
	cfg     Config
	catchUp func()

	mu       sync.Mutex
	members  map[string]map[string]service.Instance // by name and ID
	disputed map[string]time.Time                   // by key: until when a buried instance is kept
	orphans  map[string]time.Time                   // by owner: when to bury its entries
	own      map[string][]byte                      // by key; nil until the first Publish
	unsent   bool                                   // the store has refused some of own
}

// New adds the services of the store to the view, and follows the store until that stops. Call Sweep
// every SweepInterval.
func New(cfg Config) *Catalog {
	c := &Catalog{
		cfg: cfg, members: map[string]map[string]service.Instance{},
		disputed: map[string]time.Time{}, orphans: map[string]time.Time{},
	}
	c.catchUp = cfg.Store.Follow(Prefix, c.apply)
	return c
}

// apply passes changed entries to the view. With all, other entries do not exist.
func (c *Catalog) apply(changes []*kv.Entry, all bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed, corrected := map[string]bool{}, false
	if all {
		c.dropExpired(changed)
	}
	for _, e := range changes {
		node, id, ok := serviceOwner(e.Key)
		if node == c.cfg.Self { // the entry may be from an earlier run, or from another member
			if !corrected {
				corrected = true
				c.writeOwn()
			}
			e = cmp.Or(c.cfg.Store.Get(e.Key), e)
		}
		if ok && e.Writer == node && !c.dispute(node, id, e) && c.set(node, id, e) {
			changed[node] = true
		}
	}
	c.register(changed)
}

// dropExpired removes the instances whose tombstones have expired unseen. The caller holds mu, as
// for all unexported methods but apply.
func (c *Catalog) dropExpired(changed map[string]bool) {
	for node, instances := range c.members {
		for id := range instances {
			if key := serviceKey(node, id); c.cfg.Store.Get(key) == nil && c.disputed[key].IsZero() {
				delete(instances, id)
				changed[node] = true
			}
		}
	}
}

// set applies an entry of its owner, and reports whether it concerns an instance.
func (c *Catalog) set(node, id string, e *kv.Entry) bool {
	_, had := c.members[node][id]
	delete(c.members[node], id)
	delete(c.disputed, e.Key)
	if e.Deleted {
		return had
	}
	instance, err := parseInstance(id, e.Value)
	if err != nil {
		c.cfg.Log.Warn("ignoring a service of a member", "member", node, "id", id, "err", err)
		return had
	}
	if c.members[node] == nil {
		c.members[node] = map[string]service.Instance{}
	}
	c.members[node][id] = instance
	return true
}

// register publishes the instances of members in one revision of the view.
func (c *Catalog) register(nodes map[string]bool) {
	lists := make(map[string][]service.Instance, len(nodes))
	for node := range nodes {
		if lists[node] = c.instances(node); len(lists[node]) == 0 {
			delete(c.members, node)
		}
	}
	c.cfg.View.Register(lists)
}

func (c *Catalog) instances(node string) []service.Instance {
	return slices.SortedFunc(maps.Values(c.members[node]), func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })
}

// Entry returns the entry of an instance, or nil. When it returns, the view has at least that version.
func (c *Catalog) Entry(node, id string) *kv.Entry {
	defer c.catchUp()
	return c.cfg.Store.Get(serviceKey(node, id))
}
