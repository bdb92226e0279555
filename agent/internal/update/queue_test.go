package update

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/service"
)

// Each update takes 40 s, and all begin together.
func TestAQuarterIsUpdatedAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		hosts, broken, minimum int
		silent                 []string // agents that answer no question, and run no update
		queue                  time.Duration
		most, done             int
	}{
		"three":                {hosts: 3, minimum: 1, queue: 5 * time.Minute, most: 1, done: 3},
		"ten":                  {hosts: 10, minimum: 1, queue: 5 * time.Minute, most: 2, done: 10},
		"fifty":                {hosts: 50, minimum: 1, queue: 5 * time.Minute, most: 12, done: 50},
		"a high minimum":       {hosts: 10, minimum: 8, queue: 5 * time.Minute, most: 2, done: 10},
		"a short wait":         {hosts: 4, minimum: 1, queue: 20 * time.Second, most: 1, done: 2},
		"half are broken":      {hosts: 8, broken: 4, minimum: 1, queue: 5 * time.Minute, most: 5, done: 8},
		"half answer no agent": {hosts: 4, silent: []string{"h2", "h3"}, minimum: 1, queue: 5 * time.Minute, most: 1, done: 2},
	} {
		t.Run(name, func(t *testing.T) {
			if c.hosts > 10 && testing.Short() {
				t.Skip("asks many agents")
			}
			synctest.Test(t, func(t *testing.T) {
				hosts := newHosts(t, c.hosts, 0)
				for _, h := range hosts[:c.broken] {
					h.set(service.Critical)
					time.Sleep(2 * time.Second)
					h.publish()
				}

				var mu sync.Mutex
				var all sync.WaitGroup
				out, most, done := 0, 0, 0
				count := func(change int) {
					mu.Lock()
					defer mu.Unlock()
					out += change
					most, done = max(most, out), done+max(change, 0)
				}
				for _, h := range hosts[:c.hosts-len(c.silent)] {
					h.silence(c.silent)
					all.Go(func() {
						u, err := h.Begin(t.Context(), Request{Service: "web", MinHealthy: c.minimum, Wait: time.Minute, Queue: &c.queue})
						if err != nil {
							if !errors.Is(err, ErrQueued) {
								t.Error(err)
							}
							return
						}
						defer u.Close()
						count(1)
						time.Sleep(40 * time.Second)
						count(-1)
						if err := u.Finish(within(t, time.Second)); err != nil && c.broken == 0 {
							t.Error(err)
						}
					})
				}
				all.Wait()
				if most != c.most || done != c.done {
					t.Errorf("%d were out together, and %d were updated; want %d and %d", most, done, c.most, c.done)
				}
			})
		})
	}
}

// publish puts the present state of the instance into the view of all hosts.
func (h *host) publish() {
	h.cfg.View.Register(map[string][]service.Instance{h.cfg.Self: {h.registry.Services()[0].Instance}})
}

// silence lets the questions of the host to some members fail.
func (h *host) silence(members []string) {
	call := h.cfg.Call
	h.cfg.Call = func(ctx context.Context, to string, kind uint8, body []byte, o peer.Options) (peer.Reply, error) {
		if slices.Contains(members, to) {
			return peer.Reply{}, peer.ErrNoAnswer
		}
		return call(ctx, to, kind, body, o)
	}
}
