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
	"github.com/gossip/gossip/agent/service"
)

var siteEndpoints = map[string]endpoint{
	"GET catalog/datacenters": (*Server).datacenters,
	"GET query/":              (*Server).execute,
}

var errNoPath = &statusError{http.StatusInternalServerError, "No path to datacenter"}

// selectSite applies ?dc for the endpoint of a path.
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
	case strings.HasPrefix(path, "agent/"), path == "catalog/datacenters": // clients add it to all requests
		return nil
	case method(q.Request) != http.MethodGet || !slices.ContainsFunc([]string{"catalog/", "health/", "query/"}, func(part string) bool {
		return strings.HasPrefix(path, part)
	}):
		return badRequest("sites share only their services, and only for reading; send this request to an agent in " + name)
	}
	q.view = site
	q.site = name
	return nil
}

// canAnswer returns an error unless the view has all that there is of a service. name may be "".
func (q *query) canAnswer(name string) error {
	if name == "" {
		return q.joined()
	}
	return cmp.Or(q.backend.SeeSiteServices(q.site, name), q.joined())
}

// markStale adds the headers of an answer from the last copy of a site. A client that asks for
// consistency, or for a younger copy, gets an error instead.
func (q *query) markStale(a *answer) error {
	c := q.view.Load().Confidence
	if q.site == "" || !c.Isolated {
		return nil
	}
	age, err := q.backend.SiteAge(q.site)
	if q.has("consistent") || q.maxStale > 0 && age > q.maxStale {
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

// executed is the result of a prepared query.
type executed struct {
	Service    string
	Nodes      healthList
	DNS        struct{ TTL string }
	Datacenter string
	Failovers  int
}

// MarshalJSON returns the cached texts.
func (l healthList) MarshalJSON() ([]byte, error) {
	text := bytes.NewBuffer(make([]byte, 0, l.size()))
	err := l.send(text)
	return text.Bytes(), err
}

// routed is the source of the answer to a prepared query.
type routed struct {
	route     failover.Route
	instances serviceNodes
	wait      func(context.Context)
	err       error
}

// execute answers a prepared query with the name of a service: the instances that get traffic, in the
// site that its failover rule selects.
func (s *Server) execute(q *query) (answer, error) {
	name, ok := strings.CutSuffix(q.arg, "/execute")
	if !ok || name == "" {
		return answer{}, &statusError{http.StatusNotImplemented, errQueries}
	}
	limit, err := strconv.ParseUint(cmp.Or(q.values.Get("limit"), "0"), 10, 31)
	if err != nil {
		return answer{}, badRequest("Bad limit")
	}
	if err := q.canAnswer(name); err != nil {
		return answer{}, err
	}
	var now routed
	index, err := q.block(subject{
		watch: func() func(context.Context) { return func(ctx context.Context) { now.wait(ctx) } },
		index: func() uint64 {
			now = s.resolve(q, name)
			return s.queries.index(name, now.route, now.instances.index)
		},
	})
	if err := cmp.Or(err, now.err, q.canAnswer(name)); err != nil {
		return answer{}, err
	}
	list := slices.DeleteFunc(slices.Clone(now.instances.list), func(i *instance) bool {
		return !i.state.Usable() || i.standby != ""
	})
	if len(list) == 0 && now.route.Unsure {
		return answer{}, &statusError{http.StatusInternalServerError, "only sites that are unreachable, or do not export it, may have instances of " + name}
	} else if len(list) == 0 && !slices.ContainsFunc(now.instances.list, func(i *instance) bool { return i.state != service.StateDown }) {
		err = q.mayDeny()
	}
	if err == nil && now.route.Site == "" {
		list, err = nearest(q, list, func(i *instance) string { return i.node.shape.Node })
	}
	if limit > 0 {
		list = list[:min(len(list), int(limit))]
	}
	body := executed{
		Service:    name,
		Nodes:      healthList{instances: list},
		Datacenter: cmp.Or(now.route.Site, q.site, q.datacenter),
		Failovers:  now.route.Attempts,
	}
	if err != nil {
		return answer{}, err
	}
	return answer{body: body, index: index}, nil
}

// resolve returns the route of a service with the instances at its end. With ?dc, no rule applies.
func (s *Server) resolve(q *query, name string) routed {
	for {
		route, changes, err := q.backend.Route(name)
		r := routed{route: route, err: err}
		source := s
		store := q.view
		if q.site != "" {
			r.route = failover.Route{}
		} else if route.Site != "" && err == nil {
			source = s.root.forCaller(q.scope, route.Site)
			store, r.err = q.backend.SiteView(route.Site)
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
		source.catalog.follow(name)
		source.catalog.update(store.Load())
		r.instances = source.catalog.service(name)
		if again, _, _ := q.backend.Route(name); again == route { // else the instances are newer than the route
			return r
		}
	}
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
