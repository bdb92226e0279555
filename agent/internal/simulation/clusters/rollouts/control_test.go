package rollouts

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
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

func TestApprovalFreezeAndUndo(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		undo := func() (api.Rollout, error) {
			return f.client(1).RolloutUndo(t.Context(), api.RolloutUndoRequest{Key: key})
		}
		freeze := func(on bool) { f.must(f.client(0).KVFreeze(t.Context(), on, "")) }
		if _, err := undo(); err == nil {
			t.Error("undone without a rollout")
		}
		f.start(2, "v2", func(o *api.RolloutOptions) { o.PauseAfter = 1 })
		if r := f.result(1, api.RolloutPaused, "waits for approval"); !r.NeedsApproval {
			t.Errorf("got %+v", r)
		}
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "abort") {
			t.Errorf("got %v", err)
		}
		freeze(true)
		time.Sleep(time.Second)
		f.control(1, api.RolloutResume)
		f.result(1, api.RolloutPaused, "frozen")
		f.ran("v2", "", "")
		freeze(false)
		time.Sleep(time.Second)
		f.control(1, api.RolloutResume)
		f.result(1, api.RolloutPromoted, "")

		f.start(1, "v2", func(o *api.RolloutOptions) { o.MaxUnavailable = "1" })
		f.result(1, api.RolloutPromoted, "")
		if code, _, body := f.http(1, http.MethodPost, "/v1/gossip/rollouts/undo?key="+key, ""); code != http.StatusOK {
			t.Fatal(body)
		}
		if r := f.result(1, api.RolloutPromoted, ""); r.MaxUnavailable != 1 {
			t.Errorf("got %+v", r)
		}
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "already undone") {
			t.Errorf("got %v", err)
		}
		f.settles("v1", 2)
		f.start(1, "v2")
		good := f.result(1, api.RolloutPromoted, "")
		f.start(1, "no-package")
		f.result(1, api.RolloutRolledBack, "")
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "with -id "+good.ID) {
			t.Errorf("got %v", err)
		}
		if r, err := f.client(1).RolloutUndo(t.Context(), api.RolloutUndoRequest{Key: key, ID: good.ID, DryRun: true}); err != nil || r.Undoes != good.ID {
			t.Errorf("got %+v, %v", r, err)
		}
		f.put(1, "v3")
		if _, err := undo(); err == nil || !strings.Contains(err.Error(), "kv history") {
			t.Errorf("got %v", err)
		}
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
