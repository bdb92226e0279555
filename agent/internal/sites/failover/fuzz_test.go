package failover

import (
	"encoding/json"
	"slices"
	"testing"
)

// FuzzParse: an accepted rule is the same after it was saved, and sends traffic only to its sites.
func FuzzParse(f *testing.F) {
	f.Add("web", []byte(`{"service": "Web", "sites": ["East", "west"], "min_healthy": 2, "return_after_seconds": 60}`))
	f.Add("*", []byte(`{"service": "*"}`))
	f.Fuzz(func(t *testing.T, service string, value []byte) {
		r, err := Parse(Key(service), value)
		if err != nil {
			return
		}
		saved, err := json.Marshal(r)
		if err != nil {
			t.Fatal(err)
		}
		again, err := Parse(Key(service), saved)
		if err != nil || again.MinHealthy != r.MinHealthy || again.ReturnAfter != r.ReturnAfter || !slices.Equal(again.Sites, r.Sites) {
			t.Fatalf("%+v became %+v, %v", r, again, err)
		}
		sites := []Site{{Name: "east", Reachable: true, Healthy: 1}, {Name: "west", Reachable: true, Healthy: 3}}
		if to := Choose(r, sites, 0, false).Site; to != "" && len(r.Sites) > 0 && !slices.Contains(r.Sites, to) {
			t.Fatalf("%+v sends traffic to %s", r, to)
		}
	})
}
