package entries

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/entries/kvhandler"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// Stable returns the entries as all agents have them, without the candidates of this one.
func (s *Store) Stable() kv.Reader { return s.kv }

// SetCandidate lets the readers and handlers of this agent see e in place of the stable entry of a
// key; nil ends that. Config.Candidates restores it after a restart.
func (s *Store) SetCandidate(key string, e *kv.Entry) { s.kv.Override(key, e) }

// hasCandidate reports whether this agent sees another entry than the stable one.
func (s *Store) hasCandidate(key string) bool {
	return !s.Get(key).Stamp().Matches(s.kv.Get(key).Stamp())
}

func (s *Store) restoreCandidates() {
	if s.cfg.Candidates != nil {
		for _, e := range s.cfg.Candidates(s.cfg.Self, s.kv) {
			s.SetCandidate(e.Key, e)
		}
	}
}

// reader returns the stable entries, or those that this agent sees.
func (s *Store) reader(stable bool) kv.Reader {
	if stable {
		return s.kv
	}
	return s.Reader
}

// Admits returns the error that a write of a user would get.
func (s *Store) Admits(key string, value []byte) error {
	if kv.Internal(key) && !kv.Reserved(key) {
		return fmt.Errorf("%w %q: external services and failover rules cannot be rolled out", kv.ErrKey, key)
	}
	return cmp.Or(s.admission.writable(), s.kv.Admits(s.cfg.Now(), kv.Write{Key: key, Value: value}))
}

// Promote makes a candidate the stable entry on all agents. It keeps its version, so nothing changes
// for the readers and handlers that see it already.
func (s *Store) Promote(e *kv.Entry) error {
	entries, err := s.admission.change(func() ([]*kv.Entry, error) { return s.kv.Promote(s.cfg.Now(), *e) })
	s.replicator.Spread(entries...)
	return err
}

// Save waits until the present entries are on the disk, if the store has a file.
func (s *Store) Save(ctx context.Context) error {
	if s.file == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, saveWait)
	defer cancel()
	return s.file.Flush(ctx)
}

// KillHandlers stops the scripts that run for a version of a key, as handler_timeout does. Their
// handlers count as running until all their processes have ended.
func (s *Store) KillHandlers(key string, version kv.Version, cause error) {
	s.handlers.Kill(key, version, cause)
}

// HasHandler reports whether a handler of this agent runs for a key.
func (s *Store) HasHandler(key string) bool { return len(s.handlers.Status(key)) > 0 }

// Handled reports whether all handlers of a key have succeeded with what this agent sees of it.
func (s *Store) Handled(key string) bool {
	stamp := s.Get(key).Stamp()
	return !slices.ContainsFunc(s.handlers.Status(key), func(r kvhandler.Result) bool {
		return !r.Stamp.Matches(stamp) || r.State != kvhandler.Done
	})
}

// AwaitHandlerTurn waits while a handler of a key is occupied with other keys, or with the key's splay.
// Before a change of the key, it waits for the scripts that run or are queued at the call. After it, it
// waits until each handler has begun with the key. The error is that of ctx.
func (s *Store) AwaitHandlerTurn(ctx context.Context, key string) error {
	return s.handlers.AwaitTurn(ctx, key, s.hasCandidate(key))
}

// AwaitHandlerRuns waits while a script runs for a key, whatever its result is. The error is that of ctx.
func (s *Store) AwaitHandlerRuns(ctx context.Context, key string) error {
	scriptRuns := func(r kvhandler.Result) bool { return r.State == kvhandler.Running && r.Blocked == "" }
	for {
		changed := s.handlers.Changed()
		if !slices.ContainsFunc(s.handlers.Status(key), scriptRuns) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// HandlerError is an error of AwaitHandlers. It has a command line and output, which not each client may see.
type HandlerError struct{ command, result string }

func (e *HandlerError) Error() string { return fmt.Sprintf("handler %q %s", e.command, e.result) }

// AwaitHandlers waits until all handlers of a key have succeeded with what this agent sees of it. It
// returns the first failure, or which handler has not finished when ctx ends.
func (s *Store) AwaitHandlers(ctx context.Context, key string) error {
	for {
		changed := s.handlers.Changed()

		var unfinishedErr error
		stamp := s.Get(key).Stamp()
		for _, r := range s.handlers.Status(key) {
			command := phrase.Cut(r.Command, maxHandlerCommand)
			hasOtherVersion := !r.Stamp.Matches(stamp)
			switch {
			case r.Blocked != "":
				unfinishedErr = &HandlerError{command, "has not finished in time: " + r.Blocked}
			case hasOtherVersion || r.State == kvhandler.Waiting || r.State == kvhandler.Running:
				unfinishedErr = &HandlerError{command, "has not finished in time"}
			case r.State == kvhandler.Failed:
				return &HandlerError{command, "failed: " + phrase.Cut(r.Output, maxFailureOutput)}
			}
		}
		if unfinishedErr == nil {
			return nil
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return unfinishedErr
		}
	}
}
