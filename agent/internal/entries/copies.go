package entries

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// A write that is on one host is lost with that host. So a client waits until another member has a
// copy. Two things prove that:
//   - The entry comes back. Members forward only what they have merged, and one of them always
//     forwards to the writer. That needs no request, so no rate limit slows a series of writes.
//   - A member says so. That is quicker in a large cluster, and covers lost packets and entries that
//     were not pushed. Each question is about all entries that clients wait for.
//
// Unlike a sample of keys, these questions miss no entry. They also make the member fetch an import
// at once, instead of at its next comparison.
const (
	// copyWait is how long a write waits while none of its entries arrives anywhere.
	copyWait = 5 * time.Second
	// pushTime is how long a push may take before a member is made to fetch the entry instead.
	pushTime = 20 * time.Millisecond
	// While a write waits, one more member is asked after each AskWait, until copyMembers answer. With
	// the silent ones, these are at most maxAskedMembers, which leaves room for other requests.
	copyMembers     = 3
	maxAskedMembers = 16
	// The pause between two questions to a member doubles while they confirm nothing.
	firstCopyPause = time.Millisecond
	maxCopyPause   = 20 * time.Millisecond
)

// copies has the writes that wait for a copy. Safe for concurrent use.
type copies struct {
	count atomic.Int32 // of waits, so that received entries need no lock while there is none

	mu    sync.Mutex
	waits map[*copyWaiter]struct{}
	asked map[string]time.Time // the members that are being asked, with their last answer or else the start
}

// copyWaiter is one write that waits. Its fields require copies.mu.
type copyWaiter struct {
	missing  map[string]*kv.Entry // by key
	fetchAt  time.Time            // from then on, no push is expected to bring the entries
	progress time.Time            // the start, or when an entry was last copied
	done     chan struct{}        // closed when none is missing
}

// add begins a wait. Call it before the entries are pushed, and call remove afterwards.
func (c *copies) add(entries []*kv.Entry) *copyWaiter {
	now := time.Now()
	w := &copyWaiter{missing: map[string]*kv.Entry{}, fetchAt: now, progress: now, done: make(chan struct{})}
	if len(entries) <= maxPushes {
		w.fetchAt = now.Add(pushTime)
	}
	for _, e := range entries {
		w.missing[e.Key] = e
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.waits[w] = struct{}{}
	c.count.Add(1)
	c.finishIfCopied(w)
	return w
}

func (c *copies) remove(w *copyWaiter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waits, w)
	c.count.Add(-1)
}

// finishIfCopied ends a wait that misses no entry. The caller holds mu.
func (c *copies) finishIfCopied(w *copyWaiter) {
	if len(w.missing) == 0 {
		delete(c.waits, w)
		close(w.done)
	}
}

// confirm notes that another member has these entries.
func (c *copies) confirm(copied ...*kv.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for w := range c.waits {
		for _, e := range copied {
			if written := w.missing[e.Key]; written != nil && written.Version <= e.Version {
				delete(w.missing, e.Key)
				w.progress = now
			}
		}
		c.finishIfCopied(w)
	}
}

func (c *copies) expired(w *copyWaiter) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(w.progress) >= copyWait
}

// pickMember returns a further member to ask, or "" if enough are being asked. The caller must call
// nextQuestion until that returns no entry, or else stopAsking.
func (c *copies) pickMember(snap *view.Snapshot) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	answering := 0
	for _, last := range c.asked {
		if time.Since(last) < AskWait {
			answering++
		}
	}
	if answering >= copyMembers || len(c.asked) >= maxAskedMembers {
		return ""
	}

	picked := snap.RandomPeers(1, func(m *view.Member) bool { return m.RunsGossip() && c.asked[m.Name].IsZero() })
	if len(picked) == 0 {
		return ""
	}
	c.asked[picked[0].Name] = time.Now()
	return picked[0].Name
}

