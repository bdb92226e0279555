package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/gossip"
	"github.com/gossip/gossip/agent/internal/state"
)

// ErrRetryJoin means that retry_max_attempts joins failed.
var ErrRetryJoin = errors.New("maximum retry join attempts made, exiting")

// Join contacts the members at addrs (host, host:port or nodename/host:port) and returns how many
// were reached. It returns an error if none was. With replay, user events that the members remember
// are delivered. After a restart, events since the stop are always delivered: the snapshot knows
// which are new. An empty list is no error. Join waits up to two seconds for the entries and
// services of the cluster; Confidence reports whether they have arrived.
func (a *Agent) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	n, err := a.join(ctx, addrs, replay)
	if n > 0 && a.seesOthers() {
		a.awaitSynced(ctx)
	}
	return n, err
}

// syncWait is how long a join waits until the view can be answered from.
const syncWait = 2 * time.Second

func (a *Agent) awaitSynced(ctx context.Context) {
	limit := time.After(syncWait)
	for snap, changed := a.view.Watch(); !snap.Confidence.Synced; snap, changed = a.view.Watch() {
		select {
		case <-changed:
		case <-limit:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (a *Agent) join(ctx context.Context, addrs []string, replay bool) (int, error) {
	a.joins.Add(1)
	defer a.joins.Add(-1)
	replay = replay || len(a.last) > 0 && !a.met.Load()
	a.log.Info("joining", "addrs", addrs, "replay", replay)
	if err := a.checkAlive(); err != nil {
		return 0, err
	}
	n, err := a.gossip.Join(ctx, addrs, !replay)
	if n > 0 {
		a.log.Info("joined", "nodes", n)
		alone := a.gossip.NumAlive() <= 1
		if alone {
			a.log.Warn("the join reached only this agent itself; give the address of another member, with its port if that differs from the port of this agent",
				"addrs", addrs, "our_port", a.gossip.BindPort())
		}
		if err := a.core.Do(ctx, state.Joined{}, 0); err != nil {
			return n, err
		}
		a.seeded.Store(true)
		if !alone {
			a.met.Store(true)
		}
		a.checkSynced()
	}
	if err != nil {
		a.log.Warn("error joining", "err", err)
	}
	return n, err
}

// checkAlive returns state.ErrNotAlive once a leave has begun.
func (a *Agent) checkAlive() error {
	phase := state.PhaseShutdown
	a.core.Inspect(func(s *state.State) { phase = s.Phase() })
	if phase != state.PhaseAlive {
		return state.ErrNotAlive
	}
	return nil
}

// startJoin runs the joins of the configuration: start_join once, retry_join in the background.
func (a *Agent) startJoin(ctx context.Context) (joined int, err error) {
	if len(a.cfg.StartJoin) > 0 {
		joined, err = a.Join(ctx, a.cfg.StartJoin, a.replayAtStart())
		switch {
		case err == nil:
		case errors.Is(err, gossip.ErrRefused), len(a.last) == 0, a.cfg.HealInterval == 0:
			return 0, err
		default: // the whole cluster may be starting, and this agent may be the first
			a.log.Warn("no member at the addresses to join answers yet; this agent was a member before and keeps looking for them",
				"addrs", a.cfg.StartJoin)
			a.seeded.Store(len(a.cfg.RetryJoin) == 0)
		}
		a.healer.addSeeds(a.cfg.StartJoin)
	}
	if len(a.cfg.RetryJoin) > 0 {
		a.spawn(a.retryJoin)
	}
	return joined, nil
}

// replayAtStart reports whether the joins of the configuration deliver the events that other members remember. After
// a restart they do: the snapshot knows which of them are new.
func (a *Agent) replayAtStart() bool { return a.cfg.ReplayOnJoin || len(a.last) > 0 }

func (a *Agent) retryJoin() {
	for attempt := 1; ; attempt++ {
		n, err := a.Join(a.life, a.cfg.RetryJoin, a.replayAtStart())
		if err == nil {
			a.log.Info("join completed", "initial_agents", n)
			a.healer.addSeeds(a.cfg.RetryJoin)
			return
		}
		if a.life.Err() != nil {
			return
		}
		if limit := a.cfg.RetryMaxAttempts; limit > 0 && attempt > limit {
			a.log.Error(ErrRetryJoin.Error(), "attempts", attempt)
			a.quit(fmt.Errorf("%w: %d attempts at %s: %w; check the addresses of -retry-join, or raise -retry-max",
				ErrRetryJoin, attempt, strings.Join(a.cfg.RetryJoin, ", "), err))
			return
		}
		a.log.Warn("join failed, retrying", "err", err, "in", a.cfg.RetryInterval)
		select {
		case <-time.After(a.cfg.RetryInterval):
		case <-a.life.Done():
			return
		}
	}
}

// reconnect tries to reach a failed member for the core.
func (a *Agent) reconnect(name string, addr netip.AddrPort) {
	a.log.Info("attempting reconnect", "member", name, "addr", addr)
	if err := a.gossip.Rejoin(a.life, name, netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()).String()); err != nil && a.life.Err() == nil {
		a.log.Debug("reconnect failed", "member", name, "err", err)
	}
}
