package entries

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// saveWait is how long a write waits for the disk, if other members can take a copy.
const saveWait = 2 * time.Second

// Write applies the writes of a client, all or none, and sends the changes to the other members. It
// waits until they are saved on this host, and until another member has them. If only one of these
// waits fails, resp.Unsaved or resp.Uncopied has the reason. An agent without other members sets both
// if it cannot save: nothing else would keep the write.
func (s *Store) Write(ctx context.Context, req api.KVWriteRequest) (resp api.KVWriteResponse, err error) {
	if err := s.admission.awaitUsable(ctx); err != nil {
		return resp, err
	}
	errFetch := s.replicator.fetchBeforeDeleting(ctx, req.Writes)
	writes, err := s.toWrites(req)
	if err != nil {
		return resp, err
	}

	var entries []*kv.Entry
	if !s.isRepeat(req) {
		if entries, err = s.writeEntries(ctx, writes, req.Force); err != nil {
			return resp, err
		}
	}
	if errFetch != nil && len(entries) == 0 {
		return resp, errFetch
	}
	toCopy := s.toCopy(req)
	waiter := s.replicator.copies.add(toCopy)
	defer s.replicator.copies.remove(waiter)
	s.replicator.Spread(entries...)
	resp = s.results(writes, entries)

	if s.file == nil && len(entries) > 0 {
		s.volatile.Do(func() {
			s.log.Warn("entries are only in memory, and lost if all agents stop at the same time; set data_dir")
		})
	}
	if err := s.awaitDisk(ctx); err != nil {
		resp.Unsaved = err.Error()
	}
	mayBeLost := resp.Unsaved != "" && (len(resp.Entries) > 0 || len(toCopy) > 0)
	if err := s.replicator.awaitCopy(ctx, waiter); err != nil {
		resp.Uncopied = err.Error()
	} else if mayBeLost && isAlone(s.cfg.View.Roster()) {
		resp.Uncopied = "there is no other live member"
	}
	s.uncopied.note(resp)
	return resp, nil
}

// toCopy returns the entries that another member must have before a request succeeds. They include
// those that the request has not changed: it may repeat one whose entries are still only here.
func (s *Store) toCopy(req api.KVWriteRequest) (entries []*kv.Entry) {
	add := func(key string) {
		if e := s.kv.Get(key); e != nil {
			entries = append(entries, e)
		}
	}
	for _, key := range req.Confirm {
		add(key)
		add(kv.ProtectPrefix + key)
	}
	if req.NoWait {
		return entries
	}

	for _, w := range req.Writes {
		if w.Prefix {
			entries = append(entries, s.below(w.Key)...)
		} else {
			add(w.Key)
		}
	}
	return entries
}

// below returns the entries and tombstones that the deletion of a prefix concerns.
func (s *Store) below(prefix string) (entries []*kv.Entry) {
	s.kv.Each(prefix, "", func(e *kv.Entry) bool {
		if !kv.Reserved(e.Key) && !kv.Hidden(prefix, e.Key) {
			entries = append(entries, e)
		}
		return true
	})
	return entries
}

// AwaitCopy waits, as Write does, until another member has the entries below a prefix. Its error
// wraps api.ErrUncopied.
func (s *Store) AwaitCopy(ctx context.Context, prefix string) error {
	waiter := s.replicator.copies.add(s.below(prefix))
	defer s.replicator.copies.remove(waiter)
	if err := s.replicator.awaitCopy(ctx, waiter); err != nil {
		return fmt.Errorf("%w: %w", api.ErrUncopied, err)
	}
	return nil
}

// toWrites checks the writes of a request, and converts them for the store. The deletion of a
// prefix becomes one write for each key.
func (s *Store) toWrites(req api.KVWriteRequest) ([]kv.Write, error) {
	var writes []kv.Write
	for _, w := range req.Writes {
		if w.Protect && w.Delete {
			return nil, errors.New("a deletion cannot protect a key")
		}
		// An agent that lacks entries may not know that the key is protected already. A boot script
		// that runs before the join could then replace the cluster's protected value.
		if w.Protect && !req.Force {
			if err := s.checkNoneMissing(); err != nil {
				return nil, fmt.Errorf("cannot tell whether %q is protected already: %w", w.Key, err)
			}
		}
		if w.If == nil || !req.LocalConditions {
			if err := s.canDecide(w); err != nil {
				return nil, err
			}
		}

		if w.Prefix {
			if !w.Delete || w.If != nil {
				return nil, errors.New("a prefix can only be deleted, and without a condition")
			}
			writes = append(writes, s.deletions(w.Key, writes)...)
			continue
		}
		writes = append(writes, kv.Write{
			Key:     w.Key,
			Value:   w.Value,
			Flags:   w.Flags,
			Delete:  w.Delete,
			If:      (*kv.Version)(w.If),
			Protect: w.Protect,
		})
	}
	return writes, nil
}