// nextQuestion returns all missing entries, and whether the member should fetch those that it lacks.
func (c *copies) nextQuestion(member string) (missing []*kv.Entry, fetch bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	for w := range c.waits {
		fetch = fetch || !now.Before(w.fetchAt)
		for _, e := range w.missing {
			missing = append(missing, e)
		}
	}

	c.asked[member] = now
	if len(missing) == 0 {
		delete(c.asked, member)
	}
	return missing, fetch
}

func (c *copies) stopAsking(member string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.asked, member)
}

// ReceiveAgain takes a message that this agent has already sent or forwarded. It neither blocks nor
// retains raw.
func (rep *Replicator) ReceiveAgain(raw []byte) {
	if rep.copies.count.Load() == 0 {
		return
	}
	if r, err := rep.decode(raw); err == nil {
		rep.noteReturned(r.Entry)
	}
}

// noteReturned takes an entry that a member has forwarded as the proof of a copy.
func (rep *Replicator) noteReturned(e *kv.Entry) {
	if rep.copies.count.Load() > 0 && e.Writer == rep.cfg.Self {
		rep.copies.confirm(e)
	}
}

// isAlone reports whether the agent lists no other live member that could take a copy.
func isAlone(snap *view.Snapshot) bool {
	return len(snap.RandomPeers(1, (*view.Member).RunsGossip)) == 0
}

// awaitCopy returns when other members have the entries of a write, or when the agent has no cluster
// that could have them. Otherwise it returns why the entries may be only on this host.
func (rep *Replicator) awaitCopy(ctx context.Context, w *copyWaiter) error {
	for {
		select {
		case <-w.done:
			return nil
		default:
		}

		snap := rep.cfg.View.Roster()
		alone := isAlone(snap)
		switch {
		case alone && (snap.Confidence.Isolated || snap.Confidence.Rejoining):
			// Its cluster may run without it, as when the hosts return one by one after a power failure.
			return errors.New(snap.Confidence.Distrust())
		case alone:
			// This is a single host, or a new one before its first join.
			return nil
		case rep.copies.expired(w):
			return fmt.Errorf("no other member has confirmed it within %v", copyWait)
		case ctx.Err() != nil, rep.life.Err() != nil:
			return errors.New("the wait for another member was interrupted")
		}

		if member := rep.copies.pickMember(snap); member != "" {
			rep.life.Go(func() { rep.askForCopies(member) })
		}
		select {
		case <-w.done:
		case <-time.After(AskWait):
		case <-ctx.Done():
		case <-rep.life.Done():
		}
	}
}

// askForCopies asks a member for the missing entries, until there are none or a question fails.
func (rep *Replicator) askForCopies(member string) {
	ask := rep.connect(rep.life, member).askIn(rep.admission.ID().Name)
	pause := firstCopyPause
	for {
		missing, fetch := rep.copies.nextQuestion(member)
		if len(missing) == 0 {
			return
		}

		lacking, err := rep.kv.Unmatched(missing, ask)
		if err == nil && fetch {
			lacking, err = rep.kv.Lacking(rep.cfg.Now(), lacking, ask)
		}
		if err != nil {
			rep.log.Debug("cannot ask a member whether it has a write", "member", member, "err", err)
			rep.copies.stopAsking(member)
			return
		}

		rep.copies.confirm(without(missing, lacking)...)
		if len(lacking) < len(missing) {
			pause = firstCopyPause
		}
		if len(lacking) > 0 {
			_ = life.Sleep(rep.life, pause) // after a stop, the next question fails
			pause = min(2*pause, maxCopyPause)
		}
	}
}

// without returns the entries of all that are not in part, which has some of them in the same order.
func without(all, part []*kv.Entry) (rest []*kv.Entry) {
	for _, e := range all {
		if len(part) > 0 && part[0] == e {
			part = part[1:]
		} else {
			rest = append(rest, e)
		}
	}
	return rest
}
