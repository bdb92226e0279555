package entries

import (
	"sync"
	"sync/atomic"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Follow calls apply with the entries below a prefix, and then in the background with their
// changes. At the first call, and whenever changes were missed, apply gets all entries again, and all
// is true. Calls do not overlap. The store is not ready until apply has received the cluster's entries.
//
// The returned function applies the pending changes at once, and returns when apply has them.
func (s *Store) Follow(prefix string, apply func(changes []*kv.Entry, all bool)) (catchUp func()) {
	var mu sync.Mutex
	var used atomic.Bool // there are entries below the prefix
	watcher := s.Watch(prefix)
	catchUp = func() {
		mu.Lock()
		defer mu.Unlock()
		if changes, all := watcher.Poll(); all || len(changes) > 0 {
			if len(changes) > 0 {
				used.Store(true)
			}
			apply(changes, all)
		}
	}
	s.followers.add(catchUp)

	// Begin to watch before the first call of apply, so that no entry arrives unnoticed in between.
	firstEntry := s.Watch(prefix)
	firstEntry.Continue(s.Changes())
	catchUp()

	s.life.Go(func() {
		// Sleep until the prefix has an entry, so that a feature that is not in use costs no
		// wake-ups.
		if !used.Load() {
			if err := firstEntry.Wait(s.life); err != nil {
				return
			}
		}
		s.catchUpAfterEachChange(catchUp)
	})
	return catchUp
}

// catchUpAfterEachChange calls catchUp whenever any key changes, until the store stops. Keys outside
// the follower's prefix count, too: the store's log of changes has a limited size, so a follower that
// stopped reading it would lose its position.
func (s *Store) catchUpAfterEachChange(catchUp func()) {
	anyChange := s.Watch("")
	for s.life.Err() == nil {
		if err := anyChange.Wait(s.life); err != nil {
			return
		}
		anyChange.Continue(s.Changes())
		if !s.followers.loading.Load() { // a long first transfer calls catchUp at its end
			catchUp()
		}
	}
}

// followers are the callers of Follow. Safe for concurrent use.
type followers struct {
	loading atomic.Bool // the first entries are being fetched; followers get them together afterwards

	mu   sync.Mutex
	list []func()
}

func (f *followers) add(catchUp func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.list = append(f.list, catchUp)
}

// catchUp returns when all followers have the present entries.
func (f *followers) catchUp() {
	f.mu.Lock()
	list := f.list
	f.mu.Unlock()
	for _, catchUp := range list {
		catchUp()
	}
}
