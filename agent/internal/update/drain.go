package update

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/service"
)

// This file drains instances, and waits for the load balancers. The 55 s that open requests have
// are set in lbsync/internal/setup/defaults.go.

// Drain takes the instances out of traffic, and returns when none arrives.
//
// update_test.go tests it. The drain before a reboot is in shutdown_drain.go.
func (u *Update) Drain(ctx context.Context) error {
	if err := u.takeOut(ctx); err != nil {
		return err
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	u.invalidateOnClose = !u.req.NoDrain
	u.updater.cfg.Log.Info("an update of a service begins", "service", u.req.Service)
	return nil
}

// DrainUnconfirmed reports whether a load balancer has failed to confirm the drain.
func (u *Update) DrainUnconfirmed() bool { return u.unconfirmed }

// Evict drains broken instances without waiting, and makes them critical until the drain ends. So
// load balancers also move sticky clients at once.
func (u *Update) Evict() { u.lease.Evict() }

// takeOut waits until enough other instances serve, starts the drain, and waits until the load
// balancers and other clients have followed it. With Request.NoDrain, it does only the first step.
func (u *Update) takeOut(ctx context.Context) error {
	services := u.services()
	if len(services) == 0 {
		return nil
	}

	// The handler of a rollout can start an update of instances that the rollout has already drained.
	// Each of them then has two leases: one of the rollout, and one of this update.
	needsDrain := func(s registry.Service) bool { return s.Leases < 2 || !s.Instance.Drain }
	drainedByRollout := !slices.ContainsFunc(services, needsDrain)
	if drainedByRollout {
		// The instances are out of traffic already, so this lease joins the drain without a wait.
		u.report("a rollout has drained the instances, and ends that drain")
		u.lease.Drain(true)
		return nil
	}

	if why := u.updater.cfg.View.Load().Confidence.Distrust(); why != "" && !u.req.NoDrain {
		if err := u.tolerate(fmt.Errorf("other members may not learn of the drain: %s", why)); err != nil {
			return err
		}
	}
	if err := u.awaitTurn(ctx); err != nil {
		return err
	}
	if u.req.NoDrain {
		return nil
	}
	if u.req.AfterTurn != nil {
		ctx = u.req.AfterTurn()
	}

	// Clients of DNS and HTTP cannot confirm a drain, so they get a fixed time to move away.
	until := time.Now()
	if slices.ContainsFunc(u.services(), mayHaveTraffic) {
		until = until.Add(u.req.Drain)
	}

	least := u.minimums(u.services())
	u.lease.Drain(true)
	u.report("draining")
	u.reportWait("", "") // the wait for its turn is over
	return u.whileEnough(ctx, least, func(ctx context.Context) error {
		if err := u.confirm(ctx, outOfTraffic); err != nil {
			return err
		}
		return life.Sleep(ctx, time.Until(until))
	})
}

// mayHaveTraffic reports whether an instance is better than critical, or is kept despite that status.
func mayHaveTraffic(s registry.Service) bool {
	return s.Instance.KeepCritical || service.Critical.Worse(s.Instance.Status)
}

// The states of instances that confirm can wait for.
const (
	outOfTraffic = false
	inTraffic    = true
)

// confirm waits until the load balancers have followed a change. If serving is false, they must have
// stopped using the instances. If it is true, they must use each instance that can serve. A missing
// confirmation is an error, except with Request.Force, or with Request.Unconfirmed for a drain.
func (u *Update) confirm(ctx context.Context, serving bool) error {
	if u.updater.cfg.Confirm == nil {
		return nil
	}
	// If the agent is leaving, its instances do not return to traffic, so there is nothing to confirm.
	// The caller learns that from Update.Serving.
	if serving && u.updater.cfg.Registry.Closed() {
		return nil
	}

	instances := map[string][]string{} // IDs by service
	for _, s := range u.services() {
		if !serving || usable(s) {
			instances[s.Name] = append(instances[s.Name], s.ID)
		}
	}
	state := "gets no traffic"
	if serving {
		state = "is in use"
	}

	skipUnreachable := u.req.Force || u.req.Unconfirmed
	names := slices.Sorted(maps.Keys(instances))
	results, errs := u.ask(ctx, names, func(name string) balancer.Change {
		return balancer.Change{
			Service:   name,
			Instances: instances[name],
			Serving:   serving,
			Temporary: !serving && !u.permanent,
			SkipGone:  skipUnreachable,
		}
	})

	for i, name := range names {
		result := results[i]
		err := errs[i]
		// A load balancer that cannot answer may still send requests, which fails a drain.
		if err == nil && len(result.Unconfirmed) > 0 && !serving && !skipUnreachable {
			err = errors.New(strings.Join(result.Unconfirmed, "; "))
			result.Unconfirmed = nil
		}
		if !serving && ctx.Err() == nil && (err != nil || len(result.Unconfirmed) > 0) {
			u.unconfirmed = true
		}
		for _, text := range slices.Concat(result.Warnings, result.Unconfirmed) {
			u.warn(text)
		}
		if err == nil {
			u.report("%s", confirmation(result.Confirmed, name, state))
			continue
		}

		err = fmt.Errorf("%w that %s %s: %w", ErrUnconfirmed, name, state, err)
		if ctx.Err() != nil || u.requiresConfirmation(serving) {
			return err
		}
		u.req.Force = true // the same load balancers will not confirm the end of the drain
		u.warn(err.Error())
	}
	return nil
}

// requiresConfirmation reports whether the update fails if the load balancers do not confirm a
// change. serving is true for the return to traffic, and false for the drain.
func (u *Update) requiresConfirmation(serving bool) bool {
	if u.req.Force {
		return false
	}
	return serving || !u.req.Unconfirmed
}

// ask asks the load balancers about all named services at once. It returns a result and an error
// for each name.
func (u *Update) ask(
	ctx context.Context, names []string, change func(name string) balancer.Change,
) ([]balancer.Result, []error) {
	ctx, cancel := context.WithTimeout(ctx, u.req.BalancerTimeout)
	defer cancel()
	results := make([]balancer.Result, len(names))
	errs := make([]error, len(names))

	var asking sync.WaitGroup
	waiting := make(chan string)
	for i, name := range names {
		c := change(name)
		c.Waiting = func(text string) { waiting <- text }
		asking.Go(func() { results[i], errs[i] = u.updater.cfg.Confirm(ctx, c) })
	}
	go func() {
		asking.Wait()
		close(waiting)
	}()

	// Only this goroutine reports, so that the calls of Request.Progress do not overlap.
	for text := range waiting {
		u.report("waiting for the load balancer on %s", text)
		u.reportWait(WaitBalancer, "the load balancer on "+text)
	}
	return results, errs
}

func confirmation(n int, name, state string) string {
	switch n {
	case 0:
		return name + " has no load balancer to wait for"
	case 1:
		return fmt.Sprintf("1 load balancer confirms that %s %s", name, state)
	}
	return fmt.Sprintf("%d load balancers confirm that %s %s", n, name, state)
}

// Drain takes instances out of traffic until an operator ends that, with the same waits as Begin.
// req.Service is an ID, the name of a service, or "" for all services.
// After an error other than a failed save, the drain has not begun.
func (up *Updater) Drain(ctx context.Context, req Request) error {
	ids := up.orderIDs(req.Service)
	u, err := up.prepare(req, byID(ids...))
	if err != nil {
		return err
	}
	if req.Service == "" {
		if err := u.tolerate(up.checkTagged()); err != nil {
			return err
		}
	}
	if err := u.acquire(ctx); err != nil {
		return err
	}
	defer u.Close()

	u.permanent = true
	u.lease.ForOperator()
	if err := u.takeOut(ctx); err != nil {
		return err
	}
	return up.setDrain(ids, true)
}

// Resume ends the drain of an operator, and waits until the load balancers use the instances.
func (up *Updater) Resume(ctx context.Context, req Request) error {
	ids := up.orderIDs(req.Service)
	u, err := up.prepare(req, byID(ids...))
	if err != nil {
		return err
	}
	if err := up.setDrain(ids, false); err != nil {
		return err
	}
	if err := u.confirm(ctx, inTraffic); err != nil {
		return err
	}
	return u.Serving()
}

// orderIDs returns the IDs for which an operator's drain is saved. The ID "" stands for the node.
func (up *Updater) orderIDs(nameOrID string) []string {
	if nameOrID == "" {
		return []string{""}
	}
	var instances []service.Instance
	for _, s := range up.cfg.Registry.Services() {
		instances = append(instances, s.Instance)
	}
	return definition.Named(nameOrID, instances)
}

// setDrain starts or ends the drain of each instance, even after an error. It returns the first one.
func (up *Updater) setDrain(ids []string, on bool) (err error) {
	for _, id := range ids {
		err = cmp.Or(err, up.cfg.Registry.Drain(id, on))
	}
	return err
}

// byID selects the instances with some IDs; "" selects all.
func byID(ids ...string) Selection {
	return func(s registry.Service) bool { return slices.Contains(ids, "") || slices.Contains(ids, s.ID) }
}
