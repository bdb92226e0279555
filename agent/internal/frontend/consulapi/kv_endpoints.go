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

// kvGet returns one entry, with ?recurse all entries below a prefix, or with ?keys only their keys.
// A 404 also has an index, so that clients can wait for an entry that does not exist yet.
func (s *Server) kvGet(q *query) (answer, error) {
	recurse := q.has("recurse")
	keys := q.has("keys")
	if q.arg == "" && !recurse && !keys {
		return answer{}, badRequest("Missing key name")
	}

	isList := recurse || keys
	watched, err := q.spellings(isList)
	if err != nil {
		return answer{}, err
	}
	index, err := q.block(subject{index: watched.index, watch: watched.watch})
	if err != nil {
		return answer{}, err
	}

	req := api.KVListRequest{Prefix: isList, NoData: keys}
	firstPage, err := q.firstPage(watched, &req)
	if err != nil {
		return answer{}, err
	}

	entries := q.entries(req, firstPage) // reads further pages on demand
	switch {
	case keys && (len(firstPage.Entries) > 0 || req.Key == ""): // the keys of an empty store are [], not a 404
		names, err := keyNames(entries, req.Key, q.values.Get("separator"))
		return answer{body: names, index: index}, err
	case len(firstPage.Entries) == 0:
		return answer{index: index}, &statusError{http.StatusNotFound, ""}
	case q.has("raw") && !isList:
		return answer{body: firstPage.Entries[0].Value, index: index, plain: true}, nil
	case firstPage.More: // more than one page
		return answer{body: kvStream{entries, index}, index: index}, nil
	}

	list := make([]kvShape, len(firstPage.Entries))
	for i, e := range firstPage.Entries {
		list[i] = toKVShape(e, index, isList)
	}
	return answer{body: list, index: index}, nil
}

// toKVShape converts an entry for an answer with an index. A single entry has that index as its
// ModifyIndex. In a list, each entry has its own version instead, but at most that index.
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

// entries yields the entries of the first part of a list, and then requests the other parts. An
// error ends the sequence.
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

// send writes the entries as a JSON array. There must be at least one.
func (s kvStream) send(w io.Writer) error {
	const inList = true
	out := bufio.NewWriterSize(w, 32<<10)
	before := byte('[')
	for e, err := range s.entries {
		if err != nil {
			return err
		}
		text, err := json.Marshal(toKVShape(e, s.index, inList))
		if err != nil {
			return err
		}
		_ = out.WriteByte(before) // after a failure, the next Write returns the same error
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

// write carries out a put or a deletion, and gives each error its HTTP status. It refuses
// check-and-set and locks, which need a leader.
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
	case resp.Uncopied != "":
		return answer{}, resp.Err()
	case resp.Unsaved != "" && len(resp.Entries) > 0: // a write that has changed nothing needs no save
		return answer{}, errors.New("the change has taken effect, " +
			"but this agent cannot save it on its disk: " + resp.Unsaved)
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
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, &statusError{http.StatusRequestEntityTooLarge, fmt.Sprintf("the body is too large: the limit is %d bytes", limit)}
	}
	if err != nil {
		return nil, badRequest("cannot read the body: " + err.Error())
	}
	return body, nil
}
