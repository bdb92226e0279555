package containers

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// BenchmarkEvent measures one event from its arrival until the agent has the result. The time includes
// that of the real agent, its disk, and the fake Docker.
func BenchmarkEvent(b *testing.B) {
	// Each step prepares the container, and emits the event. n counts from 0.
	for _, kind := range []struct {
		name string
		step func(h *host, c *fakeContainer, n int)
	}{
		{"none", func(h *host, c *fakeContainer, _ int) { h.change(c, "kill 1", nil) }},
		{"state", func(h *host, c *fakeContainer, n int) {
			h.change(c, "health_status", func() { c.State.Health.Status = []string{"unhealthy", "healthy"}[n%2] })
		}},
		{"start", func(h *host, c *fakeContainer, _ int) {
			c.endProcess()
			h.startOn(c, c.listener)
		}},
	} {
		for _, size := range []int{10, 100} {
			b.Run(fmt.Sprintf("%s/containers=%d", kind.name, size), func(b *testing.B) {
				var c *fakeContainer
				h := newHost(b, func(h *host) {
					for n := range size {
						c = h.run(fmt.Sprint("shop-", n), "NAME=shop", "CHECK_INTERVAL=1h")
					}
				})
				h.stopWatcher()
				w := h.steppedWatcher()

				before := h.counts()
				events := make(chan event, 1)
				for n := 0; b.Loop(); n++ {
					b.StopTimer()
					kind.step(h, c, n)
					h.locked(func() { events <- h.events[len(h.events)-1] })
					b.StartTimer()
					h.must(w.catchUp(b.Context(), events))
				}
				after := h.counts()
				requests := after["inspect"] + after["list"] + after["image"] - before["inspect"] - before["list"] - before["image"]
				b.ReportMetric(float64(requests)/float64(b.N), "docker-requests/op")
			})
		}
	}
}

// steppedWatcher returns a watcher that is up to date, and has no loop.
func (h *host) steppedWatcher() *watcher {
	ctx := h.t.Context()
	member, err := memberAddress(ctx, h.client)
	h.must(err)
	log := hclog.NewNullLogger()
	w := &watcher{
		cfg:       Config{Log: log},
		timing:    timing{report: time.Hour},
		inventory: newInventory(h.dial, member),
		registrar: newRegistrar(h.client, log, time.Now()),
	}
	h.t.Cleanup(w.inventory.docker.Close)
	h.must(w.list(ctx))
	h.must(w.catchUp(ctx, nil))
	return w
}
