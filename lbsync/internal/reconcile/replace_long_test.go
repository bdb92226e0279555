//go:build long

package reconcile_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// TestTwemproxyReplaceAll: while all caches are replaced as described in twemproxy.md, a
// client that repeats a failed request on a new connection always gets an answer.
func TestTwemproxyReplaceAll(t *testing.T) {
	t.Parallel()
	program := lbtest.Program(t, "memcached")
	for _, atOnce := range []bool{false, true} {
		t.Run(fmt.Sprintf("at once %t", atOnce), func(t *testing.T) {
			t.Parallel()
			var caches []*lbtest.Process
			var ports []string
			for range 6 {
				_, port, _ := net.SplitHostPort(lbtest.FreeAddr(t, "127.0.0.1"))
				caches = append(caches, lbtest.Start(t, program, "-l", "127.0.0.1", "-p", port, "-U", "0", "-m", "8", "-t", "1", "-u", "nobody"))
				ports = append(ports, port)
				lbtest.Eventually(t, func() error {
					conn, err := net.Dial("tcp", "127.0.0.1:"+port)
					if err != nil {
						return err
					}
					return conn.Close()
				})
			}
			src := newSource()
			cfg, restarts := nutcracker(t, src, "10ms", "1h")
			show := func(serving, left []int) {
				var members []api.Member
				var names []string
				for _, i := range append(serving[:len(serving):len(serving)], left...) {
					m := api.Member{Name: fmt.Sprint("mc-", i), Addr: net.IPv4(127, 0, 0, 1), Status: "alive", Tags: map[string]string{"svc:mc": ports[i]}}
					if len(members) >= len(serving) {
						m.Status = "left"
					} else {
						names = append(names, m.Name)
					}
					members = append(members, m)
				}
				src.members(members...)
				loadedRing(t, cfg, strings.Join(names, " "))
			}
			show([]int{0, 1, 2}, nil)
			addr := cfg.Targets[0].Twemproxy.Pools[0].Listen
			stop := clients(func(i int) error {
				var err error
				for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
					if err = store(addr, fmt.Sprint("key-", i)); err == nil {
						return nil
					}
				}
				return err
			})
			changes := 1
			replace(atOnce, func(serving, left []int) {
				show(serving, left)
				changes++
				for _, i := range left {
					_ = caches[i].Kill() // it may have ended
				}
			})
			if err := stop(); err != nil {
				t.Error(err)
			}
			if got := restarts(); len(got) != changes {
				t.Errorf("%d restarts for %d changes: %q", len(got), changes, got)
			}
		})
	}
}
