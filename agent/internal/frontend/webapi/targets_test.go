package webapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestTargetsByTag(t *testing.T) {
	t.Parallel()
	cfg := fixture()
	one := testMember("n1", view.StatusAlive)
	one.Registered = []service.Instance{
		{ID: "api", Name: "api", Port: 81, Tags: []string{"metrics", "eu"}},
		{ID: "db", Name: "db", Port: 82, Tags: []string{"metrics"}},
		{ID: "jobs", Name: "jobs", Tags: []string{"metrics"}}, // without a port
		{ID: "web", Name: "web", Port: 83},
		{ID: "web-2", Name: "Web", Port: 84},
	}
	cfg.members.SetAssessor(synced{})
	cfg.members.Publish([]*view.Member{one})
	s := New(cfg.open)

	const refused = "refused"
	for query, want := range map[string]string{
		"tag=metrics":                        "api db",
		"tag=metrics&tag=eu":                 "api",
		"tag=metrics&service=db&service=web": "db",
		"service=web":                        "Web web",
		"tag=other":                          "",
		"tag=":                               refused,
		"service=web&tag=":                   refused,
		"service=&tag=metrics":               refused,
	} {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", Prefix+"targets?"+query, http.NoBody))

		var names []string
		var groups []targetGroup
		if w.Code == http.StatusBadRequest {
			names = append(names, refused)
		} else if err := json.Unmarshal(w.Body.Bytes(), &groups); err != nil {
			t.Fatal(err)
		}
		for _, g := range groups {
			names = append(names, g.Labels["__meta_gossip_service"])
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}

// The page shows the traffic that DNS gives: a backup waits behind an instance in another case.
func TestTrafficIgnoresTheCaseOfAService(t *testing.T) {
	t.Parallel()
	one := testMember("n1", view.StatusAlive)
	one.Registered = []service.Instance{
		{ID: "a", Name: "Web", Weight: 1, Status: service.Passing},
		{ID: "b", Name: "web", Weight: 1, Status: service.Passing, Priority: 1},
	}
	got := map[string]service.Traffic{}
	for _, i := range newTraffic(&view.Snapshot{Members: []*view.Member{one}}, nil).view().Members[0].Services {
		got[i.ID] = i.Traffic
	}
	if got["a"] != service.TrafficActive || got["b"] != service.TrafficBackup {
		t.Errorf("got %v", got)
	}
}
