package services

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

func mustChange(t *testing.T, a *node.Agent, path, body string) {
	t.Helper()
	if got := clustertest.AskConsul(t, a, "PUT agent/"+path, body); !strings.HasPrefix(got, "200") {
		t.Fatalf("%s: %s", path, got)
	}
}

// TestFailedNodeCheck: a failure shows, whatever the name and the output of the check are.
func TestFailedNodeCheck(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "nodecheck", func(cfg *agent.Config) { withAllReaders(0, cfg) })
	for n, name := range []string{"disk", " two  spaces "} {
		id := fmt.Sprint("c", n)
		mustChange(t, a, "check/register", `{"ID": "`+id+`", "Name": "`+name+`", "TTL": "1h", "Status": "passing"}`)
		for _, note := range []string{"", "?note=%20", "?note=full"} {
			for _, step := range [][2]string{{"fail", "critical"}, {"warn", "warning"}, {"pass", "passing"}} {
				mustChange(t, a, "check/"+step[0]+"/"+id+note, "")
				var got string
				agenttest.Poll(t, fmt.Sprint(name, note, step), func() bool {
					got = clustertest.AskConsul(t, a, "GET health/state/"+step[1], "")
					return strings.Contains(got, `"CheckID":"`+id+`"`)
				}, func() string { return got })
			}
		}
	}
}

// TestNodeStopsServicesOfTags: all readers of another agent follow the state of the node.
func TestNodeStopsServicesOfTags(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "tagged", 2, withAllReaders)
	a, b := agents[0], agents[1]
	w, c := watchNodes(t, b, false), nodetest.Dial(t, b)
	await := func(what string, want bool) {
		t.Helper()
		var readers []bool
		agenttest.Poll(t, what, func() bool {
			members, err := c.Members(t.Context())
			watched, _ := w.Watch()
			readers = []bool{
				lookUp(t, b, "db.service.gossip.") != "", len(active(members)) > 0, len(active(watched.Members)) > 0,
				strings.Contains(clustertest.AskConsul(t, b, "GET health/service/db?passing", ""), `"Service":"db"`),
				strings.Contains(clustertest.AskConsul(t, b, "GET gossip/view", ""), `"traffic":"active"`),
			}
			return err == nil && !slices.Contains(readers, !want)
		}, func() string { return fmt.Sprint(readers) })
	}
	if err := a.Session().UpdateTags(t.Context(), map[string]string{"svc:db": "80"}, nil); err != nil {
		t.Fatal(err)
	}
	mustChange(t, a, "check/register", `{"Name": "disk", "TTL": "1h", "Status": "passing"}`)
	await("the tag", true)
	for n, path := range []string{"maintenance?enable=true", "maintenance?enable=false", "check/fail/disk", "check/deregister/disk"} {
		mustChange(t, a, path, "")
		await(path, n%2 == 1)
	}
	for _, on := range []bool{true, false} {
		if _, err := a.Session().ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{On: on, Drain: true}); err != nil {
			t.Fatal(err)
		}
		await(fmt.Sprint("drain ", on), !on)
	}
}
