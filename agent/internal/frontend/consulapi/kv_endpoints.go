package consulapi

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend"
)

var kvEndpoints = map[string]endpoint{
	"GET kv/":    (*Server).kvGet,
	"PUT kv/":    (*Server).kvPut,
	"DELETE kv/": (*Server).kvDelete,
}

// kvGet returns entries. The index also counts for entries that do not exist, so that clients can wait for them.
func (s *Server) kvGet(q *query) (answer, error) {
	recurse := q.has("recurse")
	keys := q.has("keys")
	if q.arg == "" && !recurse && !keys {
		return answer{}, badRequest("Missing key name")
	}
	many := recurse || keys
	watched, err := q.backend.KVIndex(q.arg, many)
	if err != nil {
		return answer{}, err
	}
	index, err := q.block(subject{index: watched.Content, watch: watched.Watch})
	if err != nil {
		return answer{}, err
	}
	req := api.KVListRequest{Key: q.arg, Prefix: many, NoData: keys}
	first, err := q.backend.KVList(q.Context(), req)
	if err != nil {
		return answer{}, err
	}
	switch entries := q.entries(req, first); {
	case keys && (len(first.Entries) > 0 || q.arg == ""):
		names, err := keyNames(entries, q.arg, q.values.Get("separator"))
		return answer{body: names, index: index}, err
	case len(first.Entries) == 0:
		return answer{index: index}, &statusError{http.StatusNotFound, ""}
	case q.has("raw") && !many:
		return answer{body: first.Entries[0].Value, index: index, plain: true}, nil
	case first.More:
		return answer{body: kvStream{entries, index}, index: index}, nil
	}
	list := make([]kvShape, len(first.Entries))
	for i, e := range first.Entries {
		list[i] = toKVShape(e, index, many)
	}
	return answer{body: list, index: index}, nil
}

func toKVShape(e api.Entry, index uint64, inList bool) kvShape {
	if inList {
		index = min(index, backend.ShortVersion(e.Version)) // clients may wait with it
	}
	if len(e.Value) == 0 {
		e.Value = nil
	}
	return kvShape{
		Key:         e.Key,
		Flags:       e.Flags,
		Value:       e.Value,
		CreateIndex: min(index, backend.ShortVersion(e.Created)),
		ModifyIndex: index,
	}
}

// entries continues a list after its first part. An error ends it.
func (q *query) entries(req api.KVListRequest, part api.KVListResponse) iter.Seq2[api.Entry, error] {
	return func(yield func(api.Entry, error) bool) {
		for {
			for _, e := range part.Entries {
				req.After = e.Key
				if !yield(e, nil) {
					return
				}
			}
			if !part.More {
				return
			}
			var err error
			if part, err = q.backend.KVList(q.Context(), req); err != nil {
				yield(api.Entry{}, err)
				return
			}
		}
	}
}

// kvStream is a list that is encoded while it is sent, because it can be as large as the store.
type kvStream struct {
	entries iter.Seq2[api.Entry, error]
	index   uint64
}

func (s kvStream) send(w io.Writer) error {
	out := bufio.NewWriterSize(w, 32<<10)
	before := byte('[')
	for e, err := range s.entries {
		if err != nil {
			return err
		}
		text, err := json.Marshal(toKVShape(e, s.index, true))
		if err != nil {
			return err
		}
		_ = out.WriteByte(before) // Write repeats its error
		if _, err := out.Write(text); err != nil {
			return err
		}
		before = ','
	}
	_ = out.WriteByte(']')
	return out.Flush()
}

// keyNames returns the keys, cut behind the first separator after the prefix.
func keyNames(entries iter.Seq2[api.Entry, error], prefix, separator string) ([]string, error) {
	names := []string{}
	for e, err := range entries {
		if err != nil {
			return nil, err
		}
		name := e.Key
		if at := strings.Index(name[len(prefix):], separator); separator != "" && at >= 0 {
			name = name[:len(prefix)+at+len(separator)]
		}
		names = append(names, name)
	}
	return slices.Compact(names), nil // the entries are sorted
}

// write checks the parameters of a write and carries it out.
func (s *Server) write(q *query, w api.KVWrite) (answer, error) {
	for _, name := range []string{"cas", "acquire", "release"} {
		if q.has(name) {
			return answer{}, &statusError{http.StatusNotImplemented, "?" + name + ": " + errSessions}
		}
	}
	resp, err := q.backend.KVWrite(q.Context(), api.KVWriteRequest{Writes: []api.KVWrite{w}})
	switch {
	case errors.Is(err, backend.ErrKey):
		return answer{}, badRequest(err.Error())
	case backend.TooLarge(err):
		return answer{}, &statusError{http.StatusRequestEntityTooLarge, err.Error()}
	case errors.Is(err, api.ErrProtected):
		return answer{}, &statusError{http.StatusConflict, err.Error()}
	case errors.Is(err, api.ErrWriteRate):
		return answer{}, &statusError{http.StatusTooManyRequests, err.Error()}
	case err != nil:
		return answer{}, err
	case resp.Unsaved != "" && len(resp.Entries) > 0:
		return answer{}, errors.New("the change was sent to the other members, but this agent cannot save it on its disk: " + resp.Unsaved)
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
	if w.Value, err = readBody(q, backend.MaxValue); err != nil {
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
