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
		_, err := f.client(0).KVWrite(t.Context(), api.KVWrite{Key: "without/handler"})
		f.must(err)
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

func TestRolloutNeedsStatedDrainAfterFailover(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2")
		f.result(1, api.RolloutPromoted, "")
		_, err := f.client(0).SiteReport(t.Context(), api.SiteIdentityRequest{Datacenter: "eu", Failovers: api.ListOf("web")})
		f.must(err)
		time.Sleep(time.Second)

		const cause = "the site eu has failed over to web"
		for name, c := range map[string]struct {
			change         func(*api.RolloutOptions)
			refused, warns bool
		}{
			"default":      {func(*api.RolloutOptions) {}, true, false},
			"by name":      {func(o *api.RolloutOptions) { o.Service, o.Members = "", []string{"web0", "web1"} }, true, false},
			"stated drain": {func(o *api.RolloutOptions) { o.Drain = seconds(30) }, false, true},
			"force":        {func(o *api.RolloutOptions) { o.Force = true }, false, true},
			"no drain":     {func(o *api.RolloutOptions) { o.NoDrain = true }, false, false},
		} {
			req := request("v3", c.change)
			req.DryRun = true
			plan, err := f.client(1).RolloutStart(t.Context(), req)
			if strings.Contains(fmt.Sprint(err), cause) != c.refused || strings.Contains(fmt.Sprint(plan.Warnings), cause) != c.warns {
				t.Errorf("%s: got %q, %v", name, plan.Warnings, err)
			}
		}

		f.undo(1)
		f.result(1, api.RolloutPromoted, "")
		f.settles("v1", 2)
	})
}

func TestRolloutHasTheErrorLimitOfADeploy(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "bad")
		if r := f.result(1, api.RolloutPromoted, ""); len(r.Warnings) > 0 {
			t.Errorf("without a load balancer: got the warnings %q", r.Warnings)
		}
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(0) })
		f.result(1, api.RolloutPromoted, "")

		f.countRequests(func(s *server) uint64 {
			if s.release == "bad" {
				return 10
			}
			return 0
		})
		watch := func(o *api.RolloutOptions) { o.Watch = seconds(10) }
		f.start(1, "bad", watch)
		f.result(1, api.RolloutRolledBack, "more than 5%")
		f.settles("v2", 1)

		// Too few requests cause no pause. Errors stop no rollout that accepts them, and no undo.
		f.start(1, "v3", func(o *api.RolloutOptions) { o.Watch = seconds(0) })
		f.result(1, api.RolloutPromoted, "")
		f.start(1, "bad", watch, func(o *api.RolloutOptions) { o.MaxErrors = "100%" })
		f.result(1, api.RolloutPromoted, "")
		f.start(1, "v4", watch)
		f.result(1, api.RolloutPromoted, "")
		f.undo(1)
		f.result(1, api.RolloutPromoted, "")
		f.settles("bad", 1)
	})
}

// Without an unchanged host to compare with, the errors must be worse than before the rollout, and last.
func TestRolloutIsNotBlamedForOtherErrors(t *testing.T) {
	for name, failing := range map[string]func(installedFor time.Duration) uint64{
		"steady errors": func(time.Duration) uint64 { return 3 },
		"a database restarts": func(d time.Duration) uint64 {
			if d > 2*time.Second && d <= 7*time.Second {
				return 10
			}
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
				served := map[string]time.Duration{} // by release
				f.countRequests(func(s *server) uint64 {
					if s.release != "v1" {
						served[s.release] += time.Second
					}
					return failing(served[s.release])
				})
				time.Sleep(time.Minute)
				for _, value := range []string{"v2", "v3"} { // the second one follows at once
					f.start(0, value, func(o *api.RolloutOptions) { o.Watch = seconds(10) })
					f.result(0, api.RolloutPromoted, "")
				}
			})
		})
	}
}
