package entries

import (
	"context"
	"crypto/sha256"
	"sync"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Index is a number that rises with each change of a key, or of the keys below a prefix.
type Index struct {
	store  *Store
	key    string
	prefix bool
}

// IndexOf returns the index of a key or a prefix. They need not exist.
func (s *Store) IndexOf(key string, prefix bool) Index { return Index{s, key, prefix} }

// Value returns the present number, at least 1.
func (i Index) Value() uint64 {
	if i.prefix {
		return i.store.prefixes.index(i.store, i.key)
	}
	if e := i.store.Get(i.key); e != nil {
		return max(uint64(e.Version), i.store.floor(i.key))
	}
	return i.store.floor(i.key)
}

// Watch returns a function that waits until the number may have changed, or until ctx ends.
func (i Index) Watch() func(context.Context) {
	w := i.store.Watch(i.key)
	w.Continue(i.store.Changes())
	return func(ctx context.Context) { _ = w.Wait(ctx) } // the caller checks ctx
}

// prefixes has the indexes of prefixes that clients have asked for. An index is the newest version
// below the prefix, which is the same on all agents. But an entry can arrive after a newer one of
// another writer. Then the index must rise, too, or clients would ignore the change.
type prefixes struct {
	mu   sync.Mutex
	seen map[[sha256.Size]byte]prefixState
}

type prefixState struct{ index, versions uint64 } // versions is their sum

// maxPrefixes limits the memory of prefixes.
const maxPrefixes = 16384

func (p *prefixes) index(store kv.Reader, prefix string) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	var now prefixState
	store.Each(prefix, "", func(e *kv.Entry) bool {
		if !e.Deleted && !kv.Hidden(prefix, e.Key) {
			now.versions += uint64(e.Version)
		}
		return true
	})
	key := sha256.Sum256([]byte(prefix))
	last, known := p.seen[key]
	if now.versions != last.versions {
		last.index++
	}
	now.index = max(last.index, uint64(store.Index(prefix)))
	if p.seen == nil || !known && len(p.seen) >= maxPrefixes {
		p.seen = map[[sha256.Size]byte]prefixState{}
	}
	p.seen[key] = now
	return now.index
}
