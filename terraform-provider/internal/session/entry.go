package session

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// EntryConflictError reports that an entry does not have the version that a change requires.
type EntryConflictError struct {
	Key  string
	Want uint64    // 0 if the entry must not exist
	Have api.Entry // without a version if the entry does not exist
}

func (e *EntryConflictError) Error() string {
	present := fmt.Sprintf("version %d, written by %s at %s", e.Have.Version, e.Have.Writer, e.Have.Time.Format(time.RFC3339))
	switch {
	case e.Have.Version == 0:
		return fmt.Sprintf("the entry %q was deleted since the plan, which expected version %d; nothing was changed", e.Key, e.Want)
	case e.Want == 0:
		return fmt.Sprintf("the entry %q already exists: %s; nothing was changed", e.Key, present)
	}
	return fmt.Sprintf("the entry %q has changed since the plan: it has %s, but the plan expected version %d; nothing was changed",
		e.Key, present, e.Want)
}

// Entry reads an entry of the key-value store. ok is false if it does not exist. During a rollout,
// it returns the stable value, so that a plan does not depend on the agent that is asked.
func (a *Agent) Entry(ctx context.Context, key string) (entry api.Entry, ok bool, err error) {
	err = a.read(ctx, fmt.Sprintf("read the entry %q", key), func(ctx context.Context, c *client.Client) (err error) {
		entry, ok, err = c.KVGetStable(ctx, key)
		return err
	})
	return entry, ok, err
}

// Entries is like Entry, for all entries whose keys begin with prefix, sorted by key. The token must
// be allowed to read all such keys.
func (a *Agent) Entries(ctx context.Context, prefix string) (entries []api.Entry, err error) {
	err = a.read(ctx, "read the entries", func(ctx context.Context, c *client.Client) (err error) {
		if entries, err = c.KVListStable(ctx, prefix); err != nil {
			return err
		}
		return c.CheckEntries(ctx, prefix, true)
	})
	return entries, err
}

// WriteEntry writes an entry. If the entry does not have the version write.If, it returns an
// [*EntryConflictError]. An entry that another resource of this run releases is no conflict.
func (a *Agent) WriteEntry(ctx context.Context, write api.KVWrite) (resp api.KVWriteResponse, err error) {
	readErr := a.takeEntry(ctx, write, func(write api.KVWrite) bool {
		resp, err = a.changeEntry(ctx, write)
		return err == nil
	})
	return resp, cmp.Or(readErr, err)
}

// takeEntry claims an entry for one resource, and calls change to write it. If change returns true,
// no other resource of this run deletes the entry afterwards. The error is that of reading the
// entry.
//
// When a resource is renamed, the new one writes the entry while the old one deletes it, in any
// order. write.If is the version that the entry must have for the write; 0 means that it must not
// exist. takeEntry adapts that condition, so that a rename causes no conflict.
//
// Terraform shows a creation nothing of the resource that it replaces, so create_before_destroy
// counts as another owner.
func (a *Agent) takeEntry(ctx context.Context, write api.KVWrite, change func(api.KVWrite) (keep bool)) error {
	o := a.EntryObject(write.Key)

	present, exists, err := a.Entry(ctx, write.Key)
	if err != nil {
		return err
	}
	write.Flags = present.Flags // the resource has no argument for them

	// A destroy leaves a protected entry behind, so a new resource with its value adopts it. Any other
	// entry may belong to another client, which would lose it when this resource is destroyed.
	occupied := exists && write.If != nil && *write.If == 0
	if occupied && present.Protected && bytes.Equal(present.Value, write.Value) {
		write.If = &present.Version
		occupied = false
	}
	if occupied {
		// This may be a rename, so wait briefly for Terraform to begin destroying the old resource.
		o.released.await(ctx, o.handover)
	}

	o.Take(func() bool {
		switch {
		case o.removed && write.If != nil:
			// The old resource has deleted the entry. Version 0 requires that it does not exist.
			write.If = new(uint64)
		case occupied && o.deletion != nil:
			// The old resource is being destroyed, but has not deleted the entry. Overwrite the
			// entry on the condition that its deletion would have had.
			write.If = o.deletion.If
		}
		keep := change(write)

		// The write may have failed because the old resource has not released the entry yet. Record
		// that, so that its later destruction does not leave the cluster without the entry.
		o.refused = occupied && o.deletion == nil && !keep
		return keep
	})
	return nil
}

