package backend

import (
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// KVWrite changes entries, all or none.
func (s Session) KVWrite(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	if len(req.Confirm) > 0 {
		if err := s.allow(access.Change, access.Entries, req.Confirm...); err != nil {
			return api.KVWriteResponse{}, err
		}
		if len(req.Writes) == 0 {
			return s.b.cfg.Entries.Write(ctx, req)
		}
	}
	if len(req.Writes) == 0 {
		return api.KVWriteResponse{Entries: []api.Entry{}}, s.allowSome(access.Change, access.Entries, "")
	}

	// The audit log gets the kind of the writes, or "kv-write" if they are mixed.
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
	return resp, s.logChange(operation, err, keys...)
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

// allowWrite checks that the caller may write keys. A forced write overrides a freeze or a
// protection, so it also needs the right to end a freeze.
func (s Session) allowWrite(keys []string, force bool) error {
	if err := s.allow(access.Change, access.Entries, keys...); err != nil || !force {
		return err
	}
	return s.allow(access.Change, access.Store, "")
}

// writeEntries changes entries on all members at once, without a rollout. That supersedes the
// running rollouts of these keys, which the response lists. The response also warns about each
// safeguard that the write has bypassed.
func (b *Backend) writeEntries(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	// Note the rollouts and protections as they are before the write.
	rollouts := b.cfg.Deploys.Keys()
	newlyProtected := map[string]bool{}
	lastProtected := ""
	for _, w := range req.Writes {
		if w.Protect {
			newlyProtected[w.Key] = !b.cfg.Entries.Protected(w.Key)
			lastProtected = w.Key
		}
	}

	resp, err := b.cfg.Entries.Write(ctx, req)
	if err != nil {
		return resp, err
	}
	changedSome := len(resp.Entries) > len(resp.Unchanged)
	if errUnsynced := b.cfg.Entries.Synced(); errUnsynced != nil && changedSome {
		resp.Warnings = append(resp.Warnings,
			"this write also overrides any freeze or protection that this agent has missed: "+errUnsynced.Error())
	}
	b.awaitOwners(req.Writes)
	b.reportBypasses(req, &resp, rollouts, newlyProtected)

	// If the write protects keys, wait until the members know the last of these protections.
	if lastProtected != "" {
		resp.Warnings = append(resp.Warnings, b.confirmMark(ctx, lastProtected)...)
	}
	return resp, nil
}

// reportBypasses adds to the response of a write which safeguards it has bypassed:
//   - A key with a running rollout is listed as superseded.
//   - A protected key causes a warning, unless this very write has protected it (newlyProtected).
//   - A key that rollouts have changed in the past causes a warning, unless the client has shown it.
//
// rollouts is the result of Deploys.Keys from before the write.
func (b *Backend) reportBypasses(
	req api.KVWriteRequest, resp *api.KVWriteResponse, rollouts map[string]string, newlyProtected map[string]bool,
) {
	var forced, rolledOut []string
	for _, e := range resp.Entries {
		if slices.Contains(resp.Unchanged, e.Key) {
			continue
		}
		runningID, hasRollouts := rollouts[e.Key]
		if runningID != "" {
			resp.Superseded = append(resp.Superseded, e.Key)
		}

		overridesProtection := req.Force && !newlyProtected[e.Key] && b.cfg.Entries.Protected(e.Key)
		rolledOutBefore := hasRollouts && runningID == ""
		if overridesProtection {
			forced = append(forced, e.Key)
		} else if rolledOutBefore && !slices.Contains(req.Warned, e.Key) {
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
}

// RolledOutWarning is the warning for a plain write of keys that have no mark, but have had rollouts.
func RolledOutWarning(keys []string) string {
	sorted := slices.Sorted(slices.Values(keys))
	return "all members get this change at once, although rollouts have changed " + phrase.Quoted(sorted) +
		" before; use '" + suggest.Command("gossip rollout start") +
		"', and prevent such writes with '" + suggest.Command("gossip kv protect") + "'"
}

// writeInternal saves entries that have a meaning for the agent. It returns when they have taken effect.
// Call awaitCopy afterwards.
func (b *Backend) writeInternal(ctx context.Context, writes ...api.KVWrite) error {
	cfg := b.cfg
	if err := cfg.Entries.Ready(); err != nil {
		return UnavailableError{err}
	}
	resp, err := cfg.Entries.Write(ctx, api.KVWriteRequest{Writes: writes, NoWait: true})
	b.awaitOwners(writes)
	if err == nil && resp.Unsaved != "" {
		err = fmt.Errorf("%w: %s", atomicfile.ErrNotSaved, resp.Unsaved)
	}
	if err != nil {
		return UnavailableError{err}
	}
	return nil
}

// awaitCopy waits until another member has the entries below a prefix.
func (b *Backend) awaitCopy(ctx context.Context, prefix string) error {
	if err := b.cfg.Entries.AwaitCopy(ctx, prefix); err != nil {
		return UnavailableError{err}
	}
	return nil
}
