package rollout_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

func TestEachValueRaisesTheIndexOfConsul(t *testing.T) {
	withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
		last := ""
		for _, release := range []string{"v2", "v3", "v4"} {
			f.start(0, release)
			f.await(0, inPhase(0, api.PhaseUpdated))
			_, header, body := f.http(0, http.MethodGet, "/v1/kv/"+key+"?raw", "")
			index := header.Get("X-Consul-Index")
			if body != release || index <= last {
				t.Errorf("%s has the index %s, after %s", body, index, last)
			}
			last = index
			f.result(0, api.RolloutPromoted, "")
		}
	})
}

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

func TestFirstInstallDoesNotUseTheTimeout(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2")
		f.add(false, func(s *server) { s.slow = 65 * time.Second })
		time.Sleep(5 * time.Second)
		f.slowDown(2, 0)
		if r := f.result(1, api.RolloutPromoted, ""); r.Updated != 3 {
			t.Errorf("got %+v", r)
		}
	})
}

func TestWorseRunIsRepeated(t *testing.T) {
	for _, status := range []service.Status{service.Critical, service.Warning} {
		for runs, state := range map[int]api.RolloutState{2: api.RolloutPromoted, 3: api.RolloutRolledBack} {
			t.Run(fmt.Sprint(runs, " ", status), func(t *testing.T) {
				withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
					f.add(false, func(s *server) { s.probed = true })
					f.add(false)
					f.register(1, `{"name":"web","port":80,"check":{"tcp":"127.0.0.1:80","interval":"1h","failures_before_critical":3}}`)
					time.Sleep(10 * time.Second)
					began := time.Now()
					f.start(1, "v2")
					for wave := 2; wave <= 3 && (wave == 2 || runs == 2); wave++ { // each watch ends with a run
						f.await(1, watching(wave))
						f.change(1, func(s *server) { s.blips = slices.Repeat([]service.Status{status}, runs) })
					}
					if f.result(1, state, ""); time.Since(began) > 30*time.Second {
						t.Errorf("it took %v", time.Since(began))
					}
				})
			})
		}
	}
}

func TestWorseRunIsRepeatedWithoutAThreshold(t *testing.T) {
	for _, repaired := range []bool{false, true} {
		for runs, state := range map[int]api.RolloutState{1: api.RolloutPromoted, 2: api.RolloutRolledBack} {
			for _, interval := range []string{"1s", "1h"} { // during the watch, and at its end
				t.Run(fmt.Sprint(runs, " ", interval, " repaired=", repaired), func(t *testing.T) {
					withFleet(t, 1, "v1", func(_ *testing.T, f *fleet) {
						f.add(false, func(s *server) { s.probed = true })
						fail := func(n int) {
							f.change(1, func(s *server) { s.blips = slices.Repeat([]service.Status{service.Critical}, n) })
						}
						if repaired {
							fail(1000)
						}
						f.register(1, `{"name":"web","port":80,"check":{"tcp":"127.0.0.1:80","interval":"`+interval+`"}}`)
						time.Sleep(10 * time.Second)
						f.start(1, "v2")
						f.await(1, inPhase(1, api.PhaseApplying))
						fail(0)
						f.await(1, inPhase(1, api.PhaseUpdated))
						fail(runs)
						f.result(1, state, "")
					})
				})
			}
		}
	}
}

func TestUndoAfterRolloutsOfOtherKeys(t *testing.T) {
	withFleet(t, 1, "v1", func(_ *testing.T, f *fleet) {
		quick := func(o *api.RolloutOptions) { o.Watch, o.NoDrain = seconds(0), true }
		f.start(0, "v2", quick)
		f.result(0, api.RolloutPromoted, "")
		for i := range 25 {
			req := request(strings.Repeat("x", 200<<10), quick)
			req.Key = fmt.Sprint("other/", i)
			_, err := f.client(0).RolloutStart(f.t.Context(), req)
			f.must(err)
			time.Sleep(3 * time.Second)
		}
		f.undo(0)
		f.result(0, api.RolloutPromoted, "")
		f.settles("v1", 1)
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
