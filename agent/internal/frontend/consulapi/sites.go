package consulapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/sites/failover"
)

var siteEndpoints = map[string]endpoint{
	"GET catalog/datacenters": (*Server).datacenters,
	"GET query/":              (*Server).execute,
}

var errNoPath = &statusError{http.StatusInternalServerError, "No path to datacenter"}

// selectSite applies ?dc. If that names another site, the query reads this agent's copy of that site's
// services. Requests about this agent or the list of sites ignore a known site. All others are refused.
func (q *query) selectSite(path string) error {
	name := q.values.Get("dc")
	if name == "" || name == q.datacenter {
		return nil
	}

	site, err := q.backend.SiteView(name)
	switch {
	case errors.As(err, new(backend.UnknownSiteError)):
		return errNoPath
	case err != nil:
		return err
	case strings.HasPrefix(path, "agent/"), path == "catalog/datacenters":
		// Clients add ?dc to all requests, so ignore it where the answer does not depend on a site.
		return nil
	case method(q.Request) != http.MethodGet || !isAboutServices(path):
		return badRequest("sites share only their services, and only for reading; send this request to an agent in " + name)
	}

	q.view = site
	q.site = name
	return nil
}

// isAboutServices reports whether a path belongs to the endpoints that can answer for another site.
func isAboutServices(path string) bool {
	return strings.HasPrefix(path, "catalog/") || strings.HasPrefix(path, "health/") || strings.HasPrefix(path, "query/")
}

// canAnswer returns an error unless the view is complete, and the caller may see the service in the
// site of the query. If name is "", it checks only the view.
func (q *query) canAnswer(name string) error {
	if name == "" {
		return q.checkSynced()
	}
	return cmp.Or(q.backend.SeeSiteServices(q.site, name), q.checkSynced())
}

// markStale adds the headers of an answer from the last copy of a site. A client that asks for
// consistency, or for a younger copy, gets an error instead.
func (q *query) markStale(a *answer) error {
	c := q.view.Roster().Confidence
	if q.site == "" || !c.Isolated {
		return nil
	}

	age, err := q.backend.SiteAge(q.site)
	tooOld := q.maxStale > 0 && age > q.maxStale
	if q.has("consistent") || tooOld {
		return &statusError{http.StatusInternalServerError, c.Distrust()}
	}
	a.stale = max(age, time.Millisecond)
	return err
}

// datacenters lists this site first, and then the others by their round trip.
func (s *Server) datacenters(q *query) (answer, error) {
	resp, err := q.backend.Sites(q.Context(), api.SitesRequest{})
	distance := func(site api.Site) api.Duration { return cmp.Or(site.RoundTrip, api.Duration(time.Hour)) }
	slices.SortStableFunc(resp.Sites, func(a, b api.Site) int { return cmp.Compare(distance(a), distance(b)) })
	names := []string{q.datacenter}
	for _, site := range resp.Sites {
		names = append(names, site.Name)
	}
	return answer{body: names}, err
}

// preparedQueryResult is the result of a prepared query.
type preparedQueryResult struct {
	Service    string
	Nodes      healthList
	DNS        struct{ TTL string }
	Datacenter string
	Failovers  int
}

// MarshalJSON returns the cached texts.
func (l healthList) MarshalJSON() ([]byte, error) {
	text := bytes.NewBuffer(make([]byte, 0, listSize(l)))
	err := sendList(text, l)
	return text.Bytes(), err
}

// resolvedRoute is the source of the answer to a prepared query.
type resolvedRoute struct {
	route     failover.Route
	instances serviceNodes
	wait      func(context.Context) // blocks until the route or the instances may have changed
	err       error
}

