package decide_test

import (
	"fmt"
	"math"
	"runtime"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

// withRouteTags returns the service web and n claims of the service shop, and a member with both. The
// weight of web tells lists apart.
func withRouteTags(n int) ([]config.Service, func(weight uint16) []api.Member) {
	services := web(lax)
	domains := []string{"example.com"}
	shop := service.Instance{ID: "shop", Name: "shop", Port: 81, Weight: 100, Status: service.Passing}
	for path := range n {
		route := fmt.Sprint("example.com/", path)
		shop.Tags = append(shop.Tags, "route="+route)
		spec := desired.Spec{Name: "shop@" + route, Published: "shop", Domains: domains, Route: route}
		services = append(services, config.Service{Name: spec.Name, Spec: spec, Guard: lax})
	}

	return services, func(weight uint16) []api.Member {
		list := members("a")
		list[0].Registered = []service.Instance{shop, {ID: "web", Name: "web", Port: 80, Weight: weight, Status: service.Passing}}
		return list
	}
}

func TestChangeOfAnotherServiceSkipsTheRoutesOfItsHost(t *testing.T) {
	t.Parallel()
	services, list := withRouteTags(5)
	d := decide.New(services, nil)
	view := decide.View{Members: list(1), Facts: map[string]decide.Facts{}}
	for _, s := range services {
		view.Facts[s.Name] = decide.Facts{Gen: math.MaxUint64}
	}
	for range 3 { // until all are settled
		d.Step(start, view, true)
	}

	view.Members = list(2)
	statuses, _ := d.Step(start, view, true)
	for _, st := range statuses {
		if st.Repeated != (st.Service.Name != "web") || len(st.Service.Servers) != 1 {
			t.Errorf("got %+v", st)
		}
	}
}

// It is not parallel, because it counts the allocations of the process.
func TestRouteTagsCostTheSameEach(t *testing.T) {
	bytesPerTag := func(n int) uint64 {
		services, list := withRouteTags(n)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		decide.New(services, nil).Step(start, decide.View{Members: list(1)}, true)
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / uint64(n)
	}
	if few, many := bytesPerTag(50), bytesPerTag(500); many > few*3/2 {
		t.Errorf("a decision allocates %d bytes for each of 50 tags, and %d for each of 500", few, many)
	}
}
