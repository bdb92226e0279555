package rollout_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func TestGoodRelease(t *testing.T) {
	withFleet(t, 6, "v1", func(t *testing.T, f *fleet) {
		started := f.start(5, "v2")
		r, err := client.FollowRollout(t.Context(), f.config(5), started.ID, nil)
		if err != nil || r.State != api.RolloutPromoted || r.Updated != 6 || r.Waves != 3 {
			t.Fatalf("got %+v, %v", r, err)
		}
		f.settles("v2", 2)
		f.ran("v2", "v2", "v2", "v2", "v2", "v2")
		if e, _, _ := f.client(2).KVGet(t.Context(), key); e.Version != r.Version || f.maxDrained != 2 {
			t.Errorf("version %d, want %d; %d were drained at once", e.Version, r.Version, f.maxDrained)
		}
	})
}

func TestBadReleaseStopsAtTheFirstWave(t *testing.T) {
	for release, cause := range map[string]string{
		"500":        "500 Internal Server Error",
		"429":        "warning: 429 Too Many Requests",
		"no-package": `web0 failed: handler "./deploy" failed: no such package`,
	} {
		t.Run(release, func(t *testing.T) {
			withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
				f.start(3, release)
				r := f.result(3, api.RolloutRolledBack, cause)
				if m := member(r, 0); m.Phase != api.PhaseReturned || len(f.drained()) > 0 {
					t.Errorf("at the end: %+v; drained: %v", m, f.drained())
				}
				f.settles("v1", 1)
				f.ran(release+",v1", "", "", "")
				if _, _, page := f.http(1, http.MethodGet, "/metrics", ""); !strings.Contains(page, `gossip_rollouts{state="rolled-back"} 1`) {
					t.Errorf("metrics: %s", page)
				}
			})
		})
	}
}

func TestReleaseThatBreaksLater(t *testing.T) {
	for _, waves := range []string{"1,100%", "100%"} {
		t.Run(waves, func(t *testing.T) {
			withFleet(t, 4, "v1", func(_ *testing.T, f *fleet) {
				f.start(3, "late", func(o *api.RolloutOptions) { o.Watch, o.Waves = seconds(15), waves })
				f.result(3, api.RolloutRolledBack, "500 Internal Server Error")
				f.settles("v1", 2)
			})
		})
	}
}

func TestAbortReturnsServingMembersWithADrain(t *testing.T) {
	withFleet(t, 5, "v1", func(_ *testing.T, f *fleet) {
		f.start(4, "v2", func(o *api.RolloutOptions) { o.Waves, o.Watch = "4,5", seconds(60) })
		f.await(1, func(r api.Rollout) bool { return r.Updated == 4 })
		f.control(1, api.RolloutAbort)
		f.result(1, api.RolloutRolledBack, "aborted on web1")
		f.settles("v1", 2)
		f.ran("v2,v1", "v2,v1", "v2,v1", "v2,v1", "")
	})
}

func TestReadersSeeTheCandidateOnlyOnAdmittedMembers(t *testing.T) {
	for _, stable := range []string{"v1", ""} {
		t.Run("stable="+stable, func(t *testing.T) {
			withFleet(t, 3, stable, func(t *testing.T, f *fleet) {
				var watched []string
				var mu sync.Mutex
				go client.FollowEntries(t.Context(), f.config(0), key, func(list []api.Entry) { //nolint:errcheck // ends with the test
					mu.Lock()
					defer mu.Unlock()
					watched = append(watched, string(append(list, api.Entry{})[0].Value))
				}, nil)
				f.start(2, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(60) })
				f.await(2, inPhase(0, api.PhaseUpdated))
				_, header, body := f.http(0, http.MethodGet, "/v1/kv/"+key+"?raw", "")
				if got := []string{f.get(0, false), body, f.get(0, true), f.get(1, false)}; !slices.Equal(got, []string{"v2", "v2", stable, stable}) {
					t.Errorf("RPC, HTTP, stable, other member: %q", got)
				}
				if same, err := f.client(0).KVStatus(t.Context(), api.KVStatusRequest{Wait: 5 * time.Second}); err != nil || !same.OK {
					t.Errorf("the stores differ: %+v, %v", same, err)
				}
				f.control(1, api.RolloutAbort)
				start, index := time.Now(), header.Get("X-Consul-Index")
				_, header, body = f.http(0, http.MethodGet, "/v1/kv/"+key+"?raw&index="+index, "")
				if took := time.Since(start); body != stable || header.Get("X-Consul-Index") <= index || took > 2*time.Second {
					t.Errorf("the blocking query returned %q with index %s after %s, in %v", body, header.Get("X-Consul-Index"), index, took)
				}
				f.result(1, api.RolloutRolledBack, "aborted")
				f.ran("v2,"+stable, "", "")
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(watched, []string{stable, "v2", stable}) {
					t.Errorf("the watcher got %q", watched)
				}
			})
		})
	}
}

