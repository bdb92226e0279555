package session

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
	"github.com/gossip/gossip/terraform-provider/internal/tagowner"
)

// WrongNodeError reports that the agent has another node name than expected.
type WrongNodeError struct{ Want, Got string }

func (e *WrongNodeError) Error() string {
	return fmt.Sprintf("the agent at this address is %s, not %s; nothing was changed", e.Got, e.Want)
}

// tagRun coordinates the resources of one run that change tags. When a resource is renamed,
// Terraform creates the new one and destroys the old one at the same time, in any order. The tags
// must move from one to the other.
type tagRun struct {
	mu       sync.Mutex
	changed  chan struct{}               // closed after the next change
	planned  map[string]string           // tag to the ID of the resource that will set it
	read     map[string]string           // tag to the ID of the resource that owns it in the state
	released map[string]tagowner.Release // tags that a resource releases, as in [tagowner.Others]
}

func newTagRun() *tagRun {
	return &tagRun{
		changed:  make(chan struct{}),
		planned:  map[string]string{},
		read:     map[string]string{},
		released: map[string]tagowner.Release{},
	}
}

// update changes the tables with f, and wakes waiting resources.
func (r *tagRun) update(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
	close(r.changed)
	r.changed = make(chan struct{})
}

// claim registers the tags of a resource in a table. It returns the tags that another resource has
// already registered, sorted.
func (r *tagRun) claim(table map[string]string, id string, keys []string) (others []string) {
	r.update(func() {
		for _, key := range keys {
			if owner, ok := table[key]; ok && owner != id {
				others = append(others, key)
			} else {
				table[key] = id
			}
		}
	})
	slices.Sort(others)
	return others
}

// inTable returns a function that reports whether a table has a tag.
func inTable[V any](r *tagRun, table map[string]V) func(key string) bool {
	return func(key string) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		_, ok := table[key]
		return ok
	}
}

// await waits until all keys satisfy the condition, at most for limit.
func (r *tagRun) await(ctx context.Context, limit time.Duration, keys []string, satisfies func(string) bool) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		r.mu.Lock()
		changed := r.changed
		r.mu.Unlock()

		pending := func(key string) bool { return !satisfies(key) }
		if !slices.ContainsFunc(keys, pending) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

// PlanTags registers the tags that a resource will set. It returns the tags that another resource
// of the same run will also set.
func (a *Agent) PlanTags(id string, keys []string) []string {
	return a.tags.claim(a.tags.planned, id, keys)
}

// ReadTags registers the tags that a resource owns according to the state. It returns the tags that
// another resource also owns. This happens if an apply ended after one resource took a tag and
// before the other one released it.
func (a *Agent) ReadTags(id string, keys []string) []string {
	return a.tags.claim(a.tags.read, id, keys)
}

// Tags returns the name and the tags of the agent.
func (a *Agent) Tags(ctx context.Context) (node string, tags map[string]string, err error) {
	err = a.read(ctx, "read the agent's tags", func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
		defer cancel()
		node, tags, err = ownTags(ctx, c)
		return err
	})
	return node, tags, err
}

func ownTags(ctx context.Context, c *client.Client) (node string, tags map[string]string, err error) {
	status, err := agentstatus.Read(ctx, c)
	return status.Name, status.Tags, err
}