// DeleteEntry deletes an entry, unless another resource of this run writes it. The condition is that
// of WriteEntry. Deleting an entry that does not exist is not an error. A protected entry stays, and the
// error is [api.ErrProtected], unless evenProtected is true.
func (a *Agent) DeleteEntry(ctx context.Context, write api.KVWrite, evenProtected bool) (resp api.KVWriteResponse, err error) {
	write.Delete = true
	a.LeaveEntry(write) // lets the new resource of a rename take the entry over

	o := a.EntryObject(write.Key)
	err = o.Release(ctx, func() (err error) {
		if o.refused {
			return unfinishedRename(fmt.Sprintf("the entry %q", write.Key))
		}

		resp, err = a.changeEntry(ctx, write)
		if !evenProtected || !errors.Is(err, api.ErrProtected) {
			return err
		}

		// Remove the protection and try again. If that fails too, restore the protection.
		if _, err = a.ProtectEntry(ctx, write.Key, false); err != nil {
			return err
		}
		if resp, err = a.changeEntry(ctx, write); err != nil {
			_, restoreErr := a.ProtectEntry(ctx, write.Key, true)
			return errors.Join(err, restoreErr)
		}
		return nil
	})
	return resp, err
}

// SkipDeletion is LeaveEntry for a replacement whose new resource overwrites the entry. version is that
// of the old resource.
func (a *Agent) SkipDeletion(write api.KVWrite, version uint64) {
	o := a.EntryObject(write.Key)
	o.mu.Lock()
	o.replaced = &version
	o.mu.Unlock()
	a.LeaveEntry(write)
}

// SkippedDeletion returns the version that SkipDeletion has got in this run, if any.
func (a *Agent) SkippedDeletion(key string) (version uint64, ok bool) {
	o := a.EntryObject(key)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.replaced == nil {
		return 0, false
	}
	return *o.replaced, true
}

// LeaveEntry lets another resource of this run take an entry, with the condition of write.
func (a *Agent) LeaveEntry(write api.KVWrite) {
	o := a.EntryObject(write.Key)
	o.mu.Lock()
	o.deletion = &write
	o.mu.Unlock()
	o.released.set()
}

// CanProtect returns an error if the agent does not know protected keys.
func (a *Agent) CanProtect(ctx context.Context, key string) error {
	return a.read(ctx, fmt.Sprintf("protect the entry %q", key), func(ctx context.Context, c *client.Client) error {
		_, err := c.KVProtected(ctx, api.KVProtectedRequest{Prefix: key, Stale: true})
		return err
	})
}

// ProtectEntry sets or removes the mark of a key that only rollouts may change.
func (a *Agent) ProtectEntry(ctx context.Context, key string, on bool) (warnings []string, err error) {
	op := fmt.Sprintf("change the protection of the entry %q", key)
	err = a.read(ctx, op, func(ctx context.Context, c *client.Client) error {
		resp, err := c.KVProtect(ctx, api.KVProtectRequest{Key: key, Remove: !on})
		warnings = resp.Warnings
		if !on && errors.Is(err, ErrUnsupported) {
			return nil // this agent has no protection to remove
		}
		return err
	})
	return warnings, err
}

// changeEntry sends a write or a deletion, and repeats it after network errors. It returns an
// [*EntryConflictError] if the agent refuses because the entry does not have the version write.If.
func (a *Agent) changeEntry(ctx context.Context, write api.KVWrite) (resp api.KVWriteResponse, err error) {
	sentBefore := false // an earlier try may have reached the agent
	op := fmt.Sprintf("change the entry %q", write.Key)
	err = a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
		resp, err = c.KVWrite(ctx, write)
		_, refused := errors.AsType[*client.RemoteError](err)
		mayBeConflict := refused && write.If != nil && !errors.Is(err, api.ErrProtected)
		if !mayBeConflict {
			sentBefore = true
			return err
		}

		// Read the entry to find out whether the condition has caused the refusal.
		current, exists, readErr := c.KVGetStable(ctx, write.Key)
		switch {
		case readErr != nil, current.Version == *write.If:
			return err // the entry cannot be read, or the condition was met
		case write.Delete && !exists:
			return nil // the entry is gone already
		case sentBefore && exists && bytes.Equal(current.Value, write.Value):
			// The earlier try has succeeded, and only its response was lost.
			resp, err = c.KVChange(ctx, api.KVWriteRequest{Confirm: []string{write.Key}})
			resp.Entries = []api.Entry{current}
			return err
		}
		return finalError{&EntryConflictError{Key: write.Key, Want: *write.If, Have: current}}
	})
	return resp, err
}

// EntryStatus waits until all members have a version of an entry and their handlers have succeeded,
// at most for wait. It returns the state of all members.
func (a *Agent) EntryStatus(
	ctx context.Context, key string, version uint64, wait time.Duration,
) (status api.KVStatusResponse, err error) {
	op := fmt.Sprintf("ask the members for the entry %q", key)
	err = a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
		status, err = c.KVStatus(ctx, api.KVStatusRequest{Key: key, Wait: wait, Handled: true, Version: version})
		return err
	})
	return status, err
}
