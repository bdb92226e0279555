package rollouts

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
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
