package crash

import (
	"context"
	"net/netip"
	"sort"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// switchPause is the minimum time between two changes of the watched member.
	switchPause = 250 * time.Millisecond
	// The pause between two connections doubles from minPause to maxPause, until one lasts for
	// stableAfter. The first is short: a process that ends may close its listener last.
	minPause    = 5 * time.Millisecond
	maxPause    = 30 * time.Second
	stableAfter = time.Second
)

// watchNext watches the next gossip agent in the order of names until ctx ends. So each agent is
// watched by one other, whatever the size of the cluster.
func (d *Detector) watchNext(ctx context.Context) {
	for ctx.Err() == nil {
		snap, changed := d.View.WatchRoster()
		addr := next(snap)
		watching, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		if addr.IsValid() {
			running.Go(func() { d.watch(watching, addr) })
		}

		// Wait until another member is next in order.
		for next(snap) == addr && ctx.Err() == nil {
			// Limit how often the watched member changes. If none is watched yet, do not delay.
			if addr.IsValid() {
				_ = life.Sleep(ctx, switchPause)
			}
			select {
			case <-changed:
				snap, changed = d.View.WatchRoster()
			case <-ctx.Done():
			}
		}

		stop()
		running.Wait()
	}
}

// watch keeps a connection open until ctx ends. If it closes, the next attempt finds the refusal.
func (d *Detector) watch(ctx context.Context, addr netip.AddrPort) {
	for pause := minPause; ; pause = min(2*pause, maxPause) {
		began := time.Now()
		if d.Network.Watch(ctx, addr) {
			d.Closed()
		}
		if time.Since(began) >= stableAfter {
			pause = minPause
		}
		if life.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// next returns the address of the live gossip agent whose name follows this agent's, or of the
// first one. The address is invalid if there is none.
func next(snap *view.Snapshot) netip.AddrPort {
	list := snap.Members
	start := sort.Search(len(list), func(i int) bool { return list[i].Name > snap.Local })
	for i := range list {
		m := list[(start+i)%len(list)]
		if m.Status == view.StatusAlive && m.RunsGossip() && m.Name != snap.Local {
			return m.AddrPort()
		}
	}
	return netip.AddrPort{}
}
