// Package catalog owns the registered services of the cluster. Each agent publishes its instances
// as entries _service/NODE/ID, and adds those of all members to its view.
//
// Only the owner changes its instances. The instances of a forgotten member leave the view with it.
// Its entries are buried later to free their space.
//
// Deleting these entries only locally would make the digests differ, and the next comparison would
// bring them back. So all agents create the same tombstone, one version above the entry. An agent
// that still lists the owner recognises it, pushes it, and keeps the instance until the owner
// writes the entry again or confirms the deletion. An agent that is alone or isolated buries
// nothing. While the entry of a node is buried, the services of its tags get no traffic: the member
// may return in maintenance.
package catalog

import (
	"cmp"
	"slices"
	"sort"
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

	mu        sync.Mutex
	parser    Parser
	members   map[string][]service.Instance // by name; sorted by ID, and shared with the view
	disputed  map[string]time.Time          // by key: until when a buried instance is kept
	unknown   map[string]time.Time          // by owner of a buried node: until when it may answer; zero while it is away
	orphans   map[string]time.Time          // by owner: when to bury its entries
	own       map[string][]byte             // by key; nil until the first Publish
	published []service.Instance            // what own was made from, sorted by ID
	unsent    bool                          // the store has refused some of own
	verified  bool                          // the store had all of own, and has reported each change since
	swept     uint64                        // revision of the view in which orphans were last searched
}

// New adds the services of the store to the view, and follows the store until that stops. Call Sweep
// every SweepInterval.
func New(cfg Config) *Catalog {
	c := &Catalog{
		cfg:      cfg,
		members:  map[string][]service.Instance{},
		disputed: map[string]time.Time{},
		orphans:  map[string]time.Time{},
		unknown:  map[string]time.Time{},
	}
	c.catchUp = cfg.Store.Follow(Prefix, c.apply)
	return c
}

// apply passes changed entries to the view. With all, other entries do not exist.
func (c *Catalog) apply(changes []*kv.Entry, all bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := c.edit()
	corrected := false
	if all {
		c.verified = false
		c.dropExpired(changed)
		changed.flush()
	} else {
		slices.SortFunc(changes, func(a, b *kv.Entry) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
		})
	}
	for _, e := range changes {
		node, id, ok := serviceOwner(e.Key)
		if node == c.cfg.Self && !c.isOwn(e) { // it is from an earlier run, or from another member
			if !corrected {
				corrected = true
				c.writeOwn()
			}
			e = cmp.Or(c.cfg.Store.Get(e.Key), e)
		}
		if ok && e.Writer == node && !c.dispute(node, id, e) {
			c.set(changed, node, id, e)
		}
		if ok && id == "" && node != c.cfg.Self {
			c.setUnknown(changed, node, e.Buried())
		}
	}
	c.register(changed)
}

// edits collects changes of instances. Those of one member should follow each other.
type edits struct {
	members map[string][]service.Instance // Catalog.members
	lists   map[string][]service.Instance // those that have changed
	node    string
	pending []service.Instance // of node; one without a name is removed
}

func (c *Catalog) edit() *edits {
	return &edits{members: c.members, lists: map[string][]service.Instance{}}
}

func (e *edits) set(node string, i service.Instance) {
	if node != e.node {
		e.flush()
	}
	e.node, e.pending = node, append(e.pending, i)
}

func (e *edits) remove(node, id string) { e.set(node, service.Instance{ID: id}) }

func (e *edits) flush() {
	if len(e.pending) == 0 {
		return
	}
	list := edited(e.members[e.node], e.pending)
	e.lists[e.node], e.members[e.node], e.pending = list, list, e.pending[:0]
	if len(list) == 0 {
		delete(e.members, e.node)
	}
}

// find returns an instance, or nil. The caller holds mu, as for all unexported methods but apply.
func (c *Catalog) find(node, id string) *service.Instance {
	list := c.members[node]
	if at, found := search(list, id); found {
		return &list[at]
	}
	return nil
}

func search(list []service.Instance, id string) (at int, found bool) {
	at = sort.Search(len(list), func(i int) bool { return list[i].ID >= id })
	return at, at < len(list) && list[at].ID == id
}

// dropExpired removes the instances whose tombstones have expired unseen.
func (c *Catalog) dropExpired(changed *edits) {
	for node, instances := range c.members {
		for i := range instances {
			if key := serviceKey(node, instances[i].ID); c.cfg.Store.Get(key) == nil && c.disputed[key].IsZero() {
				changed.remove(node, instances[i].ID)
			}
		}
	}
}

// set applies an entry of its owner.
func (c *Catalog) set(changed *edits, node, id string, e *kv.Entry) {
	delete(c.disputed, e.Key)
	old := c.find(node, id)
	if !e.Deleted {
		instance, err := c.parser.Parse(id, e.Value)
		if err == nil {
			if old == nil || !old.Equal(instance) {
				changed.set(node, instance)
			}
			return
		}
		c.cfg.Log.Warn("ignoring a service of a member", "member", node, "id", id, "err", err)
	}
	if old != nil {
		changed.remove(node, id)
	}
}

// register publishes changes in one revision of the view.
func (c *Catalog) register(changed *edits) {
	changed.flush()
	for node, list := range changed.lists {
		if _, unknown := c.unknown[node]; unknown && c.find(node, "") == nil {
			changed.lists[node] = slices.Concat([]service.Instance{unknownNode}, list)
		}
	}
	c.cfg.View.Register(changed.lists)
}

// edited returns a new list with changes, which it sorts. Of two changes of an instance, the later one counts.
func edited(list, changes []service.Instance) []service.Instance {
	slices.SortStableFunc(changes, func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })
	size := len(list)
	for i := range changes {
		if _, found := search(list, changes[i].ID); !found {
			size++
		}
	}
	next := make([]service.Instance, 0, size)
	for i, change := range changes {
		at, found := search(list, change.ID)
		next = append(next, list[:at]...)
		list = list[at:]
		if found {
			list = list[1:]
		}
		if last := i+1 == len(changes) || changes[i+1].ID != change.ID; last && change.Name != "" {
			next = append(next, change)
		}
	}
	return append(next, list...)
}

// Entry returns the entry of an instance, or nil. When it returns, the view has at least that version.
func (c *Catalog) Entry(node, id string) *kv.Entry {
	defer c.catchUp()
	return c.cfg.Store.Get(serviceKey(node, id))
}