func TestNewKeyWithTheLargestValue(t *testing.T) {
	withFleet(t, 3, "", func(_ *testing.T, f *fleet) {
		value := strings.Repeat("x", 512<<10)
		f.start(2, value)
		f.result(1, api.RolloutPromoted, "")
		f.settles(value, 2)
	})
}

func TestFixReachesABrokenService(t *testing.T) {
	withFleet(t, 4, "500", func(t *testing.T, f *fleet) {
		if plan := f.start(0, "v2"); member(plan, 3).Note != "was critical before" {
			t.Errorf("plan: %+v", plan)
		}
		f.result(0, api.RolloutPromoted, "")
		f.settles("v2", 2)
		f.ran("v2", "v2", "v2", "v2")
	})
}

func TestReleaseThatPassesNowhereIsNotPromoted(t *testing.T) {
	withFleet(t, 2, "500", func(_ *testing.T, f *fleet) {
		f.start(0, "500.2")
		f.result(0, api.RolloutRolledBack, "has passed on no member: web0, web1 stayed critical")
		f.settles("500", 2)
	})
}

func (f *fleet) slowDown(i int, d time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hosts[i].slow = d
}

// The simulated handler cannot be killed.
func TestDrainOutlastsASlowHandler(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.slowDown(0, 35*time.Second)
		f.start(1, "v2")
		if m := member(f.result(1, api.RolloutRolledBack, "has not finished in time"), 0); m.Phase != api.PhaseReturned {
			t.Errorf("got %+v", m)
		}
		f.settles("v1", 1)
		f.ran("v2,v1", "")
	})
}

func TestMemberReportsALateRecovery(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.slowDown(0, 90*time.Second)
		f.start(1, "v2")
		f.await(1, inPhase(0, api.PhaseReturnFailed))
		if m := member(f.await(1, inPhase(0, api.PhaseReturned)), 0); strings.Contains(m.Error, "stable value") {
			t.Errorf("got %+v", m)
		}
	})
}

func TestNextRolloutFollowsAFailedReturn(t *testing.T) {
	withFleet(t, 2, "no-package", func(_ *testing.T, f *fleet) {
		time.Sleep(time.Minute) // until the retries of the handler are rare
		f.start(1, "500")
		f.result(1, api.RolloutRolledBack, "")
		f.await(1, inPhase(0, api.PhaseReturnFailed))
		f.start(1, "v2")
		f.result(1, api.RolloutPromoted, "")
	})
}

func TestEarlierWarningsDoNotBlock(t *testing.T) {
	withFleet(t, 2, "429", func(_ *testing.T, f *fleet) {
		f.start(0, "429.2")
		f.result(0, api.RolloutPromoted, "")
	})
}

