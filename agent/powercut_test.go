package agent

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

// DNS denies the names of a host that is not in the view, but not those of a failed one.
func TestLateHostExistsAfterPowerCut(t *testing.T) {
	const hosts, late = 5, 4
	dir := t.TempDir()
	saving := func(cfg *Config) { cfg.DataDir = dir }
	withServices(t, hosts, saving, func(t *testing.T, b *bubble) {
		for i := range hosts {
			b.Stop(nthName(i))
		}
		time.Sleep(time.Minute)
		for i := range late {
			b.StartNth(i, saving)
			eachRevision(b.nth(i), func(snap *view.Snapshot) {
				if snap.Confidence.Synced && webStatus(snap, late) == "" {
					t.Errorf("%s denies the late host at revision %d", snap.Local, snap.Rev)
				}
			})
		}
		time.Sleep(time.Minute)
		if snap := b.nth(0).View().Load(); snap.Confidence.Unready() != "" || snap.Marks.Held() > 0 {
			t.Errorf("without the late host: %+v, %d held", snap.Confidence, snap.Marks.Held())
		}
		b.StartNth(late, saving)
		b.Sees(hosts, everyone, 2*time.Second)
	})
}

// Agents with many saved members contact them in turn. That must leave no separate groups.
func TestLargeClusterReturnsWithoutItsSeed(t *testing.T) {
	t.Parallel()
	const hosts = 24
	dir := t.TempDir()
	simulate(t, func(t *testing.T) {
		b := bubbleOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond}))
		defer b.End()
		start := func(from int) {
			for i := from; i < hosts; i++ {
				b.StartNth(i, func(cfg *Config) {
					cfg.DataDir, cfg.StartJoin, cfg.RetryJoin = dir, nil, []string{nthAddr(0).String()}
				})
			}
			b.Sees(hosts-from, everyone, 15*time.Second)
		}
		start(0)
		for i := range hosts {
			b.Stop(nthName(i))
		}
		time.Sleep(time.Minute)
		start(1)
	})
}
