package observe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/system/docker"
)

func TestCachedContainersEnd(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change func(*fakeDocker, *dockerSource)
		want   int // inspections
	}{
		"nothing changes":  {func(*fakeDocker, *dockerSource) {}, 1},
		"time passes":      {func(*fakeDocker, *dockerSource) { time.Sleep(refresh) }, 2},
		"an event":         {func(d *fakeDocker, _ *dockerSource) { d.event("start", "") }, 2},
		"a new connection": {func(_ *fakeDocker, s *dockerSource) { s.Close() }, 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := &fakeDocker{}
			s := &dockerSource{expected: shop(), client: docker.NewClient(d.dial)}
			defer s.Close()
			if _, err := s.Read(t.Context()); err != nil {
				t.Fatal(err)
			}
			tt.change(d, s)
			if _, err := s.Read(t.Context()); err != nil || d.inspects != tt.want {
				t.Errorf("%s: %d inspections, want %d; %v", name, d.inspects, tt.want, err)
			}
		})
	}
}
