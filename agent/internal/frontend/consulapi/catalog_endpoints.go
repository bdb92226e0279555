package consulapi

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

var catalogEndpoints = map[string]endpoint{
	"GET status/leader": func(_ *Server, q *query) (answer, error) { return answer{body: q.address()}, nil },
	"GET status/peers": func(_ *Server, q *query) (answer, error) {
		return answer{body: []string{q.address()}}, nil
	},
	"GET catalog/nodes":          (*Server).nodes,
	"GET catalog/services":       (*Server).services,
	"GET catalog/service/":       (*Server).catalogService,
	"GET catalog/node/":          (*Server).catalogNode,
	"GET catalog/node-services/": (*Server).nodeServices,
	"GET health/service/":        (*Server).healthService,
	"GET health/checks/":         (*Server).healthChecks,
	"GET health/node/":           (*Server).healthNode,
	"GET health/state/":          (*Server).healthState,
}

// checkSynced returns an error until the agent has reached its cluster. With an empty answer, clients
// would remove all servers. Status 500 is what Consul answers without a leader: clients keep their
// data and try again.
func (q *query) checkSynced() error {
	if c := q.view.Load().Confidence; !c.Synced {
		return &statusError{http.StatusInternalServerError, c.Distrust()}
	}
	return nil
}

// awaitCatalog updates the catalog, and returns the index of the part that a request reads. For a blocking
// query, it first waits until that index is above the client's, or until the wait time is over.
// name is the service of that part, or "" for all services. index returns the part's current index.
func (s *Server) awaitCatalog(q *query, name string, index func() uint64) (uint64, error) {
	if strings.HasSuffix(q.URL.Path, "/") && q.arg == "" {
		return 0, badRequest("Missing name of the service or node")
	}
	if err := q.canAnswer(name); err != nil {
		return 0, err
	}

	s.catalog.follow(name) // the catalog has only the services that clients have asked for
	newest, err := q.block(subject{
		index: func() uint64 {
			s.catalog.update(q.view.Load())
			// For another site, a change of its state (up, stale or down) counts, too.
			return max(index(), s.catalog.lastState())
		},
		watch: func() func(context.Context) {
			_, newer := q.view.Watch()
			return func(ctx context.Context) {
				select {
				case <-newer:
				case <-ctx.Done():
				}
			}
		},
	})

	// Check again: the copy of another site can expire or shrink during the wait.
	viewErr := q.canAnswer(name)
	if err := cmp.Or(err, viewErr); err != nil {
		return 0, err
	}
	return newest, nil
}

// address returns the address of this agent, in place of that of a leader.
// Clients only test that there is one.
func (q *query) address() string {
	if m, ok := q.view.Load().Member(q.view.Load().Local); ok {
		return m.AddrPort().String()
	}
	return "127.0.0.1:0"
}

func (s *Server) nodes(q *query) (answer, error) {
	index, err := s.awaitCatalog(q, "", s.catalog.lastHost)
	nodes := s.catalog.all()
	list := make([]nodeShape, 0, len(nodes))
	for _, n := range nodes {
		if q.matchesNodeMeta(n.host) {
			list = append(list, n.shape)
		}
	}
	return answer{body: list, index: index}, err
}

// services returns the names of all services with the tags of all their instances.
func (s *Server) services(q *query) (answer, error) {
	index, err := s.awaitCatalog(q, "", s.catalog.lastDefinition)
	names := map[string][]string{}
	nodes := s.catalog.all()
	for _, n := range nodes {
		if !q.matchesNodeMeta(n.host) {
			continue
		}
		for _, i := range n.instances {
			if q.filter == nil || q.selects(i.catalogShape()) {
				names[i.Name] = append(notNil(names[i.Name]), i.Tags...)
			}
		}
	}

	// consul-template exits if it ranges over a name that it cannot parse, such as that of role=web,db.
	maps.DeleteFunc(names, func(name string, _ []string) bool { return !definition.ValidName(name) })

	for name, tags := range names {
		slices.Sort(tags)
		names[name] = slices.Compact(tags)
	}
	return answer{body: names, index: index}, err
}

// instances returns the instances of a service that the query selects.
func (s *Server) instances(q *query) ([]*instance, uint64, error) {
	index, err := s.awaitCatalog(q, q.arg, func() uint64 { return s.catalog.service(q.arg).index })
	list := s.catalog.service(q.arg).list
	tags := q.values["tag"]
	if len(tags) > 0 || q.has("node-meta") {
		selector := service.Selector{Tags: tags, FoldCase: true}
		list = subset(list, func(i *instance) bool {
			return selector.Matches(i.node.member, i.Instance) && q.matchesNodeMeta(i.node)
		})
	}

	if err == nil && len(list) == 0 {
		err = q.checkNotIsolated()
	}
	return list, index, err
}

