package gossip_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// Watch connections stay open without traffic, are limited, and close when the agent stops.
func TestWatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 2, "lan")
		defer c.stop()
		var closed atomic.Int32
		for range 20 {
			go func() {
				c.nodes[0].gossip.Watch(t.Context(), addr(1))
				closed.Add(1)
			}()
		}
		time.Sleep(time.Minute)
		if open := 20 - closed.Load(); open != 8 {
			t.Errorf("%d connections are open, want 8", open)
		}
		if err := c.nodes[1].gossip.Stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
		if open := 20 - closed.Load(); open != 0 {
			t.Errorf("%d connections are open after the stop", open)
		}
	})
}
