package rollouts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
)

func TestSharedFailureKeepsTheLimit(t *testing.T) {
	withFleet(t, 4, "v1", func(t *testing.T, f *fleet) {
		f.start(3, "v2", func(o *api.RolloutOptions) { o.Waves, o.MaxUnavailable, o.Watch = "100%", "1", seconds(30) })
		f.await(3, func(r api.Rollout) bool { return r.Updated == 4 })
		f.mu.Lock()
		for _, s := range f.hosts {
			s.started = time.Now().Add(time.Second) // all fail for 2 s
		}
		f.mu.Unlock()
		f.await(3, func(r api.Rollout) bool {
			if returning := strings.Count(fmt.Sprint(r.Members), " returning "); returning > 1 {
				t.Errorf("%d members restart at once", returning)
			}
			return r.State.Ended()
		})
		f.result(3, api.RolloutRolledBack, "500")
		f.settles("v1", 4)
		f.ran("v2,v1", "v2,v1", "v2,v1", "v2,v1")
	})
}

func TestLastServerIsNotDrained(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2")
		f.await(1, inPhase(0, api.PhaseUpdated))
		f.must(f.client(0).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		f.result(1, api.RolloutPaused, "the last that serves web")
		f.ran("v2", "")
		f.must(f.client(0).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web"}))
		f.control(0, api.RolloutResume)
		f.result(1, api.RolloutPromoted, "")
	})
}

func TestOnlyServerAtTheStart(t *testing.T) {
	for name, c := range map[string]struct {
		takeOut func(*fleet) error
		note    string
	}{
		"maintenance": {func(f *fleet) error {
			return f.client(1).ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true})
		}, "the rollout pauses"},
		"drain": {func(f *fleet) error {
			return f.client(1).ServiceMaintenance(f.t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true, Drain: true})
		}, "the rollout pauses"},
		"standby": {func(f *fleet) error {
			f.register(1, `{"name":"web","port":80,"check":{"id":"role","name":"role","alias_service":"primary"}}`)
			return nil
		}, "requests will fail"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
				f.must(c.takeOut(f))
				time.Sleep(2 * time.Second)
				if note := member(f.start(1, "v2"), 0).Note; !strings.Contains(note, c.note) {
					t.Errorf("the note is %q", note)
				}
				if name != "standby" {
					f.result(1, api.RolloutPaused, "the last that serves web")
					f.ran("", "v2")
					f.control(1, api.RolloutResume)
				}
				f.result(1, api.RolloutPromoted, "")
			})
		})
	}
}

func TestDrainEndsIfTheOtherServerStops(t *testing.T) {
	withFleet(t, 2, "v1", func(t *testing.T, f *fleet) {
		f.start(1, "v2", func(o *api.RolloutOptions) { o.Drain, o.MaxUnavailable = seconds(20), "1" })
		time.Sleep(3 * time.Second)
		f.must(f.client(1).ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web", On: true}))
		if time.Sleep(time.Second); len(f.drained()) > 0 {
			t.Errorf("drained: %v", f.drained())
		}
		f.result(1, api.RolloutPaused, "web0 was not changed, because too few instances would serve")
		f.ran("", "")
		f.control(1, api.RolloutResume)
		f.result(1, api.RolloutPromoted, "")
	})
}