// deletions returns the writes that empty a prefix after earlier writes of the same request.
func (s *Store) deletions(prefix string, earlier []kv.Write) (writes []kv.Write) {
	add := func(key string) {
		if strings.HasPrefix(key, prefix) && !kv.Reserved(key) && !kv.Hidden(prefix, key) {
			writes = append(writes, kv.Write{Key: key, Delete: true})
		}
	}

	s.kv.Each(prefix, "", func(e *kv.Entry) bool {
		if !e.Deleted {
			add(e.Key)
		}
		return true
	})
	for _, w := range earlier {
		if !w.Delete {
			add(w.Key)
		}
	}
	return writes
}

// results returns the response to writes, in their order. entries are those that the writes have
// made. If the store has left out a write because the key had that value, the response has the
// present entry.
func (s *Store) results(writes []kv.Write, entries []*kv.Entry) api.KVWriteResponse {
	resp := api.KVWriteResponse{Entries: make([]api.Entry, 0, len(writes))}
	written := map[string]bool{}
	for _, e := range entries {
		written[e.Key] = true
	}

	for _, w := range writes {
		if len(entries) > 0 && entries[0].Key == w.Key {
			resp.Entries = append(resp.Entries, ToAPI(entries[0], withoutValue))
			entries = entries[1:]
		} else if e := s.Stored(w.Key); e != nil && !w.Delete && !written[w.Key] {
			resp.Entries = append(resp.Entries, *e)
			resp.Unchanged = append(resp.Unchanged, w.Key)
		}
	}
	return resp
}

// canDecide returns an error if a write depends on entries that this agent may lack.
func (s *Store) canDecide(w api.KVWrite) error {
	e := s.kv.Get(w.Key)
	keyMissing := !w.Prefix && (e == nil || e.Deleted)
	conditional := w.If != nil

	switch {
	case keyMissing && (w.Delete || conditional): // the key may exist in the cluster
		return s.checkNoneMissing()
	case w.Prefix || conditional:
		return s.Ready()
	}
	return nil
}

// awaitDisk waits until all entries are on the disk, if the store has a file.
func (s *Store) awaitDisk(ctx context.Context) error {
	if s.file == nil {
		return s.cfg.Unusable
	}

	// Without other members, a slow disk fails the write. So the disk gets the time of a member.
	limit := saveWait
	if isAlone(s.cfg.View.Roster()) {
		limit = copyWait
	}

	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := s.file.Flush(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the disk has not finished after %v", limit)
	}
	return err
}

// Room checks writes without applying them. It returns how many bytes each would take, and what it
// would change. For a request without writes, it returns the free space.
func (s *Store) Room(req api.KVRoomRequest) (resp api.KVRoomResponse, err error) {
	usable := s.admission.writable
	if req.Force { // a restore shows its changes before the agent accepts writes
		usable = s.admission.Usable
	}
	if err := usable(); err != nil {
		return resp, err
	}

	now := s.cfg.Now()
	if s.kv.Frozen() != nil && !req.Force {
		// Write without any writes changes nothing. It only supplies the error that explains the freeze.
		if _, err := s.kv.Write(now); err != nil {
			return resp, s.addRemedy(err)
		}
	}

	if err := s.checkNoneMissing(); err != nil {
		resp.Incomplete = err.Error()
	}
	if len(req.Sizes) == 0 {
		resp.Free = int64(s.kv.Free(now))
	}

	resp.Growth = make([]int, len(req.Sizes))
	resp.Changes = make([]api.KeyChange, len(req.Sizes))
	for i, w := range req.Sizes {
		if resp.Growth[i], err = s.kv.Growth(now, w.Key, w.Size); err != nil {
			return api.KVRoomResponse{}, err
		}
		resp.Changes[i] = api.KeyChange{
			Key:       w.Key,
			Change:    changeBy(w, s.kv.Get(w.Key)),
			Protected: s.kv.Protected(w.Key),
		}
	}
	return resp, nil
}

// changeBy returns what a write would do to an entry, which may be nil; "" if they are equal.
func changeBy(w api.KVSize, old *kv.Entry) string {
	if old == nil || old.Deleted {
		return api.KeyAdded
	}
	if sum := sha256.Sum256(old.Value); old.Flags != w.Flags || hex.EncodeToString(sum[:]) != w.Sum {
		return api.KeyReplaced
	}
	return ""
}

// addRemedy adds the remedy to a refusal.
func (s *Store) addRemedy(err error) error {
	if protected, ok := errors.AsType[*kv.ProtectedError](err); ok {
		return explainProtection(protected)
	}
	if !errors.Is(err, kv.ErrFrozen) {
		return err
	}
	err = fmt.Errorf("%w; an operator can write with the option -force of 'gossip kv'", err)
	if len(s.kv.ProtectedKeys("")) > 0 {
		return fmt.Errorf("%w, which also changes protected keys without 'gossip rollout start'", err)
	}
	return err
}

