package consulapi

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/kv"
)

var kvEndpoints = map[string]endpoint{
	"GET kv/":    {serve: (*Server).kvGet},
	"PUT kv/":    {level: access.Write, serve: (*Server).kvPut},
	"DELETE kv/": {level: access.Write, serve: (*Server).kvDelete},
}

// kvGet returns entries. The index also counts for entries that do not exist, so that clients can wait for them.
func (s *Server) kvGet(q *query) (answer, error) {
	recurse, keys := q.has("recurse"), q.has("keys")
	switch {
	case recurse && keys:
		return answer{}, badRequest("Conflicting flags: recurse, keys")
	case q.arg == "" && !recurse && !keys:
		return answer{}, badRequest("Missing key name")
	}
	many := recurse || keys
	index, err := q.block(subject{
		index: func() uint64 {
			if many {
				return s.prefixes.index(s.cfg.Entries, q.arg)
			}
			if e := s.cfg.Entries.Get(q.arg); e != nil {
				return uint64(e.Version)
			}
			return 1
		},
		watch: func() func(context.Context) {
			w := s.cfg.Entries.Watch(q.arg)
			w.Continue(s.cfg.Entries.Changes())
			return func(ctx context.Context) { _ = w.Wait(ctx) } // the caller checks ctx
		},
	})
	if err != nil {
		return answer{}, err
	}
	var entries []*kv.Entry
	if !many {
		if e := s.cfg.Entries.Get(q.arg); e != nil && !e.Deleted {
			entries = append(entries, e)
		}
	} else {
		s.cfg.Entries.Each(q.arg, "", func(e *kv.Entry) bool {
			if !e.Deleted && !kv.Hidden(q.arg, e.Key) {
				entries = append(entries, e)
			}
			return true
		})
	}
	if err := s.joined(); err != nil && len(entries) == 0 {
		return answer{}, err
	}
	switch {
	case keys && (len(entries) > 0 || q.arg == ""):
		return answer{body: keyNames(entries, q.arg, q.values.Get("separator")), index: index}, nil
	case len(entries) == 0:
		return answer{index: index}, &statusError{http.StatusNotFound, ""}
	case q.has("raw") && !many:
		return answer{body: entries[0].Value, index: index, plain: true}, nil
	}
	list := make([]kvShape, len(entries))
	for i, e := range entries {
		list[i] = kvShape{Key: e.Key, Flags: e.Flags, Value: e.Value, CreateIndex: uint64(e.Created), ModifyIndex: uint64(e.Version)}
		if len(e.Value) == 0 {
			list[i].Value = nil
		}
	}
	return answer{body: list, index: index}, nil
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

// keyNames returns the keys, cut behind the first separator after the prefix.
func keyNames(entries []*kv.Entry, prefix, separator string) []string {
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		name := e.Key
		if at := strings.Index(name[len(prefix):], separator); separator != "" && at >= 0 {
			name = name[:len(prefix)+at+len(separator)]
		}
		names = append(names, name)
	}
	return slices.Compact(names) // the entries are sorted
}

// write checks the parameters of a write and carries it out.
func (s *Server) write(q *query, w api.KVWrite) (answer, error) {
	for _, name := range []string{"cas", "acquire", "release"} {
		if q.has(name) {
			return answer{}, &statusError{http.StatusNotImplemented, "?" + name + ": " + errSessions}
		}
	}
	_, err := s.cfg.Backend.KVWrite(q.Context(), api.KVWriteRequest{Writes: []api.KVWrite{w}})
	var full *kv.FullError
	switch {
	case errors.Is(err, kv.ErrKey):
		return answer{}, badRequest(err.Error())
	case errors.Is(err, kv.ErrValueSize), errors.As(err, &full):
		return answer{}, &statusError{http.StatusRequestEntityTooLarge, err.Error()}
	case errors.Is(err, api.ErrWriteRate):
		return answer{}, &statusError{http.StatusTooManyRequests, err.Error()}
	case err != nil:
		return answer{}, err
	}
	return answer{body: true}, nil
}

func (s *Server) kvPut(q *query) (answer, error) {
	if q.arg == "" {
		return answer{}, badRequest("Missing key name")
	}
	w := api.KVWrite{Key: q.arg}
	if text := q.values.Get("flags"); text != "" {
		var err error
		if w.Flags, err = strconv.ParseUint(text, 10, 64); err != nil {
			return answer{}, badRequest("Invalid flags: expected a number")
		}
	}
	var err error
	if w.Value, err = readBody(q, kv.MaxValue); err != nil {
		return answer{}, err
	}
	return s.write(q, w)
}

func (s *Server) kvDelete(q *query) (answer, error) {
	if q.arg == "" && !q.has("recurse") {
		return answer{}, badRequest("Missing key name")
	}
	return s.write(q, api.KVWrite{Key: q.arg, Delete: true, Prefix: q.has("recurse")})
}

// readBody reads the body of a request. Errors are of type *statusError.
func readBody(q *query, limit int64) ([]byte, error) {
	body, err := io.ReadAll(http.MaxBytesReader(nil, q.Body, limit))
	if tooLarge := (*http.MaxBytesError)(nil); errors.As(err, &tooLarge) {
		return nil, &statusError{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is too large: the limit is %d bytes", limit)}
	}
	if err != nil {
		return nil, badRequest("cannot read the body: " + err.Error())
	}
	return body, nil
}
