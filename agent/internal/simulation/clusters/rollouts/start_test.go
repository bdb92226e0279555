package rollouts

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestRepeatedStartsFollowOneRollout(t *testing.T) {
	withFleet(t, 3, "v1", func(t *testing.T, f *fleet) {
		started := make([]api.Rollout, 3)
		var starts sync.WaitGroup
		for i := range 2 {
			starts.Go(func() { started[i], _ = f.client(i).RolloutStart(t.Context(), request("v2")) })
		}
		starts.Wait()
		started[2] = f.start(2, "v2")
		if id := started[2].ID; started[0].ID != id || started[1].ID != id || !started[2].Existing {
			t.Errorf("got %+v", started)
		}
		f.result(2, api.RolloutPromoted, "")
		f.ran("v2", "v2", "v2")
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

func TestIsolatedAgentNeitherStartsNorPromotes(t *testing.T) {
	withFleet(t, 5, "v1", func(t *testing.T, f *fleet) {
		onlyOne := func(o *api.RolloutOptions) { o.Members, o.Force = []string{"web0"}, true }
		f.start(1, "v2", onlyOne)
		f.await(1, inPhase(0, api.PhaseUpdated))
		f.partition(0, 1)
		other := request("x", onlyOne)
		other.Key = "other"
		for range 4 { // before and after the view shows it
			if _, err := f.client(0).RolloutStart(t.Context(), other); err == nil || !strings.Contains(err.Error(), "isolated") {
				t.Errorf("start: %v", err)
			}
			if time.Sleep(10 * time.Second); f.get(1, true) != "v1" {
				t.Fatal("promoted in a minority")
			}
		}
		f.result(1, api.RolloutPaused, "isolated")
		f.partition()
		r := f.await(3, func(r api.Rollout) bool { return r.State.Ended() })
		_, release := outcome(r.State == api.RolloutRolledBack)
		f.settles(release, 1)
	})
}

func TestStartRefusesAnUnknownKey(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		_, err := f.client(0).KVWrite(t.Context(), api.KVWrite{Key: "read/by/a/program"})
		f.must(err)
		for _, c := range []struct {
			key            string
			force, refused bool
		}{
			{key: "relaese/web", refused: true},
			{key: "relaese/web", force: true},
			{key: "release/new"},
			{key: "only/web1"},
			{key: "read/by/a/program"},
		} {
			req := request("v2", func(o *api.RolloutOptions) { o.Force = c.force })
			req.Key = c.key
			r, err := f.client(0).RolloutStart(t.Context(), req)
			if (err != nil) != c.refused || c.force && len(r.Overridden) != 1 {
				t.Fatalf("%+v: got %+v, %v", c, r, err)
			}
			if !c.refused {
				f.key = c.key
				f.result(0, api.RolloutPromoted, "")
			}
		}
	})
}
