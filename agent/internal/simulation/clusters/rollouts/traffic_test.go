package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestStartMustNotLeaveServingHostsOut(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		plan := func(key string, change func(*api.RolloutOptions)) error {
			req := request("v2", change)
			req.Key, req.DryRun = key, true
			_, err := f.client(0).RolloutStart(t.Context(), req)
			return err
		}
		one := func(o *api.RolloutOptions) { o.Service, o.Members = "", []string{"web0"} }
		zone := func(o *api.RolloutOptions) { o.Tags = map[string]string{"zone": "a"} }
		for want, err := range map[string]error{"web on web1, web on web2": plan(key, one), "web on web1.": plan(key, zone)} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		f.must(plan("without/handler", one))
		f.must(plan(key, func(o *api.RolloutOptions) { o.Members, o.Force = []string{"web0"}, true }))
		f.must(f.client(1).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		time.Sleep(time.Second)
		f.must(plan(key, zone))
	})
}

func TestPlanSaysThatNothingCountsErrors(t *testing.T) {
	withDeployKey(t, 2, "v1", func(t *testing.T, f *fleet) {
		const nothing = "no load balancer counts the responses of web"
		limit := func(o *api.RolloutOptions) { o.MaxErrors = "5%" }
		req := request("v2", asDeploy, limit)
		req.Key = f.key
		if _, err := f.client(1).RolloutStart(t.Context(), req); err == nil || !strings.Contains(err.Error(), nothing) {
			t.Fatalf("a deploy with a given limit: got %v", err)
		}
		for i, change := range []func(*api.RolloutOptions){limit, asDeploy} {
			plan := f.start(1, fmt.Sprint("v2.", i), change)
			r := f.result(1, api.RolloutPromoted, "")
			if !strings.Contains(fmt.Sprint(plan.Warnings), nothing) || strings.Count(fmt.Sprint(r.Warnings), nothing) != 1 {
				t.Errorf("the plan warns %q, and the result %q", plan.Warnings, r.Warnings)
			}
		}
	})
}

func TestPlanWarnsOfAFailoverToThisSite(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		_, err := f.client(0).SiteReport(t.Context(), api.SiteIdentityRequest{Datacenter: "eu", Failovers: api.ListOf("web")})
		f.must(err)
		time.Sleep(time.Second)
		req := request("v2")
		req.DryRun = true
		if plan, err := f.client(1).RolloutStart(t.Context(), req); err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), "the site eu has failed over to web") {
			t.Errorf("got %+v, %v", plan, err)
		}
	})
}
