package consulapi

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/filter"
)

// selectors has the type whose fields ?filter selects, by the path of the endpoint.
var selectors = map[string]func(string) (*filter.Filter, error){
	"catalog/nodes":          filter.Compile[nodeShape],
	"catalog/services":       filter.Compile[catalogShape],
	"catalog/service/":       filter.Compile[catalogShape],
	"catalog/node/":          filter.Compile[serviceShape],
	"catalog/node-services/": filter.Compile[serviceShape],
	"health/service/":        filter.Compile[healthShape],
	"health/checks/":         filter.Compile[checkShape],
	"health/node/":           filter.Compile[checkShape],
	"health/state/":          filter.Compile[checkShape],
	"agent/services":         filter.Compile[serviceShape],
	"agent/checks":           filter.Compile[checkShape],
	"agent/members":          filter.Compile[memberShape],
}

// readFilter reads ?filter for the endpoint of a path. Where it cannot apply, it is an error, because
// the client would take the whole answer for a selection.
func (q *query) readFilter(path string) (err error) {
	expression := q.values.Get("filter")
	if expression == "" {
		return nil
	}
	compile := selectors[path]
	if compile == nil {
		return badRequest("this endpoint does not support filter expressions")
	}
	if q.filter, err = compile(expression); err != nil {
		return badRequest("Failed to create boolean expression evaluator: " + err.Error())
	}
	return nil
}

// selects reports whether ?filter selects a shape. After an error, refine fails.
func (q *query) selects(shape any) bool {
	ok, err := q.filter.Match(shape)
	q.filterErr = cmp.Or(q.filterErr, err)
	return ok
}

// filtered returns the instances whose shapes ?filter selects. As with tags, backups and damping
// apply only among the selected instances. So the filter sees each one without its standby check.
func filtered[S any](q *query, list []*instance, shape func(*instance) S) []*instance {
	if q.filter == nil {
		return list
	}
	return subset(list, func(i *instance) bool {
		withoutStandby := i.withStanding(standing{unit: i.unit})
		return q.selects(shape(withoutStandby))
	})
}

// keep removes the items that ?filter does not select, in place.
func keep[S any](q *query, list []S) []S {
	if q.filter == nil {
		return list
	}
	return slices.DeleteFunc(list, func(s S) bool { return !q.selects(s) })
}

// keepValues removes the values that ?filter does not select from a map.
func keepValues[S any](q *query, shapes map[string]S) {
	if q.filter != nil {
		maps.DeleteFunc(shapes, func(_ string, s S) bool { return !q.selects(s) })
	}
}

// refine filters the body of an answer by ?filter (keep), and sorts it by ?near (nearest). Lists of
// instances and a checkList are only sorted, because their endpoints have filtered them.
func (q *query) refine(body any) (_ any, err error) {
	switch b := body.(type) {
	case []nodeShape:
		body, err = nearest(q, keep(q, b), func(n nodeShape) string { return n.Node })
	case []checkShape:
		body, err = nearest(q, keep(q, b), func(c checkShape) string { return c.Node })
	case []catalogShape:
		body, err = nearest(q, b, func(s catalogShape) string { return s.Node })
	case healthList:
		b.instances, err = nearest(q, b.instances, func(i *instance) string { return i.node.shape.Node })
		body = b
	case checkList:
		b, err = nearest(q, b, func(c *encodedCheck) string { return c.node })
		body = b
	case []memberShape:
		body = keep(q, b)
	case map[string]serviceShape:
		keepValues(q, b)
	case map[string]checkShape:
		keepValues(q, b)
	}

	if q.filterErr != nil {
		return nil, badRequest("Failed to evaluate the filter: " + q.filterErr.Error())
	}
	return body, err
}
