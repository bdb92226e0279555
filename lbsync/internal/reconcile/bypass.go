package reconcile

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// This file connects the adapters, which alone know whether they can bypass a server, with package
// decide, which knows when. The status and the log show only what a target has applied.

// targetBypass is what a target can bypass, and does. Its maps are replaced instead of changed.
type targetBypass struct {
	possible map[string]bool     // see adapter.Bypasser
	means    decide.BypassMeans  // for these services
	applied  map[string][]string // the servers, by service
}

// updateBypassable asks the adapter, whose answer can change with the main file of the load balancer.
func (w *worker) updateBypassable() {
	possible := w.Bypassable()
	if maps.Equal(possible, w.bypass.possible) {
		return
	}

	w.bypass.possible = possible
	w.bypass.means = decide.BypassByReload
	if w.Traits().Runtime {
		w.bypass.means = decide.BypassAtRuntime
	}
	w.loop.shared.setBypass(w.ID(), w.bypass)
}

// noteBypass records which servers the load balancer bypasses after a pass, and logs a change.
func (w *worker) noteBypass(input desiredState, res apply.Result, err error) {
	wanted := input.bypassed()
	applied := err == nil && (res.Waits == "" || w.Traits().Runtime) // a Runtime API waits for no reload
	w.mayBypass = len(wanted) > 0 || (w.mayBypass && !applied)
	if !applied || maps.EqualFunc(wanted, w.bypass.applied, slices.Equal) {
		return
	}

	for service, servers := range wanted {
		if !slices.Equal(servers, w.bypass.applied[service]) {
			w.log.Info("bypassing servers whose members and ports do not answer", "service", service, "servers", words(servers))
		}
	}
	for service := range w.bypass.applied {
		if wanted[service] == nil {
			w.log.Info("no server is bypassed any more", "service", service)
		}
	}
	w.bypass.applied = wanted
	w.loop.shared.setBypass(w.ID(), w.bypass)
}

// setBypass stores the state of a target, and wakes the loop.
func (b *sharedState) setBypass(id string, state targetBypass) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bypasses[id] = state
	b.means = nil
	b.combined = nil
	signal(b.observedChange)
}

// bypassMeans returns decide.View.Bypass. Do not modify the result.
func (b *sharedState) bypassMeans() map[string]decide.BypassMeans {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.means != nil {
		return b.means
	}

	b.means = map[string]decide.BypassMeans{}
	for _, target := range b.bypasses {
		for service, possible := range target.possible {
			if possible {
				b.means[service] = max(b.means[service], target.means)
			}
		}
	}
	return b.means
}

// endBypassLimit limits the delay of a stop by endBypass.
const endBypassLimit = 3 * time.Second

// endBypass gives bypassed servers their weights back after ctx has ended, because nothing would
// notice their return. It reloads nothing: nginx uses a bypassed server if the others fail.
func (w *worker) endBypass(ctx context.Context) {
	onHold := !w.loop.heldUntil(w.ID()).IsZero()
	if ctx.Err() == nil || !w.mayBypass || !w.Traits().Runtime || onHold {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), endBypassLimit)
	defer cancel()

	input, _ := w.nextInput()
	pools := input.withBypassOf(nil).pools()
	noReload := func(context.Context, apply.Need) (func(error), error) {
		return nil, &reload.WaitError{Why: "the next start of gossip-lbsync"}
	}
	if _, err := w.Apply(ctx, pools, noReload); err != nil {
		w.log.Error("cannot end a bypass; its servers get no new clients until the next start", "error", err)
	}
}

// withBypassOf ends the bypass of all other services. It changes the sets of o.
func (o desiredState) withBypassOf(services map[string]bool) desiredState {
	for name, e := range o.sets {
		if len(e.set.Bypassed) > 0 && !services[name] {
			e.set.Bypassed = nil
			o.sets[name] = e
		}
	}
	return o
}

// bypassed returns the bypassed servers, by service.
func (o desiredState) bypassed() map[string][]string {
	servers := map[string][]string{}
	for name, e := range o.sets {
		if len(e.set.Bypassed) > 0 {
			servers[name] = e.set.Bypassed
		}
	}
	return servers
}
