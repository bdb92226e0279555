package gossip_test

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/view"
)

// hanging is the transport of an agent that can stop answering while its host accepts connections.
type hanging struct {
	gossip.Transport
	hangs   *atomic.Bool
	streams chan net.Conn
}

func (h hanging) WriteTo(packet []byte, addr string) (time.Time, error) {
	if h.hangs.Load() {
		return time.Now(), nil
	}
	return h.Transport.WriteTo(packet, addr)
}

func (h hanging) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if h.hangs.Load() {
		return nil, errors.New("hangs")
	}
	return h.Transport.DialTimeout(addr, timeout)
}

func (h hanging) StreamCh() <-chan net.Conn { return h.streams }

func (h hanging) accept(done <-chan struct{}) {
	for {
		select {
		case conn := <-h.Transport.StreamCh():
			if h.hangs.Load() {
				_ = conn.Close()
			} else {
				h.streams <- conn
			}
		case <-done:
			return
		}
	}
}

// startHanging adds an agent that hangs while the result is true.
func (c *cluster) startHanging(i int) *atomic.Bool {
	var hangs atomic.Bool
	c.change = func(cfg *gossip.Config) {
		h := hanging{cfg.Transport, &hangs, make(chan net.Conn, 64)}
		cfg.Transport = h
		go h.accept(c.done)
	}
	c.start(i, "lan")
	c.converge()
	return &hangs
}

// Starved agents wait for a member whose host accepts connections, even if its agent hangs. They find
// all other failures in a bounded time.
func TestStarvedAgentsArePatient(t *testing.T) {
	t.Parallel()
	const n, never = 8, 0
	for name, tt := range map[string]struct {
		starved  time.Duration // for so long, all timers are late
		fault    string
		lasts    time.Duration
		from, to time.Duration // when all have marked the member as failed
	}{
		"on time, a member hangs":       {0, "hang", time.Hour, 2 * time.Second, 6 * time.Second},
		"a member is slow":              {time.Hour, "hang", 25 * time.Second, never, never},
		"a member hangs for good":       {time.Hour, "hang", time.Hour, never, never},
		"a member is slow for a minute": {time.Hour, "hang", 70 * time.Second, never, never},
		"a long starvation ends":        {time.Minute, "hang", time.Hour, time.Minute, 80 * time.Second},
		"a slow member loses power":     {time.Hour, "hang, then isolate", 50 * time.Second, 50 * time.Second, 89 * time.Second},
		"the starvation ends earlier":   {5 * time.Second, "hang", time.Hour, 10 * time.Second, 30 * time.Second},
		"a host is silent":              {time.Hour, "isolate", time.Hour, 2 * time.Second, 30 * time.Second},
		"an agent is killed":            {time.Hour, "kill", time.Hour, 2 * time.Second, 25 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, n-1, "lan")
				defer c.stop()
				hangs := c.startHanging(n - 1)
				map[string]func(){
					"hang":               func() { hangs.Store(true) },
					"hang, then isolate": func() { hangs.Store(true) },
					"isolate":            func() { c.isolate(n - 1) },
					"kill":               func() { _ = c.nodes[n-1].gossip.Stop() },
				}[tt.fault]()
				var some, all time.Duration
				for at := time.Duration(0); at < 90*time.Second && all == 0; at += 100 * time.Millisecond {
					failed := 0
					for _, nd := range c.nodes[:n-1] {
						if failed += nd.count(view.StatusFailed); at < tt.starved {
							nd.gossip.Late(time.Second)
						}
					}
					if failed > 0 && some == 0 {
						some = at
					}
					if failed == n-1 {
						all = at
					}
					if at == tt.lasts && tt.fault == "hang, then isolate" {
						c.isolate(n - 1)
					} else if at == tt.lasts {
						hangs.Store(false)
					}
					time.Sleep(100 * time.Millisecond)
				}
				t.Logf("marked as failed from %v to %v", some, all)
				if some < tt.from || some > all || all < tt.from || all > tt.to {
					t.Errorf("want %v to %v", tt.from, tt.to)
				}
			})
		})
	}
}

// lateDials is the transport of an agent that does not run while its next connections are accepted.
type lateDials struct {
	gossip.Transport
	left *atomic.Int32
}

func (l lateDials) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	if l.left.Add(-1) < 0 {
		return l.Transport.DialTimeout(addr, timeout)
	}
	time.Sleep(timeout + time.Second)
	return nil, os.ErrDeadlineExceeded
}

func TestConnectionThatEndsLateIsRepeated(t *testing.T) {
	t.Parallel()
	for late, want := range map[int32]bool{0: true, 3: true, 20: false} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 1, "lan")
			defer c.stop()
			var left atomic.Int32
			c.change = func(cfg *gossip.Config) { cfg.Transport = lateDials{cfg.Transport, &left} }
			c.start(1, "lan")
			c.converge()

			left.Store(late)
			if got := c.nodes[1].gossip.HostAccepts(addr(0)); got != want {
				t.Errorf("after %d late attempts, the host accepts: %t", late, got)
			}
		})
	}
}

// lateStart is the transport of an agent that does not run for a second between memberlist's first steps.
type lateStart struct{ gossip.Transport }

func (l lateStart) FinalAdvertiseAddr(host string, port int) (net.IP, int, error) {
	time.Sleep(time.Second)
	return l.Transport.FinalAdvertiseAddr(host, port)
}

func TestStartingSeedListsItself(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, "lan")
		defer c.stop()
		first, alive := c.nodes[0].gossip, make(chan int)
		go func() {
			time.Sleep(1500 * time.Millisecond)
			_, _ = first.Join(t.Context(), []string{addr(1).String()}, false)
			n := first.NumAlive()
			alive <- n
		}()
		c.change = func(cfg *gossip.Config) { cfg.Transport = lateStart{cfg.Transport} }
		c.start(1, "lan")
		if n := <-alive; n != 2 {
			t.Errorf("%d members after the join", n)
		}
	})
}
