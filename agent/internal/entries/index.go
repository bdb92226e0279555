package entries

import (
	"context"
	"crypto/sha256"
	"sync"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// Index is a number that rises with each change of a key, or of the keys below a prefix; see
// kv.Index.
type Index struct {
	store  *Store
	key    string
	prefix bool
	shared *sharedIndex
}

// IndexOf returns the index of a key or a prefix. They need not exist.
func (s *Store) IndexOf(key string, prefix bool) Index {
	table := &s.keys
	if prefix {
		table = &s.prefixes
	}
	return Index{s, key, prefix, table.get(key)}
}

// Value returns the present number, at least 1.
func (i Index) Value() uint64 {
	i.shared.mu.Lock()
	defer i.shared.mu.Unlock()
	return uint64(i.store.Index(&i.shared.index, i.key, i.prefix))
}

// Content returns the present number for clients of Consul; see kv.Index.Content.
func (i Index) Content() uint64 {
	i.shared.mu.Lock()
	defer i.shared.mu.Unlock()
	i.store.Index(&i.shared.index, i.key, i.prefix)
	return i.shared.index.Content()
}

// Watch returns a function that waits until the number may have changed, or until ctx ends.
func (i Index) Watch() func(context.Context) {
	w := i.store.Watch(i.key)
	w.Continue(i.store.Changes())
	return func(ctx context.Context) { _ = w.Wait(ctx) } // the caller checks ctx
}

// indexes has the indexes that clients have asked for.
type indexes struct {
	mu   sync.Mutex
	seen map[[sha256.Size]byte]*sharedIndex
}

type sharedIndex struct {
	mu    sync.Mutex
	index kv.Index
}

// maxIndexes limits the memory of indexes. A query that waits keeps its index beyond that.
const maxIndexes = 16384

func (t *indexes) get(key string) *sharedIndex {
	hash := sha256.Sum256([]byte(key))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.seen[hash] == nil {
		if t.seen == nil || len(t.seen) >= maxIndexes {
			t.seen = map[[sha256.Size]byte]*sharedIndex{}
		}
		t.seen[hash] = &sharedIndex{}
	}
	return t.seen[hash]
}
