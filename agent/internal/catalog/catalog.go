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

// Catalog keeps the instances in the view equal to the entries in the store, and the entries of
// this agent equal to its instances. It is safe for concurrent use.
//
// Callers of its unexported methods hold mu, except for apply and resendOwn.
type Catalog struct {
	cfg     Config
	catchUp func()

	mu     sync.Mutex
	parser Parser
	// members has the instances of each member by its name. The lists are shared with the view.
	members map[string]*view.Instances
	// disputed has, by key, the time until which a buried instance of a listed member is kept.
	disputed map[string]time.Time
	// buriedNodes has the members whose node entry is buried, each with the deadline for writing that
	// entry again. The time is zero while the member is away.
	buriedNodes map[string]time.Time
	// orphans has the owners that are not members, each with the time at which to bury its entries.
	orphans map[string]time.Time

	own      map[string][]byte // the wanted entries of this agent, by key; nil until the first Publish
	ownSize  int               // bytes of the keys and values of own
	unsent   bool              // the store has refused some entries of own
	verified bool              // the store had all entries of own, and has reported each change since
	sweptRev uint64            // revision of the view in which orphans were last searched
}

// New adds the services of the store to the view, and follows the store until that stops. Call Sweep
// every SweepInterval.
func New(cfg Config) *Catalog {
	c := &Catalog{
		cfg:         cfg,
		members:     map[string]*view.Instances{},
		disputed:    map[string]time.Time{},
		orphans:     map[string]time.Time{},
		buriedNodes: map[string]time.Time{},
	}
	c.catchUp = cfg.Store.Follow(Prefix, c.apply)
	return c
}

// apply passes changed entries to the view, and overwrites entries of this agent that differ from
// what it has published. If all is set, changes lists every entry of the store.
func (c *Catalog) apply(changes []*kv.Entry, all bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	pending := c.edit()
	if all {
		// Changes may have been missed, so it is not certain that the store has this agent's entries.
		c.verified = false
		c.dropExpired(pending)
		pending.flush()
	} else {
		// pending takes the changes of one member at a time. Sorting by key groups them, and puts
		// the newest version of a key last.
		slices.SortFunc(changes, func(a, b *kv.Entry) int {
			return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(a.Version, b.Version))
		})
	}

	ownRewritten := false
	for _, e := range changes {
		node, id, validKey := serviceOwner(e.Key)

		// A wrong entry of this agent is from an earlier run, or from another member. One call of
		// writeOwn corrects all of them. The view gets the corrected entry.
		if node == c.cfg.Self && !c.matchesOwn(e) {
			if !ownRewritten {
				ownRewritten = true
				c.writeOwn()
			}
			if corrected := c.cfg.Store.Get(e.Key); corrected != nil {
				e = corrected
			}
		}

		if validKey {
			c.applyEntry(pending, node, id, e)
		}
	}

	c.register(pending)
}

// applyEntry adds one changed entry to the pending changes of the view. The entry belongs to the
// member node, its owner. An entry is buried if another agent has deleted it, because that agent has
// forgotten the owner.
func (c *Catalog) applyEntry(pending *edits, node, id string, e *kv.Entry) {
	// Only the owner may change an instance. If the entry is buried, but this agent still lists
	// the owner, the instance stays for a while, so that the owner can write it again.
	if e.Writer == node {
		keptDespiteBurial := c.dispute(node, id, e)
		if !keptDespiteBurial {
			c.set(pending, node, id, e)
		}
	}

	// The entry without an ID describes the member itself, for example its maintenance.
	isNodeEntry := id == ""
	if isNodeEntry && node != c.cfg.Self {
		c.setNodeBuried(pending, node, e.Buried())
	}
}

// edits collects changes of instances. If the changes of one member follow each other, they make only
// one new list.
type edits struct {
	members map[string]*view.Instances // the same map as Catalog.members
	lists   map[string]*view.Instances // the lists that have changed, by member
	node    string                     // the member to which pending belongs
	pending []service.Instance         // changes before flush; an instance without a name is a removal
}

func (c *Catalog) edit() *edits {
	return &edits{members: c.members, lists: map[string]*view.Instances{}}
}

func (e *edits) set(node string, i service.Instance) {
	if node != e.node {
		e.flush()
	}
	e.node = node
	e.pending = append(e.pending, i)
}

func (e *edits) remove(node, id string) { e.set(node, service.Instance{ID: id}) }

// flush applies the pending changes to the list of their member.
func (e *edits) flush() {
	if len(e.pending) == 0 {
		return
	}

	list := e.members[e.node].With(e.pending...)
	e.lists[e.node] = list
	e.members[e.node] = list
	e.pending = e.pending[:0]
	if list == nil {
		delete(e.members, e.node)
	}
}

// find returns an instance, or nil.
func (c *Catalog) find(node, id string) *service.Instance { return c.members[node].Find(id) }

// dropExpired removes the instances that have no entry, because their tombstones expired before the
// catalog saw them. Disputed instances stay.
func (c *Catalog) dropExpired(changed *edits) {
	for node, list := range c.members {
		instances := list.All()
		for i := range instances {
			key := serviceKey(node, instances[i].ID)
			if c.cfg.Store.Get(key) == nil && c.disputed[key].IsZero() {
				changed.remove(node, instances[i].ID)
			}
		}
	}
}

// set applies an entry that its owner has written. An invalid entry counts as a deletion.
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

// register publishes changes in one revision of the view. A member whose node entry is buried gets
// unknownNode in its place.
func (c *Catalog) register(changed *edits) {
	changed.flush()
	for node, list := range changed.lists {
		if _, unknown := c.buriedNodes[node]; unknown && c.find(node, "") == nil {
			changed.lists[node] = view.NewInstances(slices.Concat([]service.Instance{unknownNode}, list.All()))
		}
	}
	c.cfg.View.RegisterLists(changed.lists)
}

// Entry returns the entry of an instance, or nil. When it returns, the view has at least that version.
func (c *Catalog) Entry(node, id string) *kv.Entry {
	defer c.catchUp()
	return c.cfg.Store.Get(serviceKey(node, id))
}