// execute answers /v1/query/NAME/execute, Consul's prepared query. NAME is taken as a service. The
// answer has its instances that get traffic, in the site that its failover rule selects (the route).
func (s *Server) execute(q *query) (answer, error) {
	name, ok := strings.CutSuffix(q.arg, "/execute")
	if !ok || name == "" {
		return answer{}, &statusError{http.StatusNotImplemented, errQueries}
	}
	limit, err := strconv.ParseUint(cmp.Or(q.values.Get("limit"), "0"), 10, 31)
	if err != nil {
		return answer{}, badRequest("Bad limit")
	}

	latest, index, err := s.awaitRoute(q, name)
	if err != nil {
		return answer{}, err
	}

	getsNoTraffic := func(i *instance) bool { return !i.state.Usable() || i.standby != "" }
	list := slices.DeleteFunc(slices.Clone(latest.instances.list), getsNoTraffic)

	// Answer with no instances only if this agent can know that there are none.
	if len(list) == 0 && latest.route.Unsure {
		text := "only sites that are unreachable, or do not export it, may have instances of " + name
		return answer{}, &statusError{http.StatusInternalServerError, text}
	}
	if len(list) == 0 && allDown(latest.instances.list) {
		// All instances also appear down if it is this agent that is isolated.
		if err := q.checkNotIsolated(); err != nil {
			return answer{}, err
		}
	}

	if latest.route.Site == "" { // ?near works only in this site: others share no coordinates
		list, err = nearest(q, list, func(i *instance) string { return i.node.shape.Node })
		if err != nil {
			return answer{}, err
		}
	}
	if limit > 0 {
		list = list[:min(len(list), int(limit))]
	}

	body := preparedQueryResult{
		Service:    name,
		Nodes:      healthList{instances: list},
		Datacenter: cmp.Or(latest.route.Site, q.site, q.datacenter),
		Failovers:  latest.route.Attempts,
	}
	return answer{body: body, index: index}, nil
}

// awaitRoute returns the site that serves a service, with its instances and the index of that answer.
// For a blocking query, it first waits until the answer changes, or until the wait time is over.
func (s *Server) awaitRoute(q *query, name string) (latest resolvedRoute, index uint64, err error) {
	if err := q.canAnswer(name); err != nil {
		return resolvedRoute{}, 0, err
	}

	// The route can change during the wait. q.block calls these two functions in turn, and begins
	// with resolveAgain.
	resolveAgain := func() uint64 {
		latest = s.resolve(q, name)
		return s.queries.index(name, latest.route, latest.instances.index)
	}
	awaitChange := func(ctx context.Context) { latest.wait(ctx) }
	index, err = q.block(subject{
		index: resolveAgain,
		watch: func() func(context.Context) { return awaitChange },
	})

	// Check again: the copy of another site can expire or shrink during the wait.
	viewErr := q.canAnswer(name)
	return latest, index, cmp.Or(err, latest.err, viewErr)
}

// resolve applies the failover rule of a service, and returns the selected site with the service's
// instances there. If the client has chosen a site with ?dc, no rule applies.
func (s *Server) resolve(q *query, name string) resolvedRoute {
	for {
		byRule, changes, err := q.backend.Route(name)
		r := resolvedRoute{err: err}
		if q.site == "" {
			r.route = byRule
		}
		r.wait = func(ctx context.Context) {
			select {
			case <-changes.Local:
			case <-changes.Sites:
			case <-ctx.Done():
			}
		}
		if r.err != nil {
			return r
		}

		r.instances, r.err = s.instancesIn(q, r.route.Site, name)
		if r.err != nil {
			return r
		}

		// The instances belong to the route only if it has not changed meanwhile. Otherwise start again.
		if current, _, _ := q.backend.Route(name); current == byRule {
			return r
		}
	}
}

// instancesIn returns the present instances of a service in the site that it has failed over to. If
// failoverSite is empty, it reads the view of the query.
func (s *Server) instancesIn(q *query, failoverSite, name string) (serviceNodes, error) {
	source := s
	store := q.view
	if failoverSite != "" {
		source = s.root.forCaller(q.scope, failoverSite)
		var err error
		if store, err = q.backend.SiteView(failoverSite); err != nil {
			return serviceNodes{}, err
		}
	}

	source.catalog.follow(name)
	source.catalog.update(store.Load())
	return source.catalog.service(name), nil
}

// queryIndexes gives the answers of prepared queries an index that also grows when they change the site.
type queryIndexes struct {
	mu     sync.Mutex
	last   uint64
	byName map[string]queryIndex
}

type queryIndex struct {
	route         failover.Route
	source, index uint64
}

// maxQueries limits the memory for names that clients choose. Forgetting one only ends a query early.
const maxQueries = 4096

// index returns the index of the prepared query for a service. It grows when the route changes, or
// source, which is the index of the instances.
func (x *queryIndexes) index(name string, route failover.Route, source uint64) uint64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	if known, ok := x.byName[name]; ok && known.route == route && known.source == source {
		return known.index
	}
	if x.byName == nil || len(x.byName) >= maxQueries {
		x.byName = map[string]queryIndex{}
	}
	x.last = newIndex(x.last)
	x.byName[name] = queryIndex{route, source, x.last}
	return x.last
}
