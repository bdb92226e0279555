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
				f := h.steppedFollower()

				before := h.counts()
				for n := 0; b.Loop(); n++ {
					b.StopTimer()
					kind.step(h, c, n)
					b.StartTimer()
					h.locked(func() { f.inventory.note(h.events[len(h.events)-1]) })
					h.catchUp(f)
				}
				after := h.counts()
				requests := after["inspect"] + after["list"] + after["image"] - before["inspect"] - before["list"] - before["image"]
				b.ReportMetric(float64(requests)/float64(b.N), "docker-requests/op")
			})
		}
	}
}

// steppedFollower returns a follower that is up to date, and has no loop.
func (h *host) steppedFollower() *follower {
	log := hclog.NewNullLogger()
	w := newWatcher(Config{Docker: h.dial, Log: log, Ready: func() {}}, timing{report: time.Hour, list: time.Hour, settle: time.Hour})
	h.t.Cleanup(w.inspector.docker.Close)
	w.registrar = newRegistrar(h.client, log, time.Now())
	var err error
	w.member, err = memberAddress(h.t.Context(), h.client)
	h.must(err)

	f := newFollower(w)
	h.catchUp(f)
	return f
}

// catchUp takes steps until no work remains.
func (h *host) catchUp(f *follower) {
	for {
		again, err := f.step(h.t.Context())
		h.must(err)
		if again == nil {
			return
		}
		select {
		case <-again:
		case apply := <-f.answers:
			apply()
		}
	}
}