// checkNotIsolated returns an error if the agent must not answer that a service has no live instance. An
// agent that appears isolated cannot know that. DNS answers SERVFAIL in the same situation.
func (q *query) checkNotIsolated() error {
	if c := q.view.Load().Confidence; c.Isolated {
		return &statusError{http.StatusInternalServerError, c.Distrust()}
	}
	return nil
}

func (s *Server) catalogService(q *query) (answer, error) {
	instances, index, err := s.instances(q)
	instances = filtered(q, instances, (*instance).catalogShape)
	list := make([]catalogShape, len(instances))
	for n, i := range instances {
		list[n] = i.catalogShape()
	}
	return answer{body: list, index: index}, err
}

// healthService is the request that load balancers repeat, so the JSON text of each instance is kept.
func (s *Server) healthService(q *query) (answer, error) {
	passing, err := q.boolParam("passing")
	if err != nil {
		return answer{}, err
	}

	instances, index, err := s.instances(q)
	instances = filtered(q, instances, (*instance).healthShape)
	if passing && err == nil && allDown(instances) {
		err = q.checkNotIsolated()
	}
	if passing { // as in Consul, a warning is not passing
		instances = subset(instances, func(i *instance) bool { return i.state.Usable() && i.Status == service.Passing })
	}
	return answer{body: healthList{instances, passing}, index: index}, err
}

// allDown reports whether a list is empty, or has only instances that are down.
func allDown(list []*instance) bool {
	return !slices.ContainsFunc(list, func(i *instance) bool { return i.state != service.StateDown })
}

// healthList is the body of /v1/health/service/NAME. It is sent from the cached JSON of each instance.
type healthList struct {
	instances  []*instance
	onlyActive bool // omit the instances on standby
}

func (l healthList) texts(yield func([]byte) bool) {
	for _, i := range l.instances {
		listed := !l.onlyActive || i.standby == ""
		if listed && !yield(i.healthText()) {
			return
		}
	}
}

func (i *instance) healthShape() healthShape {
	return healthShape{i.node.shape, i.shape(), append(i.nodeChecks(), i.checks()...)}
}

func (i *instance) healthText() []byte {
	i.once.Do(func() { i.health = encodeText(i.healthShape()) })
	return i.health
}

func (s *Server) catalogNode(q *query) (answer, error) {
	index, err := s.awaitCatalog(q, "", func() uint64 {
		_, index := s.catalog.nodeOrID(q.arg)
		return index
	})
	n, _ := s.catalog.nodeOrID(q.arg)
	if n == nil {
		return answer{body: json.RawMessage("null"), index: index}, err
	}
	services := map[string]serviceShape{}
	for _, i := range n.instances {
		services[i.ID] = i.shape()
	}
	keepValues(q, services)
	return answer{body: nodeWithServices{n.shape, services}, index: index}, err
}

// nodeServices is catalogNode with a list of services.
func (s *Server) nodeServices(q *query) (answer, error) {
	a, err := s.catalogNode(q)
	list := struct {
		Node     *nodeShape
		Services []serviceShape
	}{}
	if n, found := a.body.(nodeWithServices); found {
		list.Node = &n.Node
		list.Services = []serviceShape{}
		for _, id := range slices.Sorted(maps.Keys(n.Services)) {
			list.Services = append(list.Services, n.Services[id])
		}
	}
	a.body = list
	return a, err
}

type nodeWithServices struct {
	Node     nodeShape
	Services map[string]serviceShape
}

func (s *Server) healthChecks(q *query) (answer, error) {
	instances, index, err := s.instances(q)
	list := make([]checkShape, 0, len(instances))
	for _, i := range instances {
		checks := i.checks()
		// Terraform's consul_service compares this list with what it has registered.
		if q.site == "" && i.node.external != nil && i.lacksChecks() {
			checks = slices.DeleteFunc(checks, func(c checkShape) bool {
				return c.CheckID == service.DefaultCheck(i.ID, i.Name).ID
			})
		}
		list = append(list, checks...)
	}
	return answer{body: list, index: index}, err
}

func (s *Server) healthNode(q *query) (answer, error) {
	index, err := s.awaitCatalog(q, "", func() uint64 {
		_, index := s.catalog.node(q.arg)
		return index
	})
	n, _ := s.catalog.node(q.arg)
	return answer{body: n.checks(), index: index}, err
}

// checks returns the checks of a node and of its services. There are none for nil.
func (n *node) checks() []checkShape {
	if n == nil {
		return []checkShape{}
	}
	list := n.ownChecks()
	for _, i := range n.instances {
		list = append(list, i.checks()...)
	}
	return list
}
