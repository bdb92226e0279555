package sites

import (
	"fmt"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Load balancers hold a last server that leaves, but not one that is critical.
func TestDroppedNodesKeepTheirChecks(t *testing.T) {
	t.Parallel()
	d := &Directory{cfg: Config{View: view.NewStore("lb")}}
	merged := d.Merge([]string{"web"}, false)
	for _, step := range []struct {
		state  api.SiteState
		status service.Status // empty: the node is gone
		want   string
	}{
		{api.SiteUp, service.Passing, "alive web=passing"},
		{api.SiteUp, service.Critical, "left web=critical"},
		{api.SiteUp, service.Maintenance, "left web=maintenance"},
		{api.SiteUp, service.Passing, "alive web=passing"},
		{api.SiteStale, service.Passing, "left web=passing"},
		{api.SiteUp, "", "left"},
	} {
		var nodes []*view.Member
		if step.status != "" {
			nodes = append(nodes, &view.Member{Name: "a", Status: view.StatusAlive, Registered: []service.Instance{
				{ID: "db", Name: "db", Weight: 1, Status: service.Passing}, {ID: "web", Name: "web", Weight: 1, Status: step.status},
			}})
		}
		us := &Site{Status: Status{Name: "us", State: step.state, Followed: true}, Snapshot: view.NewStore("").PublishNodes(nodes), healthy: tally{}}
		us.healthy.update(&view.Snapshot{}, us.Snapshot)
		d.state = &State{Local: d.cfg.View.Load(), Sites: []*Site{us}, Rules: failover.Rules{"web": {Service: "web", MinHealthy: 1}}}
		merged.Refresh()
		node, ok := merged.View.Load().Node("a@us")
		if !ok || node.Site != "us" {
			t.Fatalf("%+v: got %+v", step, node)
		}
		got := node.Status.String()
		for _, i := range node.Registered {
			got += fmt.Sprintf(" %s=%s", i.Name, i.Status)
		}
		if got != step.want {
			t.Errorf("%+v: got %q", step, got)
		}
	}
}

func TestLaterSitesAreBackupsInOrder(t *testing.T) {
	t.Parallel()
	d := &Directory{cfg: Config{View: view.NewStore("lb")}}
	d.state = &State{Local: d.cfg.View.Load(), Rules: failover.Rules{"web": {Service: "web", MinHealthy: 1, Sites: []string{"us", "sa", "ap"}}}}
	for _, name := range []string{"ap", "sa", "us"} {
		nodes := []*view.Member{{Name: "a", Status: view.StatusAlive, Registered: []service.Instance{
			{ID: "web", Name: "web", Weight: 1, Priority: 1000, Status: service.Passing},
		}}}
		site := &Site{Status: Status{Name: name, State: api.SiteUp}, Snapshot: view.NewStore("").PublishNodes(nodes), healthy: tally{}}
		site.healthy.update(&view.Snapshot{}, site.Snapshot)
		d.state.Sites = append(d.state.Sites, site)
	}
	for allSites, want := range map[bool]string{false: "a@us 33768 ", true: "a@ap 49663 a@sa 49407 a@us 33768 "} {
		merged, got := d.Merge([]string{"web"}, allSites), ""
		merged.Refresh()
		for _, node := range merged.View.Load().Nodes() {
			got += fmt.Sprint(node.Name, " ", node.Registered[0].Priority, " ")
		}
		if got != want {
			t.Errorf("all sites %t: got %q, want %q", allSites, got, want)
		}
	}
}