// writeEntries waits as long as the write rate requires, and then changes the store. With force, it
// also changes a frozen store and protected keys.
func (s *Store) writeEntries(ctx context.Context, writes []kv.Write, force bool) (entries []*kv.Entry, err error) {
	if len(writes) == 0 {
		return nil, nil
	}

	write := s.kv.Write
	if force {
		write = s.kv.Repair
	}
	if err = s.awaitTurn(ctx, writes); err == nil {
		entries, err = s.admission.change(func() ([]*kv.Entry, error) { return write(s.cfg.Now(), writes...) })
	}

	// A write whose condition has failed does not count as rejected.
	_, conditionFailed := errors.AsType[*kv.VersionError](err)
	if err != nil && !conditionFailed {
		s.mu.Lock()
		s.rejected++
		s.mu.Unlock()
		metrics.IncrCounter([]string{"gossip", "kv", "rejected"}, 1)
	}
	return entries, s.addRemedy(err)
}

const (
	// maxTurnWait is how long a write above the rate may wait.
	maxTurnWait = time.Second
	// rateWarningPause is the minimum time between two warnings about the rate.
	rateWarningPause = time.Minute
)

// awaitTurn applies the write rate. Writes above it wait in the order of their arrival. So a client
// that writes in a loop becomes slow, and other clients wait for a moment only. A request with many
// entries waits no longer than a request with one, so that an import is possible.
func (s *Store) awaitTurn(ctx context.Context, writes []kv.Write) error {
	s.mu.Lock()
	now := time.Now() // under the lock: a time that goes back would add to the rate

	// The request waits only for its first entry. The others use up what is left of the rate.
	turn := s.writes.ReserveN(now, 1)
	wait := turn.DelayFrom(now)
	ok := wait <= maxTurnWait
	if !ok {
		turn.CancelAt(now)
	}
	if others := min(len(writes)-1, int(s.writes.TokensAt(now))); others > 0 {
		s.writes.AllowN(now, others)
	}

	warn := wait > 0 && now.Sub(s.warned) > rateWarningPause
	if warn {
		s.warned = now
	}
	if wait > 0 && ok {
		s.delayed++
	}
	s.mu.Unlock()

	if warn {
		s.log.Warn("clients write more entries than kv_write_rate allows; their writes are delayed", "key", writes[0].Key)
	}
	switch {
	case !ok:
		return api.ErrWriteRate
	case wait == 0:
		return nil
	}

	metrics.IncrCounter([]string{"gossip", "kv", "delayed"}, 1)
	select {
	case <-time.After(wait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Freeze stops the writes of users on all agents, or allows them again. It waits until that is saved
// on this host.
func (s *Store) Freeze(ctx context.Context, req api.KVFreezeRequest) (resp api.Done, err error) {
	if err := s.Ready(); err != nil {
		return resp, err
	}
	entries, err := s.admission.change(func() ([]*kv.Entry, error) {
		if req.Frozen {
			return s.kv.Freeze(s.cfg.Now(), req.Reason)
		}
		return s.kv.Thaw(s.cfg.Now())
	})
	if err != nil {
		return resp, err
	}
	return resp, s.spreadAndSave(ctx, entries)
}

func (s *Store) spreadAndSave(ctx context.Context, entries []*kv.Entry) error {
	s.replicator.Spread(entries...)
	return s.AwaitSaved(ctx)
}

// AwaitSaved waits until the changes of WriteReserved are saved on this host.
func (s *Store) AwaitSaved(ctx context.Context) error {
	if err := s.awaitDisk(ctx); err != nil {
		return fmt.Errorf("the change has taken effect, but this agent cannot save it on its disk: %w", err)
	}
	return nil
}

// WriteReserved changes entries of the agent itself. Neither the write rate nor a freeze applies.
func (s *Store) WriteReserved(writes ...kv.Write) (err error) {
	write := func() ([]*kv.Entry, error) { return s.kv.WriteReserved(s.cfg.Now(), writes...) }
	var entries []*kv.Entry
	if slices.ContainsFunc(writes, func(w kv.Write) bool { return !kv.Public(w.Key) }) {
		entries, err = s.admission.change(write)
	} else {
		entries, err = write()
	}
	s.replicator.Spread(entries...)
	return err
}

// Bury deletes the entries below a prefix on behalf of a writer that is gone. All agents create the
// same tombstones, so they are not pushed.
func (s *Store) Bury(prefix string) { s.kv.Bury(s.cfg.Now(), prefix) }

// Resend pushes an entry that others would otherwise get only by a comparison.
func (s *Store) Resend(e *kv.Entry) { s.replicator.Spread(e) }

// Receive takes the message of an entry that a member has sent in an answer.
func (s *Store) Receive(raw []byte) { s.replicator.Receive(raw) }
