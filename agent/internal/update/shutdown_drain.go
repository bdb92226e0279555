package update

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// ActionPreStop is the action of a request for Updater.PreStop.
const ActionPreStop api.UpdateAction = "pre-stop"

// Without a drain, each reboot for patches fails requests. Its times keep the reboot from hanging.
const (
	// preStopTime is less than the TimeoutStopSec of gossip-pre-stop.service, and than its part of
	// osservice.ShutdownTimeout.
	preStopTime = 25 * time.Second
	// preStopWait is the part of it in which other instances may finish their updates.
	preStopWait = 15 * time.Second
	// preStopDrain is Request.Drain, with the default of 'gossip service update'.
	preStopDrain = time.Second
)

// PreStop drains the instances for which another one serves, because the host shuts down. The drain
// lasts until the agent ends. Nothing refuses it: problems are warnings, unless ctx ends.
//
// Its tests are in simulation/clusters/rollouts/shutdown_test.go.
func (up *Updater) PreStop(ctx context.Context, progress func(text string, warning bool)) error {
	limited, cancel := context.WithTimeout(ctx, preStopTime)
	defer cancel()

	u, err := up.prepare(Request{Select: byID(""), Force: true, Progress: progress}, byID(""))
	if err != nil {
		return err
	}
	u.ids = u.drainReplaceable(limited)
	if len(u.ids) == 0 {
		return ctx.Err()
	}

	until := time.Now().Add(preStopDrain)
	u.report("draining")
	if err := u.confirm(limited, outOfTraffic); err != nil {
		u.warn(err.Error())
	}
	return life.Sleep(ctx, time.Until(until))
}

// drainReplaceable drains each instance as soon as another one can take its requests, and returns
// the drained IDs. It first claims the instances, so that hosts that stop later do not count them as
// replacements. The claim is never released. So if all hosts stop together, the last one finds no
// replacement, and keeps its traffic.
func (u *Update) drainReplaceable(ctx context.Context) (drained []string) {
	ctx, cancel := context.WithTimeout(ctx, preStopWait)
	defer cancel()

	ticket := u.updater.claim(u.ids)
	open := u.services() // the instances that are not decided yet
	start := time.Now()
	for {
		var ids []string
		var pending []registry.Service
		for _, s := range open {
			n := u.replacements(ctx, s, ticket)
			switch {
			case n.serving > 0:
				ids = append(ids, s.ID)
			case !usable(s):
				// The instance has no traffic to lose.
			case n.pending > 0 && ctx.Err() == nil:
				// Another instance may soon return from its update.
				pending = append(pending, s)
			default:
				u.warn(s.ID + " is not drained, because no other instance can take its requests")
			}
		}

		if len(ids) > 0 {
			u.updater.cfg.Registry.DrainUntilExit(ids)
		}
		drained = append(drained, ids...)
		open = pending
		if len(open) == 0 {
			return drained
		}
		_ = life.Sleep(ctx, max(pause(start), turnPause)) // after the limit, the next round is the last
	}
}

// replacements counts the other instances of a service, or of a backend in which none serves. So a
// primary with a backend of its own keeps its traffic as long as it runs.
func (u *Update) replacements(ctx context.Context, s registry.Service, ticket uint64) others {
	cfg := u.updater.cfg
	q := servingQuestion{Service: s.Name, Ticket: ticket}
	n := u.countOthers(ctx, q, nil, 1)
	self, listed := cfg.View.Load().Member(cfg.Self)
	if cfg.Parts == nil || !listed {
		return n
	}

	for _, part := range cfg.Parts(s.Name) {
		if n.serving > 0 && part.Has(service.Candidate{Node: self.Node(view.Mark{}), Instance: s.Instance}) {
			n = u.countOthers(ctx, q, &part, 1)
		}
	}
	return n
}
