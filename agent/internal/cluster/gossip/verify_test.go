package gossip

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestManyFailuresCauseFewExchanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		exchanges := 0
		ask := limitAsks(time.Second, func(_, _ string) { exchanges++ })
		for _, step := range []struct {
			pause      time.Duration
			asks, want int
		}{{0, 2, 2}, {0, 100, 6}, {time.Second, 100, 0}, {4 * time.Second, 100, 1}, {time.Minute, 100, 8}} {
			time.Sleep(step.pause)
			exchanges = 0
			for range step.asks {
				ask("a", "10.0.0.1:7946")
			}
			if exchanges != step.want {
				t.Errorf("%+v: %d exchanges", step, exchanges)
			}
		}
	})
}