// ChangeTags changes tags of the agent and waits until its member list shows them. Unless node is
// "", the agent must have this name.
//
// When a resource is renamed, the old one hands its tags over: it leaves them on the agent for the
// new one, instead of deleting them.
//
// If the tags may have changed, it returns the name of the agent and the result, also with an
// error. Otherwise changedNode is "", and only result.Remaining is set: it has the tags that other
// resources had handed over to this change, and that still exist.
func (a *Agent) ChangeTags(
	ctx context.Context, node string, change tagowner.Change,
) (changedNode string, result tagowner.Result, err error) {
	if err := a.handOver(ctx, change); err != nil {
		return "", result, err
	}

	a.changing.Lock()
	defer a.changing.Unlock()
	others := tagowner.Others{Wanted: inTable(a.tags, a.tags.planned)}
	a.tags.update(func() { others.Released = maps.Clone(a.tags.released) })

	err = a.read(ctx, "change the agent's tags", func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
		defer cancel()
		name, now, err := ownTags(ctx, c)
		if err != nil {
			return err
		}
		if node != "" && name != node {
			return finalError{&WrongNodeError{Want: node, Got: name}}
		}

		next, err := change.Plan(now, others)
		if err == nil {
			err = sendTags(ctx, c, next)
		}

		_, conflict := errors.AsType[*tagowner.ConflictError](err)
		if conflict || (&Error{Err: err}).Refused() {
			remaining, undoErr := undoHandover(ctx, c, change, now, others)
			result.Remaining = append(result.Remaining, remaining...)
			return finalError{errors.Join(err, undoErr)}
		}

		// Even after a network error, the agent may have set the tags. A retry would then find
		// them, and report a conflict. To prevent that, this try hands its tags over to the next.
		changedNode = name
		result = next
		thisTry := tagowner.Change{Owned: next.Owned}
		maps.Copy(others.Released, thisTry.Released())
		return err
	})

	// If nothing was set, withdraw the claim to the new tags. Otherwise their old resource would
	// leave them on the agent when it is destroyed later.
	if changedNode == "" {
		a.tags.update(func() {
			for _, key := range change.Taken() {
				delete(a.tags.planned, key)
			}
		})
	}
	if err != nil {
		return changedNode, result, err
	}
	return changedNode, result, a.awaitTags(ctx, changedNode, result)
}

// undoHandover cleans up after a rejected change. The tags that were handed over to it have no
// owner, so it deletes or restores them, as their old resources would have done. It returns those
// that still exist. now has the present tags of the agent.
func undoHandover(
	ctx context.Context, c *client.Client, change tagowner.Change, now map[string]string, others tagowner.Others,
) (remaining []string, err error) {
	noOthers := tagowner.Others{Wanted: func(string) bool { return false }}
	undo, _ := change.Undo(others).Plan(now, noOthers) // releasing tags causes no conflicts
	if err := sendTags(ctx, c, undo); err != nil {
		return nil, err
	}
	return undo.Remaining, nil
}

// awaitTags waits until the member list of the agent, whose name is node, shows the changed tags.
func (a *Agent) awaitTags(ctx context.Context, node string, result tagowner.Result) error {
	return poll.Until(ctx, 50*time.Millisecond, poll.MinTry, func(ctx context.Context) (bool, error) {
		view, err := a.View(ctx)
		if err != nil {
			return false, err
		}
		if self, _ := view.Member(node); !result.Shown(self.Tags) {
			return false, fmt.Errorf("the member list of the agent %s does not show the new tags", node)
		}
		return true, nil
	})
}

// sendTags sends the change to the agent, unless it is empty.
func sendTags(ctx context.Context, c *client.Client, change tagowner.Result) error {
	if len(change.Set) == 0 && len(change.Delete) == 0 {
		return nil
	}
	return c.UpdateTags(ctx, change.Set, change.Delete)
}

// handOver lets tags move from one resource to another, as in a rename, in whichever order
// Terraform applies the two. It registers the tags that this change gives up, and waits briefly for
// the other resource.
func (a *Agent) handOver(ctx context.Context, change tagowner.Change) error {
	released := change.Released()
	taken := change.Taken()
	a.tags.update(func() { maps.Copy(a.tags.released, released) })

	// If tags that this change takes exist already, wait for their old resource to release them.
	if len(taken) > 0 {
		_, now, err := a.Tags(ctx)
		if err != nil {
			return err
		}
		var existing []string
		for _, key := range taken {
			if _, exists := now[key]; exists {
				existing = append(existing, key)
			}
		}
		a.tags.await(ctx, a.cfg.Handover, existing, inTable(a.tags, a.tags.released))
	}

	// Wait for a new resource to claim the tags that this change gives up.
	releasedKeys := slices.Collect(maps.Keys(released))
	a.tags.await(ctx, a.cfg.Handover/4, releasedKeys, inTable(a.tags, a.tags.planned))
	return nil
}
