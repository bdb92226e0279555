package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/update"
)

// ServiceUpdate returns a function that carries out an update and sends its records. If the context
// of that function ends, the update and its drain end.
func (s Session) ServiceUpdate(req api.ServiceUpdateRequest) (func(context.Context, func(api.ServiceUpdateRecord)), error) {
	if err := s.allowUpdate(req.Service); err != nil {
		return nil, err
	}
	if req.Action == update.ActionPreStop && req.Service != "" { // a token for one service must not drain all
		return nil, errors.New("pre-stop applies to all services of the node, so it takes no service")
	}
	if req.Timeout < 0 || req.CheckTimeout < 0 {
		return nil, errors.New("the timeouts of an update must not be negative")
	}

	return func(ctx context.Context, send func(api.ServiceUpdateRecord)) {
		operation := "service-update"
		if req.Action == api.UpdateDrain || req.Action == api.UpdateResume || req.Action == update.ActionPreStop {
			operation = "service-" + string(req.Action)
		}

		err := s.b.update(ctx, req, send)
		if err := s.logChange(operation, err, req.Service); err != nil {
			s.b.log.Warn("an update of a service has failed", "service", req.Service, "err", err)
			send(api.ServiceUpdateRecord{Step: api.UpdateFailed, Text: err.Error()})
		} else {
			send(api.ServiceUpdateRecord{Step: api.UpdateDone})
		}
	}, nil
}

// allowUpdate checks the caller for all services that an update selects. The text can be the ID of
// one service and the name of others.
func (s Session) allowUpdate(nameOrID string) error {
	if err := s.allowID(access.Change, nameOrID); err != nil || s.caller.Scope == nil {
		return err
	}
	_, isID := s.b.cfg.Registry.NameOf(nameOrID)
	hasName := func(l LocalService) bool { return l.Name == nameOrID }
	if isID && !slices.ContainsFunc(s.b.cfg.Registry.Services(), hasName) {
		return nil // it is only an ID, which allowID has checked
	}
	return s.allow(access.Change, access.Services, nameOrID)
}

// update carries out one action on the instances of this agent, and reports its progress with send.
// ctx ends when the client gives up.
func (b *Backend) update(ctx context.Context, req api.ServiceUpdateRequest, send func(api.ServiceUpdateRecord)) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	timeout := cmp.Or(req.Timeout, api.DefaultUpdateTimeout)
	errTimeout := fmt.Errorf("the update took more than %v", timeout)
	limited, cancel := context.WithTimeoutCause(ctx, timeout, errTimeout)
	defer cancel()

	inform := func(text string) { send(api.ServiceUpdateRecord{Step: api.UpdateProgress, Text: text}) }
	warn := func(text string) { send(api.ServiceUpdateRecord{Step: api.UpdateWarning, Text: text}) }
	r := update.Request{
		Service:         req.Service,
		MinHealthy:      req.MinHealthy,
		Wait:            req.Wait,
		Drain:           req.Drain,
		NoDrain:         req.NoDrain,
		BalancerTimeout: req.BalancerTimeout,
		Force:           req.Force,
		IgnoreChecks:    req.IgnoreChecks.All(),
		Progress: func(text string, warning bool) {
			if warning {
				warn(text)
			} else {
				inform(text)
			}
		},
	}

	switch req.Action {
	case api.UpdateDrain:
		return b.cfg.Updates.Drain(limited, r)
	case api.UpdateResume:
		return b.cfg.Updates.Resume(limited, r)
	case update.ActionPreStop:
		// The host shuts down. Hand its rollouts to other agents while its instances drain.
		b.cfg.Balancers.PreStop()
		var rollouts sync.WaitGroup
		defer rollouts.Wait()
		rollouts.Go(func() { b.cfg.Deploys.PreStop(limited) })
		return b.cfg.Updates.PreStop(limited, r.Progress)
	case api.UpdateChange:
		deadline, _ := limited.Deadline()
		if req.Queue {
			// A change that is stopped halfway leaves the instance down, so no wait takes of its time.
			// The deadline of a context cannot move, so a timer stands in for it until the turn.
			waiting, stop := context.WithCancelCause(ctx)
			expiry := time.AfterFunc(timeout, func() { stop(errTimeout) })
			defer func() { expiry.Stop(); stop(nil); cancel() }()
			limited = waiting

			r.Queue = queueTime(req, timeout)
			r.Wait = min(r.Wait, timeout)
			r.Waited = func() {
				deadline = time.Now().Add(timeout)
				expiry.Reset(timeout)
				send(api.ServiceUpdateRecord{Step: api.UpdateWaited})
			}
			r.AfterTurn = sync.OnceValue(func() (rest context.Context) {
				rest, cancel = context.WithDeadlineCause(ctx, deadline, errTimeout)
				return rest
			})
		}
		awaitChange := func(id uint64, changed <-chan struct{}) error {
			send(api.ServiceUpdateRecord{Step: api.UpdateReady, ID: id})
			return awaitClientChange(ctx, changed, deadline, errTimeout)
		}
		return b.changeInstances(limited, req, r, awaitChange, inform, warn)
	default:
		return fmt.Errorf("unknown action %q", req.Action)
	}
}