// The network takes 1 ms. Polling anywhere between two members would show here.
func TestNextWaveFollowsAtOnce(t *testing.T) {
	withFleet(t, 6, "v1", func(t *testing.T, f *fleet) {
		f.start(5, "v2", func(o *api.RolloutOptions) { o.Watch, o.Drain = seconds(0), seconds(0) })
		f.await(0, inPhase(0, api.PhaseUpdated))
		end := time.Now()
		f.await(1, inPhase(1, api.PhaseApplying))
		if took := time.Since(end); took > 25*time.Millisecond {
			t.Errorf("the second wave began after %v", took)
		}
	})
}

func TestOthersGetTheValueAtThePromotion(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Service, o.Tags, o.Force = "", map[string]string{"zone": "a"}, true })
		f.await(1, func(r api.Rollout) bool { return r.Updated == 2 })
		f.ran("v2", "", "v2", "")
		if r := f.result(1, api.RolloutPromoted, ""); r.Total != 2 {
			t.Errorf("got %+v", r)
		}
		f.settles("v2", 2)
	})
}

func TestPlainWriteWins(t *testing.T) {
	withFleet(t, 4, "v1", func(_ *testing.T, f *fleet) {
		f.start(3, "v2")
		f.await(1, inPhase(1, api.PhaseApplying))
		f.put(2, "v3")
		f.result(3, api.RolloutSuperseded, "on web2")
		f.settles("v3", 2)
	})
}

func TestPauseAndResume(t *testing.T) {
	withFleet(t, 4, "v1", func(_ *testing.T, f *fleet) {
		f.start(3, "v2")
		f.await(1, inPhase(0, api.PhaseApplying))
		f.control(1, api.RolloutPause)
		time.Sleep(time.Minute)
		f.result(2, api.RolloutPaused, "paused on web1")
		f.ran("v2", "", "", "")
		f.control(2, api.RolloutResume)
		f.result(2, api.RolloutPromoted, "")
		f.settles("v2", 2)
		f.ran("v2", "v2", "v2", "v2")
	})
}

func TestPauseOnFailureKeepsTheStateUntilResume(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		repair := func(broken bool) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.hosts[1].broken = broken
		}
		repair(true)
		f.start(2, "v2", func(o *api.RolloutOptions) { o.OnFailure = api.OnFailurePause })
		f.result(2, api.RolloutPaused, "web1 failed: handler")
		time.Sleep(70 * time.Second)
		if got := f.get(1, false); got != "v2" || len(f.drained()) > 0 {
			t.Errorf("web1 has %q; drained: %v", got, f.drained())
		}
		repair(false)
		f.control(2, api.RolloutResume)
		f.result(2, api.RolloutPromoted, "")
		f.settles("v2", 2)
	})
}

func TestOneOfConcurrentStartsWins(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		errs := make([]error, 4)
		var starts sync.WaitGroup
		for i := range errs {
			starts.Go(func() { _, errs[i] = f.client(i).RolloutStart(t.Context(), request("v2."+strconv.Itoa(i))) })
		}
		starts.Wait()
		winner := slices.Index(errs, nil)
		if winner < 0 || slices.Contains(errs[winner+1:], nil) {
			t.Fatalf("results: %v", errs)
		}
		f.result(0, api.RolloutPromoted, "")
		f.settles("v2."+strconv.Itoa(winner), 2)
	})
}

func TestRolloutsOfTheSameServiceTakeTurns(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		f.start(3, "v2")
		second := request("v2")
		second.Key = "release/config"
		r, err := f.client(2).RolloutStart(t.Context(), second)
		f.must(err)
		if r, err = client.FollowRollout(t.Context(), f.config(2), r.ID, nil); err != nil || r.State != api.RolloutPromoted {
			t.Fatalf("got %+v, %v", r, err)
		}
		f.result(3, api.RolloutPromoted, "")
		f.settles("v2", 2)
		f.ran("v2,v2", "v2,v2", "v2,v2", "v2,v2")
	})
}

