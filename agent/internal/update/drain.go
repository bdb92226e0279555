package update

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update/balancer"
)

// drain takes the instances out of traffic, and waits until none arrives.
func (u *Update) drain(ctx context.Context) error {
	until := time.Now()
	if slices.ContainsFunc(u.services(), func(s registry.Service) bool { return s.Instance.KeepCritical || healthy(s.Instance.Status) }) {
		until = until.Add(u.req.Drain)
	}
	u.lease.Drain(true)
	u.report("draining")
	if err := u.confirm(ctx, false); err != nil {
		return err
	}
	return life.Sleep(ctx, time.Until(until))
}

// confirm waits until the load balancers have stopped using the instances, or use those that serve.
func (u *Update) confirm(ctx context.Context, serving bool) error {
	if u.updater.cfg.Confirm == nil {
		return nil
	}
	instances, state := map[string][]string{}, "gets no traffic"
	for _, s := range u.services() {
		if !serving || usable(s) {
			instances[s.Name] = append(instances[s.Name], s.ID)
		}
	}
	if serving {
		state = "is in use"
	}
	limited, cancel := context.WithTimeout(ctx, u.req.BalancerTimeout)
	defer cancel()
	for _, name := range slices.Sorted(maps.Keys(instances)) {
		result, err := u.updater.cfg.Confirm(limited, balancer.Change{
			Service: name, Instances: instances[name], Serving: serving, SkipGone: u.req.Force,
			Waiting: func(text string) { u.report("waiting for the load balancer on %s", text) },
		})
		for _, text := range result.Warnings {
			u.warn(text)
		}
		if err == nil {
			u.report("%s", confirmation(result.Confirmed, name, state))
			continue
		}
		err = fmt.Errorf("load balancers have not confirmed that %s %s: %w", name, state, err)
		if ctx.Err() != nil || u.tolerate(err) != nil {
			return err
		}
	}
	return nil
}

func confirmation(n int, name, state string) string {
	switch n {
	case 0:
		return fmt.Sprintf("no load balancer confirms that %s %s", name, state)
	case 1:
		return fmt.Sprintf("1 load balancer confirms that %s %s", name, state)
	}
	return fmt.Sprintf("%d load balancers confirm that %s %s", n, name, state)
}

// Drain is Begin for the lasting drain of an operator. req.Service is an ID, or "" for all services.
// After an error other than a failed save, the drain has not begun.
func (up *Updater) Drain(ctx context.Context, req Request) error {
	u, err := up.prepare(req, byID(req.Service))
	if err != nil {
		return err
	}
	if err := u.begin(ctx); err != nil {
		return err
	}
	defer u.Close()
	return up.cfg.Registry.Drain(req.Service, true)
}

// Resume ends the drain of an operator, and waits until the load balancers use the instances.
func (up *Updater) Resume(ctx context.Context, req Request) error {
	u, err := up.prepare(req, byID(req.Service))
	if err != nil {
		return err
	}
	if err := up.cfg.Registry.Drain(req.Service, false); err != nil {
		return err
	}
	if err := u.confirm(ctx, true); err != nil {
		return err
	}
	return u.Serving()
}

func byID(id string) func(registry.Service) bool {
	return func(s registry.Service) bool { return id == "" || s.ID == id }
}
