package catalog

import (
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

const (
	// SweepInterval is the time between two calls of Sweep.
	SweepInterval = 10 * time.Second
	// disputeTime is how long a live member has to publish an instance again that another agent has buried.
	disputeTime = 20 * time.Second
	// orphanMemory is how long entries are buried again that come back from other members.
	orphanMemory = time.Hour
)

// Forget reports that a member was removed from the list.
func (c *Catalog) Forget(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.orphans[node] = time.Now()
}

// dispute reports whether another agent has deleted an instance of a member that it has forgotten, while
// this agent still lists the member. The instance then stays for disputeTime, so that a partition does not
// remove it from the side on which it runs.
func (c *Catalog) dispute(node, id string, e *kv.Entry) bool {
	if !e.Buried() || c.find(node, id) == nil {
		return false
	}
	m, listed := c.cfg.View.Load().Member(node)
	if !listed || m.Status == view.StatusLeft {
		return false
	}

	if c.disputed[e.Key].IsZero() {
		c.disputed[e.Key] = time.Now().Add(disputeTime)
		if m.Status == view.StatusAlive {
			c.cfg.Store.Resend(e)
		}
	}
	return true
}

// unknownNode stands for the buried entry of a node. The tags of a member arrive before its entries, so
// their services would otherwise get traffic although the member is still in maintenance.
var unknownNode = service.Instance{
	Name:   "node",
	Status: service.Critical,
	Output: "the member was forgotten, and has not reported its state since",
}

// setNodeBuried notes whether the entry of a node is buried.
func (c *Catalog) setNodeBuried(changed *edits, node string, buried bool) {
	if _, was := c.buriedNodes[node]; was == buried {
		return
	}
	if buried {
		c.buriedNodes[node] = time.Time{}
	} else {
		delete(c.buriedNodes, node)
	}
	changed.flush()
	changed.lists[node] = c.members[node]
}

// Sweep repeats writes that the store has refused, ends expired disputes, and buries the entries of
// owners that are not members.
func (c *Catalog) Sweep(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unsent {
		c.writeOwn()
	}
	snap := c.cfg.View.Load()
	c.endDisputes(now, snap)
	c.buryOrphans(now, snap)
}

// endDisputes ends the waits for buried entries. An agent buries (deletes) the entries of a member
// that it has forgotten. If this agent still lists that member, it gives the member disputeTime to
// write the entries again.
func (c *Catalog) endDisputes(now time.Time, snap *view.Snapshot) {
	changed := c.edit()
	// A buried instance stays in the view during the wait, and is removed after it.
	for key, until := range c.disputed {
		node, id, _ := serviceOwner(key)
		m, listed := snap.Member(node)
		switch {
		case listed && m.Status == view.StatusFailed:
			// A failed member cannot answer, so its time starts again.
			c.disputed[key] = now.Add(disputeTime)
		case !listed || now.After(until):
			delete(c.disputed, key)
			changed.remove(node, id)
		}
	}

	// If the entry of the node itself is buried, the view has the placeholder unknownNode instead.
	// The placeholder is removed after the wait, or when the store has dropped the tombstone.
	for node, until := range c.buriedNodes {
		m, listed := snap.Member(node)
		tombstoneExpired := c.cfg.Store.Get(serviceKey(node, "")) == nil
		hasDeadline := !until.IsZero()
		overdue := hasDeadline && now.After(until)
		switch {
		case tombstoneExpired || overdue:
			c.setNodeBuried(changed, node, false)
		case !hasDeadline && listed && m.Status == view.StatusAlive:
			// The member has returned, so its time to answer starts.
			c.buriedNodes[node] = now.Add(disputeTime)
		}
	}

	c.register(changed)
}

// buryOrphans deletes the entries of owners that are not members: at once after Forget, and
// otherwise after OrphanTimeout. It deletes nothing while the view of this agent is unreliable.
func (c *Catalog) buryOrphans(now time.Time, snap *view.Snapshot) {
	// Find new orphans, and note when each is due. A new owner also changes the revision of the view,
	// so the search is skipped if the view has members and the same revision as last time.
	if len(snap.Members) == 0 || snap.Rev != c.sweptRev {
		c.sweptRev = snap.Rev
		for node := range c.members {
			if _, listed := snap.Member(node); !listed && c.orphans[node].IsZero() {
				c.orphans[node] = now.Add(c.cfg.OrphanTimeout)
			}
		}
	}
	if len(c.orphans) == 0 {
		return
	}

	// An agent that has lost all others is more likely the one that is gone.
	reliable := snap.Confidence.Distrust() == "" && snap.Count(view.StatusAlive) > 1
	for node, due := range c.orphans {
		_, listed := snap.Member(node)
		buriedLongAgo := c.members[node] == nil && now.Sub(due) > orphanMemory
		switch {
		case listed || buriedLongAgo:
			delete(c.orphans, node)
		case reliable && !now.Before(due):
			c.cfg.Store.Bury(serviceKey(node, ""))
		}
	}
}
