package backend

import (
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// KVWrite changes entries, all or none.
func (s Session) KVWrite(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	if len(req.Writes) == 0 {
		return api.KVWriteResponse{Entries: []api.Entry{}}, s.allowSome(access.Change, access.Entries, "")
	}
	keys := make([]string, len(req.Writes))
	operation := writeName(req.Writes[0])
	for i, w := range req.Writes {
		keys[i] = w.Key
		if writeName(w) != operation {
			operation = "kv-write"
		}
	}
	if err := s.allowWrite(keys, req.Force); err != nil {
		return api.KVWriteResponse{}, err
	}
	for _, w := range req.Writes {
		if w.Prefix {
			if err := s.allowAll(access.Change, access.Entries, w.Key); err != nil {
				return api.KVWriteResponse{}, err
			}
		}
		if err := s.askOwners(w); err != nil {
			return api.KVWriteResponse{}, err
		}
	}
	resp, err := s.b.writeEntries(ctx, req)
	return resp, s.changed(operation, err, keys...)
}

func writeName(w api.KVWrite) string {
	switch {
	case w.Prefix:
		return "kv-delete-prefix"
	case w.Delete:
		return "kv-delete"
	default:
		return "kv-put"
	}
}

// allowWrite checks keys, and that a caller who writes despite a freeze or a mark could also end a freeze.
func (s Session) allowWrite(keys []string, force bool) error {
	if err := s.allow(access.Change, access.Entries, keys...); err != nil || !force {
		return err
	}
	return s.allow(access.Change, access.Store, "")
}

// writeEntries is a plain write, which wins over rollouts. The response names the keys of rollouts
// that it has changed.
func (b *Backend) writeEntries(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	rollouts := b.cfg.Rollouts.Keys()
	unmarked := map[string]bool{}
	marked := ""
	for _, w := range req.Writes {
		if w.Protect {
			unmarked[w.Key] = !b.cfg.Entries.Protected(w.Key)
			marked = w.Key
		}
	}
	resp, err := b.cfg.Entries.Write(ctx, req)
	if err != nil {
		return resp, err
	}
	if unsynced := b.cfg.Entries.Synced(); unsynced != nil && len(resp.Entries) > len(resp.Unchanged) {
		resp.Warnings = append(resp.Warnings, "this write also wins over a freeze or a protection that this agent has missed: "+unsynced.Error())
	}
	b.awaitOwners(req.Writes)
	var forced, rolledOut []string
	for _, e := range resp.Entries {
		if slices.Contains(resp.Unchanged, e.Key) {
			continue
		}
		running, known := rollouts[e.Key]
		if running != "" {
			resp.Superseded = append(resp.Superseded, e.Key)
		}
		if req.Force && !unmarked[e.Key] && b.cfg.Entries.Protected(e.Key) {
			forced = append(forced, e.Key)
		} else if known && running == "" && !slices.Contains(req.Warned, e.Key) {
			rolledOut = append(rolledOut, e.Key)
		}
	}
	if len(forced) > 0 {
		overridden := "the protection of " + phrase.Quoted(forced)
		if b.cfg.Entries.Frozen() {
			overridden = "the freeze and " + overridden
		}
		resp.Warnings = append(resp.Warnings, "this write has overridden "+overridden+"; all members get the change at once")
	}
	if len(rolledOut) > 0 {
		resp.Warnings = append(resp.Warnings, RolledOutWarning(rolledOut))
	}
	if marked != "" {
		resp.Warnings = append(resp.Warnings, b.confirmMark(ctx, marked)...)
	}
	return resp, nil
}

// RolledOutWarning is the warning for a plain write of keys that have no mark, but have had rollouts.
func RolledOutWarning(keys []string) string {
	return "all members get this change at once, although rollouts have changed " + phrase.Quoted(slices.Sorted(slices.Values(keys))) +
		" before; use 'gossip rollout start', and prevent such writes with 'gossip kv protect'"
}

// writeInternal saves entries that have a meaning for the agent. It returns when they have taken effect.
func (b *Backend) writeInternal(ctx context.Context, writes ...api.KVWrite) error {
	cfg := b.cfg
	if err := cfg.Entries.Ready(); err != nil {
		return UnavailableError{err}
	}
	resp, err := cfg.Entries.Write(ctx, api.KVWriteRequest{Writes: writes})
	b.awaitOwners(writes)
	if err == nil && resp.Unsaved != "" {
		err = fmt.Errorf("%w: %s", atomicfile.ErrNotSaved, resp.Unsaved)
	}
	if err != nil {
		return UnavailableError{err}
	}
	return nil
}
