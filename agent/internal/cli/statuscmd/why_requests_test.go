package statuscmd

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
)

func TestRequestsInWhy(t *testing.T) {
	t.Parallel()
	web := service.Instance{ID: "web"}
	report := serviceReport{Service: "web", Instances: []describe.MemberService{{Node: "a", Instance: web}, {Node: "b", Instance: web}, {Node: "c", Instance: web}}}
	counted := []api.InstanceRequests{{Node: "a", ID: "web", PerSecond: 12, FailedShare: 0.25}, {Node: "b", ID: "web"}}
	const table = "Requests of the last 15 seconds: a web 12.0 requests/s 25.0% failed b web 0.0 requests/s - c web not counted -"
	for _, c := range []struct {
		requests *api.RequestsResponse
		want     string
	}{
		{nil, ""},
		{&api.RequestsResponse{Uncounted: "nginx"}, "Requests are not counted: nginx."},
		{&api.RequestsResponse{Instances: counted}, table},
		{&api.RequestsResponse{Instances: counted, Uncounted: "nginx"}, table + " Some requests are not counted: nginx."},
	} {
		added := strings.TrimPrefix(requestsReport{report, c.requests}.text(output.Style{}), report.text(output.Style{}))
		if got := strings.Join(strings.Fields(added), " "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestWhySaysThatNoBalancerUsesAService(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		requests api.RequestsResponse
		says     bool
	}{
		"its only route is refused": {api.RequestsResponse{Problems: []string{"refused"}}, true},
		"it has another route":      {api.RequestsResponse{Problems: []string{"refused"}, Balanced: true}, false},
		"it asks for none":          {api.RequestsResponse{}, false},
	} {
		got := strings.Join(balancerWarnings(c.requests), "\n")
		if strings.Contains(got, "no load balancer sends") != c.says {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
