package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// lists compares the live members of a host.
func (h *hosts) lists(i int, want ...string) {
	h.T.Helper()
	var got []string
	for _, m := range h.at(i).view.Load().Members {
		if m.Status == view.StatusAlive {
			got = append(got, m.Name)
		}
	}
	if !slices.Equal(got, want) {
		h.T.Errorf("host %d lists %v as alive, want %v", i, got, want)
	}
}

// Host 3 leaves the cluster of the hosts 0 to 2, and its address goes to the cluster of 10 and 11.
func TestReusedAddressMergesNothing(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	t.Parallel()
	for name, around := range map[string]func(h *hosts, reuse func()){
		"restart after the leave": func(h *hosts, reuse func()) {
			h.leave(3)
			reuse()
			h.kill(2)
			h.up(2)
		},
		"down during the leave": func(h *hosts, reuse func()) {
			h.kill(2)
			h.leave(3)
			reuse()
			h.up(2)
		},
		"paused during the leave": func(h *hosts, reuse func()) {
			h.Net.Freeze(nthAddr(2), 8*time.Second)
			h.leave(3)
			reuse()
		},
		"briefly isolated during the leave": func(h *hosts, reuse func()) {
			h.isolate(2)
			h.leave(3)
			reuse()
			time.Sleep(time.Second)
			h.isolate()
		},
		"long isolated during the leave": func(h *hosts, reuse func()) {
			h.isolate(2)
			h.leave(3)
			reuse()
			time.Sleep(time.Minute)
			h.isolate()
		},
		"crash, and gossip to the failed member": func(h *hosts, reuse func()) {
			h.kill(3)
			delete(h.dirs, 3)
			reuse()
			for range 10 {
				h.kill(2)
				h.up(2)
				time.Sleep(time.Second)
			}
		},
	} {
		for _, heir := range []string{nthName(3), "other"} {
			t.Run(fmt.Sprintf("%s/%s", name, heir), func(t *testing.T) {
				withHosts(t, 1, func(h *hosts) {
					h.form(0, 1, 2, 3)
					h.form(10, 11)
					around(h, func() {
						if heir == nthName(3) {
							h.up(3, 10)
							return
						}
						h.Start(heir, nthAddr(3), func(cfg *config.Config) { cfg.StartJoin = []string{nthAddr(10).String()} })
					})
					time.Sleep(10 * time.Second)
					h.fire(2, "private")
					time.Sleep(3 * time.Minute)
					second := []string{heir, "n010", "n011"}
					slices.Sort(second)
					for i := range 3 {
						h.lists(i, "n000", "n001", "n002")
					}
					h.lists(10, second...)
					h.hasRun(10)

					if _, err := h.at(0).Join(h.T.Context(), []string{nthAddr(3).String()}, false); err != nil {
						h.T.Fatal(err)
					}
					h.Sees(6, everyone, time.Minute)
				})
			})
		}
	}
}

func TestOwnClusterIsRecognized(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*hosts){
		"all restart with swapped addresses": func(h *hosts) {
			for i := range 3 {
				h.kill(i)
			}
			for i := range 3 {
				h.Start(nthName(i), nthAddr((i+1)%3), func(cfg *config.Config) { cfg.DataDir = h.dirs[i] })
			}
		},
		"a member has lost its data": func(h *hosts) {
			h.kill(1)
			delete(h.dirs, 1)
			time.Sleep(time.Minute)
			h.up(1)
		},
		"the others have left and returned in the meantime": func(h *hosts) {
			h.kill(2)
			time.Sleep(time.Minute)
			h.leave(0)
			h.leave(1)
			h.form(0, 1)
			h.up(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, 1, func(h *hosts) {
				h.form(0, 1, 2)
				test(h)
				h.Sees(3, everyone, 10*time.Minute) // each 30 s, one of two members tries a failed one, by chance
			})
		})
	}
}
