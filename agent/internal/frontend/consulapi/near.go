package consulapi

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// nearest returns a copy of a list, sorted by the estimated round trip from the node in ?near. Nodes
// without a coordinate come last. If the node in ?near has none, the list is returned as it is.
// node returns the name of an item's node.
func nearest[T any](q *query, list []T, node func(T) string) ([]T, error) {
	from := q.values.Get("near")
	if from == "" || len(list) < 2 || q.site != "" { // other sites share no coordinates
		return list, nil
	}

	if from == "_agent" {
		from = q.view.Load().Local
	}
	rtt, err := q.backend.RoundTrips(from)
	if rtt == nil { // an error, or no coordinate
		return list, err
	}

	times := map[string]time.Duration{from: -1} // that node itself comes first
	for _, item := range list {
		name := node(item)
		if _, done := times[name]; done {
			continue
		}
		t, known := rtt(name)
		times[name] = t
		if !known {
			times[name] = math.MaxInt64
		}
	}

	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b T) int { return cmp.Compare(times[node(a)], times[node(b)]) })
	return list, nil
}
