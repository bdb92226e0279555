package consulapi

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/service"
)

func TestLocalHealthInADrain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do("PUT", "agent/service/register", `{"Name":"web"}`)
	f.do("PUT", "agent/service/register", `{"Name":"api"}`)
	operator := f.backend.As(access.Caller{Level: access.Operate})

	for _, step := range []struct {
		req      api.ServiceMaintenanceRequest
		web, api service.Status
	}{
		{api.ServiceMaintenanceRequest{ID: "web", Drain: true, On: true}, service.Critical, service.Passing},
		{api.ServiceMaintenanceRequest{ID: "web", Drain: true}, service.Passing, service.Passing},
		{api.ServiceMaintenanceRequest{Drain: true, On: true}, service.Critical, service.Critical},
		{api.ServiceMaintenanceRequest{ID: "web", On: true}, service.Maintenance, service.Critical},
	} {
		if _, err := operator.ServiceMaintenance(t.Context(), step.req); err != nil {
			t.Fatal(err)
		}
		for path, want := range map[string]service.Status{"name/web": step.web, "id/web": step.web, "name/api": step.api} {
			code := http.StatusServiceUnavailable
			if want == service.Passing {
				code = http.StatusOK
			}
			if r := f.get("agent/health/service/" + path + "?format=text"); r.code != code || r.body != string(want) {
				t.Errorf("%+v: %s: got %d %s, want %s", step.req, path, r.code, r.body, want)
			}
			r := f.get("agent/health/service/" + path)
			hasStatus := strings.Contains(r.body, `"AggregatedStatus":"`+string(want))
			if r.code != code || !hasStatus || strings.Contains(r.body, trafficID) != (want != service.Passing) {
				t.Errorf("%+v: %s: got %d %s, want %s", step.req, path, r.code, r.body, want)
			}
		}
	}
}

func TestLocalHealthOfAStandby(t *testing.T) {
	t.Parallel()
	q := &query{view: newFixture(t).view}
	for name, i := range map[string]service.Instance{
		"backup":   {Status: service.Passing, Weight: 1, Priority: 1},
		"flapping": {Status: service.Passing, Weight: 1, Flapping: true},
	} {
		if h := q.localHealth(backend.LocalService{Instance: i}); h.AggregatedStatus != service.Passing || len(h.Checks) > 0 {
			t.Errorf("%s: got %+v", name, h)
		}
	}
}
