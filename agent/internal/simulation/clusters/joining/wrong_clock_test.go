package joining

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/x/invitation"
)

const wrongDays = 400

// clockFleet has hosts whose clocks can be set.
type clockFleet struct {
	clustertest.Fleet
	inv  *invitation.Invitation // nil if the hosts have only a seed
	days *[8]atomic.Int64       // how far the clock of each host is ahead
}

func withClockFleet(t *testing.T, test func(t *testing.T, f clockFleet, size int)) {
	for _, size := range []int{1, 2, 5} {
		for _, invited := range []bool{true, false} {
			t.Run(fmt.Sprint(size, " others, invited ", invited), func(t *testing.T) {
				clustertest.WithFleet(t, func(t *testing.T, base clustertest.Fleet) {
					f := clockFleet{Fleet: base, days: new([8]atomic.Int64)}
					if invited {
						f.inv = new(f.Invitation("prod", 0))
						f.MarkFounder(*f.inv, 0)
					}
					for i := range size {
						f.start(i)
					}
					f.Put(0, "a=1")
					test(t, f, size)
				})
			})
		}
	}
}

func (f clockFleet) start(i int) {
	cfg := config.Default()
	cfg.NodeName, cfg.LogLevel, cfg.DataDir = inmemory.Name(i), "ERR", f.DataDir(i)
	if f.inv != nil {
		f.InvitedConfig(*f.inv, i)(&cfg)
	} else if i > 0 {
		cfg.RetryJoin = []string{inmemory.Addr(0).String()}
	}
	const day = 24 * time.Hour
	f.Agents[cfg.NodeName] = clustertest.StartAgent(f.T, f.Net, inmemory.Addr(i), cfg, host.Host{
		ClockOffset: 1000 * day, // before 2025, an agent knows that its clock is wrong
		ClockJump:   func() time.Duration { return time.Duration(f.days[i].Load()) * day },
	})
	time.Sleep(10 * time.Second)
}

// watch calls check for a minute.
func (f clockFleet) watch(check func()) {
	for i := 0; i < 120 && !f.T.Failed(); i++ {
		check()
		time.Sleep(500 * time.Millisecond)
	}
}

func (f clockFleet) wantReady(hosts int) {
	f.T.Helper()
	for i := range hosts {
		if err := f.Nth(i).Ready(); err != nil {
			f.T.Errorf("host %d: %v", i, err)
		}
	}
}

func TestHostWithSlowClockIsNotReady(t *testing.T) {
	withClockFleet(t, func(t *testing.T, f clockFleet, slow int) {
		waits := func() {
			a := f.Nth(slow)
			_, denied := a.Session().KVList(t.Context(), api.KVListRequest{Key: "absent"})
			if err := a.Ready(); !strings.HasSuffix(fmt.Sprint(err), "waits for: clock") || a.Confidence().Synced || denied == nil {
				t.Errorf("ready: %v; confidence: %+v; a missing key: %v", err, a.Confidence(), denied)
			}
			f.wantReady(slow)
		}
		recovers := func(entries string) {
			f.days[slow].Store(0)
			time.Sleep(20 * time.Second)
			f.Want(entries, slow)
		}
		f.days[slow].Store(-wrongDays)
		f.start(slow)
		f.watch(waits)
		f.Down(slow)
		f.start(slow)
		f.watch(waits)
		recovers("a=1")

		f.days[slow].Store(-wrongDays) // while the agent runs
		f.Put(0, "a=2")
		time.Sleep(30 * time.Second)
		f.watch(waits)
		recovers("a=2")
	})
}

func TestFastClockLeavesOthersReady(t *testing.T) {
	withClockFleet(t, func(_ *testing.T, f clockFleet, fast int) {
		f.days[fast].Store(wrongDays)
		f.start(fast)
		f.Put(fast, "b=1")
		f.watch(func() { f.wantReady(fast) })
		f.Down(0)
		f.start(0)
		f.watch(func() { f.wantReady(fast) })
		f.start(fast + 1)
		f.Want("a=1", 0, fast+1)
	})
}
