package consulapi

import (
	"cmp"
	"context"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
)

// Consul redirects a path with repeated slashes, so templates that join "app/" and "/workers" work
// there. In this store, such slashes can be part of a key. So a read tries the key as it was typed,
// and then without them. A write or deletion only ever gets the key as it was typed: otherwise an
// unset variable in kv/$PREFIX/?recurse would delete all entries. For the same reason, a path that ends
// in an empty part is not cleaned: a script may delete each key that kv/app/$ENV/?keys lists.

// cleanSlashes returns a key without leading and repeated slashes.
func cleanSlashes(key string) string {
	for strings.Contains(key, "//") {
		key = strings.ReplaceAll(key, "//", "/")
	}
	return strings.TrimPrefix(key, "/")
}

// A spelling is a key or prefix that can answer a read.
type spelling struct {
	key   string
	index backend.EntryIndex
}

// spellings are the one or two spellings of a read, in the order in which they are tried.
type spellings []spelling

// spellings returns those of the query's key that the caller may read. Without any, it fails.
func (q *query) spellings(isList bool) (spellings, error) {
	keys := []string{q.arg}
	endsInEmptyPart := q.arg == "/" || strings.HasSuffix(q.arg, "//")
	if clean := cleanSlashes(q.arg); clean != q.arg && !endsInEmptyPart {
		keys = append(keys, clean)
	}

	var list spellings
	var firstErr error
	for _, key := range keys {
		index, err := q.backend.KVIndex(key, isList)
		if err == nil {
			list = append(list, spelling{key, index})
		}
		firstErr = cmp.Or(firstErr, err)
	}
	if len(list) == 0 {
		return nil, firstErr
	}
	return list, nil
}

// index grows with each change of a spelling. A key that was never written has the index 1, and
// adds nothing.
func (list spellings) index() uint64 {
	sum := uint64(1)
	for _, s := range list {
		sum += s.index.Content() - 1
	}
	return sum
}

// watch is subject.watch for a change of any spelling.
func (list spellings) watch() func(context.Context) {
	first := list[0].index.Watch()
	if len(list) == 1 {
		return first
	}

	second := list[1].index.Watch()
	return func(ctx context.Context) {
		ctx, cancel := context.WithCancel(ctx)
		var waiting sync.WaitGroup
		waiting.Go(func() {
			second(ctx)
			cancel()
		})
		first(ctx)
		cancel()
		waiting.Wait()
	}
}

// firstPage reads the first spelling that has entries, or else the last one. It sets the key of req.
func (q *query) firstPage(list spellings, req *api.KVListRequest) (page api.KVListResponse, err error) {
	for _, s := range list {
		req.Key = s.key
		page, err = q.backend.KVList(q.Context(), *req)
		if len(page.Entries) > 0 || (err != nil && !access.Denied(err)) {
			break
		}
	}
	return page, err
}
