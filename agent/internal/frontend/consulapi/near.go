package consulapi

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// nearest returns a list in the order of the estimated round trip from the node of ?near. Nodes without
// a coordinate come last. If that of ?near has none, the order stays. The list is not modified.
func nearest[T any](q *query, list []T, node func(T) string) ([]T, error) {
	from := q.values.Get("near")
	if from == "" || len(list) < 2 || q.site != "" { // other sites share no coordinates
		return list, nil
	}
	if from == "_agent" {
		from = q.view.Load().Local
	}
	rtt, err := q.backend.RoundTrips(from)
	if rtt == nil {
		return list, err
	}
	times := map[string]time.Duration{from: -1}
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
