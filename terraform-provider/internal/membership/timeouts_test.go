package membership

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/service"
)

func TestWaitDoesNotCountTimeouts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := member("me", Alive, nil)
		m.Services = []service.Instance{{ID: "web", Name: "web", Weight: 1, Status: service.Critical, KeepCritical: true, TimedOut: true}}
		m.Node = service.Node{Name: "me", Status: "alive"}
		read := script(func() (View, error) { return View{Observer: "me", Members: []Member{m}}, nil })
		for _, tt := range []struct {
			least    int64
			statuses []service.Status
			want     int
		}{{0, nil, 1}, {1, nil, 0}, {1, []service.Status{service.Critical}, 1}} {
			filter := Filter{Instance: &InstanceFilter{Statuses: tt.statuses}}
			if _, got, err := (Wait{Min: tt.least, Timeout: time.Second}).Until(t.Context(), read, Guard{}, filter); len(got) != tt.want {
				t.Errorf("%+v: got %d instances and the error %v", tt, len(got), err)
			}
		}
	})
}
