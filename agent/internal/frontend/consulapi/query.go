package consulapi

import (
	"context"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/filter"
	"github.com/gossip/gossip/agent/internal/view"
)

// Times that a blocking query waits.
const (
	defaultWait = 5 * time.Minute
	maxWait     = 10 * time.Minute
	// foreignWait is how long a query waits whose index is above that of this agent. The client got
	// it from another agent, or this agent is behind. To answer at once would let the client loop.
	// To block would miss changes.
	foreignWait = time.Second
)

// statusError is an error with its HTTP status. Clients show the text to their users.
type statusError struct {
	code int
	text string
}

func (e *statusError) Error() string { return e.text }

func badRequest(text string) error { return &statusError{http.StatusBadRequest, text} }

// rejected returns the answer to an error of the backend that has no status of its own.
func rejected(err error) error {
	if access.Denied(err) {
		return err
	}
	return badRequest(err.Error())
}

// query is a request with its parameters.
type query struct {
	*http.Request
	backend Backend
	view    *view.Store
	values  url.Values
	arg     string // the end of the path, such as the name of a service

	scope      *access.Scope
	datacenter string         // of this agent
	site       string         // the other datacenter that view shows, or "" for this one
	filter     *filter.Filter // nil selects all
	filterErr  error

	index uint64 // of a blocking query; 0 if it does not block
	wait  time.Duration

	maxStale time.Duration // maximum age of the copy of a site; 0 means any
}

// newQuery parses and checks the parameters that all endpoints take.
func newQuery(r *http.Request, arg, datacenter string) (*query, error) {
	// ParseQuery rejects semicolons unless they are escaped.
	values, err := url.ParseQuery(strings.ReplaceAll(r.URL.RawQuery, ";", "%3B"))
	if err != nil {
		return nil, badRequest("Invalid query parameters")
	}
	q := &query{Request: r, values: values, arg: arg, datacenter: datacenter, wait: defaultWait}
	if q.has("stale") && q.has("consistent") {
		return nil, badRequest("Cannot specify ?stale with ?consistent, conflicting semantics.")
	}
	if err := q.refuseUnsupported(); err != nil {
		return nil, err
	}

	if text := values.Get("index"); text != "" {
		if q.index, err = strconv.ParseUint(text, 10, 64); err != nil {
			return nil, badRequest("Invalid index")
		}
	}
	if text := values.Get("wait"); text != "" {
		q.wait, err = time.ParseDuration(text)
		if err != nil || q.wait < 0 {
			return nil, badRequest("Invalid wait time")
		}
	}
	if text := values.Get("max_stale"); text != "" {
		if q.maxStale, err = time.ParseDuration(text); err != nil {
			return nil, badRequest("Invalid max_stale value")
		}
	}

	q.wait = min(q.wait, maxWait)
	if q.wait == 0 {
		q.wait = defaultWait
	}
	return q, nil
}

// refuseUnsupported returns an error if the request asks for a namespace, a partition or another
// cluster in a way that only Consul has.
func (q *query) refuseUnsupported() error {
	enterprise := []struct{ param, header string }{
		{"ns", "X-Consul-Namespace"},
		{"partition", "X-Consul-Partition"},
	}
	for _, feature := range enterprise {
		for _, value := range []string{q.values.Get(feature.param), q.Header.Get(feature.header)} {
			if value != "" && value != "default" {
				return badRequest(`Invalid query parameter: "` + feature.param +
					`" - Namespaces and partitions are a Consul Enterprise feature`)
			}
		}
	}

	for _, name := range []string{"peer", "sameness-group", "wan"} { // they ask for another cluster
		value := q.values.Get(name)
		switchedOff := name == "wan" && (value == "0" || value == "false")
		if value != "" && !switchedOff {
			return badRequest("?" + name + " is not supported: for the services of another site, use ?dc")
		}
	}
	return nil
}

func (q *query) has(name string) bool { return q.values.Has(name) }

// boolParam returns the value of a switch. Without a value, it is on.
func (q *query) boolParam(name string) (bool, error) {
	text := q.values.Get(name)
	if text == "" {
		return q.has(name), nil
	}
	on, err := strconv.ParseBool(text)
	if err != nil {
		return false, badRequest("Invalid value for ?" + name)
	}
	return on, nil
}

// matchesNodeMeta reports whether a node has all the tags of the parameter node-meta.
func (q *query) matchesNodeMeta(n *host) bool {
	return !slices.ContainsFunc(q.values["node-meta"], func(pair string) bool {
		key, value, _ := strings.Cut(pair, ":")
		return n.shape.Meta[key] != value
	})
}

// A subject is what a query asks for.
type subject struct {
	// index returns the index of the present content, at least 1.
	index func() uint64
	// watch returns a function that waits until the index may have changed since the call of
	// watch, or until ctx ends.
	watch func() func(ctx context.Context)
}

// block implements a blocking query. It waits until the index of the subject is above the client's,
// or until the wait time is over, and returns the subject's index. A query without an index does not
// wait. If the request itself ends, the error is errGone.
func (q *query) block(s subject) (uint64, error) {
	if q.index == 0 {
		return s.index(), nil
	}

	ctx, cancel := q.waitContext()
	defer cancel()
	for {
		wait := s.watch() // before reading the index, so that no change is missed
		index := s.index()
		switch {
		case index > q.index || ctx.Err() != nil:
			if q.Context().Err() != nil {
				return 0, errGone
			}
			return index, nil
		case index < q.index:
			// The client has its index from another agent, or this agent is behind. Waiting for a higher
			// index would miss changes, and answering at once would make the client loop. So answer
			// after any change, or after foreignWait.
			q.index = 0
			short, end := context.WithTimeout(ctx, foreignWait)
			wait(short)
			end()
			return s.index(), nil
		}
		wait(ctx)
	}
}

// waitContext returns a context that ends when the query has waited long enough. Part of the time is
// random, so that clients do not return together.
func (q *query) waitContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(q.Context(), q.wait+rand.N(q.wait/16+1)) //nolint:gosec // spreads load
}

// errGone ends a blocking query early. If the client is still connected, the agent is stopping.
var errGone = &statusError{http.StatusServiceUnavailable, "the agent is stopping"}