// queueTime returns update.Request.Queue. The updates ahead probably have the same timeout.
func queueTime(req api.ServiceUpdateRequest, timeout time.Duration) *time.Duration {
	switch {
	case req.MinHealthy == 0, req.NoDrain: // the caller needs no other instance, or takes none away
		return nil
	case req.Wait == 0:
		return new(time.Duration(0))
	default:
		return &timeout
	}
}

// changeInstances drains the instances of a service, and calls awaitChange to let the client change
// them. Then it verifies their checks, and returns them to traffic. r is req in the form of package
// update. inform and warn show a text to the client.
func (b *Backend) changeInstances(
	ctx context.Context, req api.ServiceUpdateRequest, r update.Request,
	awaitChange func(id uint64, changed <-chan struct{}) error, inform, warn func(string),
) error {
	// Drain the instances.
	if name := b.cfg.Updates.UnknownCheck(req.IgnoreChecks.All()); name != "" && !req.Force {
		return fmt.Errorf("this agent has no check %q to ignore; nothing was changed", name)
	}
	u, err := b.cfg.Updates.Begin(ctx, r)
	if errors.Is(err, update.ErrQueued) && req.Wait > 0 {
		return fmt.Errorf("%w; nothing was changed, and a higher -timeout waits longer", err)
	}
	if errors.Is(err, update.ErrUnconfirmed) {
		return fmt.Errorf("%w; nothing was changed, and -force continues without them", err)
	}
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}
	defer u.Close()
	if r.AfterTurn != nil {
		ctx = r.AfterTurn()
	}

	// Checks that fail before the change are excused. But if the last update has not passed, it may
	// have broken them. The baseline then excuses only what already failed before that update.
	before, _ := u.Observe()
	baseline := b.baselines.note(req.Service, before, req.IgnoreChecks.All())
	stricter := u.Before().Intersect(baseline)
	if stricter {
		inform("the last update has not passed, so checks are compared with those before it; -ignore-check leaves one out")
	}
	if !u.HasChecks() {
		warn(req.Service + " has no check, so it gets traffic as soon as the change has ended")
	}

	// The client names this ID when it calls ServiceUpdateFinish, which closes the channel.
	id := rand.Uint64()
	changed := make(chan struct{})
	b.waitingUpdates.Store(id, changed)
	defer b.waitingUpdates.Delete(id)
	if err := awaitChange(id, changed); err != nil {
		return err
	}

	inform("waiting for the checks")
	checking, cancelChecks := context.WithTimeout(ctx, cmp.Or(req.CheckTimeout, api.DefaultStepTimeout))
	defer cancelChecks()
	verdict, err := u.Verify(checking)
	b.baselines.accept(req.Service, err == nil)
	if err != nil {
		return err
	}
	for _, fault := range verdict.Excused {
		warn("as before the change, " + fault.Error())
	}

	// Return the instances to traffic.
	if err := u.Finish(ctx); err != nil {
		return err
	}
	return u.Serving()
}

// awaitClientChange waits until the client has made its change. It waits api.UpdateGrace beyond the
// deadline, so that the instances stay drained while the client stops a change that takes too long.
func awaitClientChange(ctx context.Context, changed <-chan struct{}, deadline time.Time, errTimeout error) error {
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return errors.New("the client has ended the update")
	case <-time.After(time.Until(deadline.Add(api.UpdateGrace))):
		return errTimeout
	}
}

// ServiceUpdateFinish lets an update continue after its change. Only its client knows the ID.
func (s Session) ServiceUpdateFinish(_ context.Context, req api.ServiceUpdateFinishRequest) (api.Done, error) {
	if err := s.allowSome(access.Change, access.Services, ""); err != nil {
		return api.Done{}, err
	}
	changed, ok := s.b.waitingUpdates.LoadAndDelete(req.ID)
	if !ok {
		return api.Done{}, errors.New("the update has already ended")
	}
	close(changed.(chan struct{}))
	return api.Done{}, nil
}

// Balancer registers a load balancer, so that updates wait for it. It returns a function that sends
// the agent's questions to the load balancer until its context ends. The caller must call that
// function, because only its end detaches the load balancer.
func (s Session) Balancer(req api.BalancerRequest) (func(context.Context, func(api.BalancerQuestion)), error) {
	if err := s.allow(access.Change, access.Balancers, req.Name); err != nil {
		return nil, err
	}
	if err := s.SeeServices(req.Services...); err != nil {
		return nil, err
	}
	if err := s.allowAll(access.See, access.Entries, req.Entries...); err != nil {
		return nil, err
	}
	if err := s.b.cfg.Balancers.MayReplace(req.Name, s.seesService); err != nil {
		return nil, err
	}

	questions, detach, err := s.b.cfg.Balancers.Attach(req)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, send func(api.BalancerQuestion)) {
		defer detach()
		for {
			select {
			case q := <-questions:
				send(q)
			case <-ctx.Done():
				return
			}
		}
	}, nil
}

// BalancerAnswer records the answer of a load balancer. Only that one knows the ID of the question.
func (s Session) BalancerAnswer(_ context.Context, a api.BalancerAnswer) (api.Done, error) {
	if err := s.allow(access.Change, access.Balancers, a.Name); err != nil {
		return api.Done{}, err
	}
	return api.Done{}, s.b.cfg.Balancers.Record(a)
}
