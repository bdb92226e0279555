package rollout_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/rollout"
)

// refuses expects an error for an action.
func (f *fleet) refuses(t *testing.T, req api.RolloutControlRequest, want string) {
	t.Helper()
	req.Key = key
	if _, err := f.client(1).RolloutControl(t.Context(), req); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want an error with %q", req.Action, err, want)
	}
}

func watching(wave int) func(api.Rollout) bool {
	return func(r api.Rollout) bool { return r.Wave == wave && !r.WatchEnds.IsZero() }
}

func TestSkipWatchAndApprove(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		began := time.Now()
		f.start(2, "v2", func(o *api.RolloutOptions) { o.Waves, o.Watch, o.PauseAfter = "1,100%", seconds(3600), 1 })
		first := f.await(1, watching(1))
		if left := time.Until(first.WatchEnds); left < 59*time.Minute || left > time.Hour {
			t.Errorf("the watch ends in %v, want an hour", left)
		}
		if first.StartedOn != name(2) || first.StartedBy != "" || !slices.Equal(first.Services, []string{"web"}) {
			t.Errorf("got %+v", first)
		}
		f.refuses(t, api.RolloutControlRequest{Action: api.RolloutApprove}, "does not wait for approval")
		if r := f.control(1, api.RolloutPause); !r.WatchEnds.IsZero() {
			t.Errorf("a paused rollout has a watch: %+v", r)
		}
		f.refuses(t, api.RolloutControlRequest{Action: api.RolloutApprove}, "does not wait for approval")
		f.refuses(t, api.RolloutControlRequest{Action: api.RolloutSkipWatch}, "no watch")
		f.refuses(t, api.RolloutControlRequest{Action: api.RolloutResume, Revision: first.Revision}, "has changed")
		f.control(1, api.RolloutResume)
		f.await(1, watching(1))

		f.control(1, api.RolloutSkipWatch)
		f.result(1, api.RolloutPaused, "waits for approval")
		f.ran("v2", "", "")
		f.control(1, api.RolloutApprove)
		f.await(1, watching(1)) // a watch begins again after each pause
		f.control(1, api.RolloutSkipWatch)
		last := f.await(1, watching(2)) // one request skips only one watch
		f.refuses(t, api.RolloutControlRequest{Action: api.RolloutSkipWatch, Revision: first.Revision}, "has changed")
		_, err := f.client(1).RolloutControl(t.Context(), api.RolloutControlRequest{Key: key, Action: api.RolloutSkipWatch, Revision: last.Revision})
		f.must(err)
		if r := f.result(1, api.RolloutPromoted, ""); !r.WatchEnds.IsZero() || time.Since(began) > 30*time.Minute {
			t.Errorf("after %v: got %+v", time.Since(began), r)
		}
	})
}

func TestSkipWatchNeedsItsDriver(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		f.start(2, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(3600) })
		f.await(1, watching(1))
		f.kill(2)
		f.seesFailed(1, 2)
		f.refuses(t, api.RolloutControlRequest{Action: api.RolloutSkipWatch}, "does not answer")
	})
}

func TestRepeat(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		repeat := func(id string, version any, code int, want string) {
			t.Helper()
			got, _, body := f.http(1, http.MethodPost, fmt.Sprintf("/v1/gossip/rollouts/repeat?key=%s&id=%s&if=%v", key, id, version), "")
			if got != code || !strings.Contains(body, want) {
				t.Fatalf("got %d %s, want %d with %q", got, body, code, want)
			}
		}
		running := f.start(1, "v2", func(o *api.RolloutOptions) { o.MaxUnavailable, o.Force = "1", true })
		repeat(running.ID, running.StableVersion, http.StatusBadRequest, "has not ended")
		second := f.result(1, api.RolloutPromoted, "")
		f.start(1, "v3")
		third := f.result(1, api.RolloutPromoted, "")
		repeat(second.ID, second.Version, http.StatusConflict, "has changed")
		repeat(second.ID, 0, http.StatusBadRequest, "nothing was changed")
		repeat(second.ID, "", http.StatusBadRequest, "invalid if")
		repeat("unknown", third.Version, http.StatusNotFound, "no such rollout")
		repeat(second.ID, third.Version, http.StatusOK, "")
		if r := f.result(1, api.RolloutPromoted, ""); r.Options.MaxUnavailable != "1" || r.Options.Force || f.get(1, true) != "v2" {
			t.Errorf("got %q after %+v", f.get(1, true), r)
		}
	})
}

func TestReleases(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Watch = seconds(3600) })
		f.await(1, watching(1))
		f.kill(2)
		_, _, body := f.http(1, http.MethodGet, "/v1/gossip/releases?key="+key, "")
		var resp backend.Releases
		f.must(json.Unmarshal([]byte(body), &resp))
		var got []string
		for _, m := range resp.Members {
			got = append(got, fmt.Sprint(m.Name, " ", m.Role, " ", m.Release, " ", m.Instances))
		}
		if want := []string{"web0 candidate &{v2 2} [web]", "web1 stable &{v1 2} [web]", "web2 unknown <nil> [web]"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestReleaseName(t *testing.T) {
	for value, want := range map[string]string{"v1\n": "v1", "a\nb": "", "\xff": "", strings.Repeat("a", 65): "", "": ""} {
		if got := rollout.ReleaseName([]byte(value)); got != want {
			t.Errorf("%q: got %q, want %q", value, got, want)
		}
	}
}