func TestBadInputChangesNothing(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		cl := f.client(0)
		for want, change := range map[string]func(*api.RolloutStartRequest){
			`unknown service "db"`:    func(r *api.RolloutStartRequest) { r.Options.Service = "db" },
			"no member is selected":   func(r *api.RolloutStartRequest) { r.Options.Tags = map[string]string{"zone": "z"} },
			`there is no member "x"`:  func(r *api.RolloutStartRequest) { r.Options.Members = []string{"web1", "x"} },
			"do not grow":             func(r *api.RolloutStartRequest) { r.Options.Waves = "3,50%" },
			`has the tag "rack"`:      func(r *api.RolloutStartRequest) { r.Options.By = "rack" },
			"reserved for the agent":  func(r *api.RolloutStartRequest) { r.Key = "_service/x" },
			"the value is too large":  func(r *api.RolloutStartRequest) { r.Value = make([]byte, 512<<10+1) },
			"invalid key: it is empt": func(r *api.RolloutStartRequest) { r.Key = "" },
		} {
			req := request("v2")
			change(&req)
			if _, err := cl.RolloutStart(t.Context(), req); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		dry := request("v2")
		dry.DryRun = true
		if r, err := cl.RolloutStart(t.Context(), dry); err != nil || r.State != api.RolloutPlanned || r.Total != 3 {
			t.Errorf("dry run: %+v, %v", r, err)
		}
		if list, err := cl.KVList(t.Context(), "_rollout/", false); err != nil || len(list) > 0 {
			t.Errorf("entries: %v, %v", list, err)
		}
		f.start(1, "v2")
		if _, err := cl.RolloutStart(t.Context(), request("v3")); err == nil || !strings.Contains(err.Error(), "has not ended") {
			t.Errorf("second start: %v", err)
		}
	})
}

func TestPastRolloutsAreBounded(t *testing.T) {
	withFleet(t, 1, "v1", func(t *testing.T, f *fleet) {
		for i := range 23 {
			f.start(0, fmt.Sprint(i, strings.Repeat("x", 200<<10)), func(o *api.RolloutOptions) { o.Watch, o.NoDrain = seconds(0), true })
			f.result(0, api.RolloutPromoted, "")
		}
		list, err := f.client(0).RolloutList(t.Context(), "")
		f.must(err)
		entries, err := f.client(0).KVList(t.Context(), "_rollout/", false)
		f.must(err)
		size := 0
		for _, e := range entries {
			size += e.Size
		}
		if len(list) != 20 || list[19].Updated != 1 || len(entries) > 4*20+1 || size > 5<<20 {
			t.Errorf("%d rollouts in %d entries with %d bytes; the oldest is %+v", len(list), len(entries), size, list[len(list)-1])
		}
	})
}

func TestHTTP(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		for _, c := range []struct {
			method, path, body string
			code               int
			want               string
		}{
			{"GET", "", "", 200, `{"rollouts":[]}`},
			{"GET", "/status?key=" + key, "", 404, "no such rollout"},
			{"POST", "/start", `{"key":"a","options":{"servce":"web"}}`, 400, "unknown field"},
			{"POST", "/start", `{"key":"release/web","value":"djI=","options":{"service":"web","watch_seconds":60}}`, 200, `"state":"running"`},
			{"GET", "/pause?key=" + key, "", 405, "not allowed"},
			{"POST", "/pause?key=" + key, "", 200, `"state":"paused"`},
			{"GET", "/status?values&key=" + key, "", 200, `"values":{"stable":"djE=","candidate":"djI="}`},
			{"POST", "/resume?key=" + key, "", 200, `"state":"running"`},
			{"POST", "/abort?key=" + key, "", 200, `aborted on web1`},
			{"GET", "?key=" + key, "", 200, `"watch_seconds":60`},
		} {
			code, _, body := f.http(1, c.method, "/v1/gossip/rollouts"+c.path, c.body)
			if code != c.code || !strings.Contains(body, c.want) || code == 200 && !json.Valid([]byte(body)) {
				t.Errorf("%s %s: %d %s", c.method, c.path, code, body)
			}
		}
		f.result(1, api.RolloutRolledBack, "aborted")
	})
}
