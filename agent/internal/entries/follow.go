package entries

import (
	"sync"
	"sync/atomic"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Follow calls apply with the entries below a prefix, and then with their changes; see kv.Watcher.
// Calls do not overlap. The store is not ready until apply has received the cluster's entries.
// catchUp returns when apply has received all present ones.
func (s *Store) Follow(prefix string, apply func(changes []*kv.Entry, all bool)) (catchUp func()) {
	var mu sync.Mutex
	var used atomic.Bool // there are entries below the prefix
	watcher := s.Watch(prefix)
	catchUp = func() {
		mu.Lock()
		defer mu.Unlock()
		if changes, all := watcher.Poll(); all || len(changes) > 0 {
			used.Store(used.Load() || len(changes) > 0)
			apply(changes, all)
		}
	}
	s.followers.add(catchUp)
	first := s.Watch(prefix)
	first.Continue(s.Changes())
	catchUp()
	s.life.Go(func() {
		if !used.Load() && first.Wait(s.life) != nil { // a feature that is not in use costs no wake-ups
			return
		}
		// Any change wakes this loop. Otherwise, changes of other keys would push watcher out of the log.
		for w := s.Watch(""); s.life.Err() == nil && w.Wait(s.life) == nil; {
			w.Continue(s.Changes())
			if !s.followers.loading.Load() {
				catchUp()
			}
		}
	})
	return catchUp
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
