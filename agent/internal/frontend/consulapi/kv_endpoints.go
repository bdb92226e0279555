package consulapi

import (
	"errors"
	"fmt"
	"io"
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
	recurse, keys := q.has("recurse"), q.has("keys")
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
	entries, err := q.entries(many)
	if err != nil {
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
		modified := index
		if many {
			modified = min(index, backend.ShortVersion(e.Version)) // clients may wait with it
		}
		list[i] = kvShape{Key: e.Key, Flags: e.Flags, Value: e.Value, CreateIndex: min(modified, backend.ShortVersion(e.Created)), ModifyIndex: modified}
		if len(e.Value) == 0 {
			list[i].Value = nil
		}
	}
	return answer{body: list, index: index}, nil
}

// entries reads the entry of a request, or all below its prefix.
func (q *query) entries(prefix bool) (all []api.Entry, err error) {
	for req := (api.KVListRequest{Key: q.arg, Prefix: prefix}); ; req.After = all[len(all)-1].Key {
		resp, err := q.backend.KVList(q.Context(), req)
		if all = append(all, resp.Entries...); err != nil || !resp.More {
			return all, err
		}
	}
}

// keyNames returns the keys, cut behind the first separator after the prefix.
func keyNames(entries []api.Entry, prefix, separator string) []string {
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
