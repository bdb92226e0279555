package balancer

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Each new service of a route causes an announcement, whose first report is still on its way.
func TestReportOutlastsANewAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		w.request.Changes = true
		w.connect()
		synctest.Wait()
		report := api.BalancerAnswer{Name: "edge", ID: w.lb.local[key("lb", "edge")].reportID, Done: true}
		report.Routes = api.ListOf(api.BalancerRoute{Route: "example.com/a", Service: "www"})
		if err := w.lb.Record(report); err != nil {
			t.Fatal(err)
		}

		w.set(true)
		w.detach()
		w.detach = func() {}
		if a := w.lb.askLocal(api.BalancerQuestion{Service: "www", Serving: true}, true); a.Gone || a.Waiting == "" {
			t.Errorf("an update does not wait for the new announcement: %+v", a)
		}
		w.connect()
		synctest.Wait()
		problems := w.lb.local[key("lb", "edge")].problems(nil, time.Now())
		if routes := w.lb.RoutesOf("www"); len(problems) > 0 || !slices.Equal(routes, []string{"example.com/a"}) {
			t.Errorf("got %+v, %q", problems, routes)
		}
	})
}

func TestProblemsOfRoutesDoNotHideEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWatched(t)
		problem := func(code, service string) api.BalancerProblem {
			return api.BalancerProblem{Target: "haproxy/edge", Level: api.LevelWarn, Code: code, Services: []string{service}, Text: service}
		}
		w.set(false, problem("balancer-unused", "www"), problem("balancer-route-taken", "a"), problem("balancer-route-taken", "b"))
		time.Sleep(2 * graceTime)
		if got := w.findings(); strings.Count(got, "load balancer on lb") != 3 {
			t.Errorf("got %s", got)
		}

		// The service b has no backend, so it is not announced.
		if got := w.web.ProblemsOf("b", func(string) bool { return false }, true); len(got) != 1 {
			t.Errorf("got %q", got)
		}
	})
}
