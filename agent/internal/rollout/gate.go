package rollout

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/service"
)

// watch returns the first failed run of a check. After a restart, the checks have time to pass first.
func (w *member) watch(ctx context.Context, r decide.Report, restored bool) error {
	var grace <-chan time.Time
	if restored {
		grace = time.After(w.plan.Patience())
	}
	for names := w.names(); ; {
		_, _, next := w.cfg.Registry.Watch()
		switch err := w.failure(names, r); {
		case err == nil:
			grace = nil
		case grace == nil:
			return err
		}
		select {
		case <-next:
		case <-grace:
			grace = nil
		case <-ctx.Done():
			return nil
		}
	}
}

func (w *member) failure(names []string, r decide.Report) error {
	for _, name := range names {
		switch health, _ := w.cfg.Updater.Health(name); {
		case health.Instances == 0:
			return errors.New("service " + name + " was deregistered")
		case health.Failure != nil:
			return health.Failure
		}
	}
	if r.Warning || r.Critical {
		return nil
	}
	return w.warning()
}

// warning returns a check with a warning. Such an instance gets traffic, but a candidate that causes
// the warning is not good: it is also what exit code 1 of a script means.
func (w *member) warning() error {
	for _, s := range w.services(w.plan.Options.Service) {
		for _, c := range s.Checks {
			if cmp.Or(c.Raw, c.Result.Status) == service.Warning {
				return &update.CheckError{Instance: s.ID, Check: c.Name, Output: "warning: " + check.Shorten(c.Output, maxError)}
			}
		}
	}
	return nil
}

// verify waits for passing checks with the candidate.
func (w *member) verify(ctx context.Context, r decide.Report) error {
	if err := w.each(ctx, (*update.Update).Verify); err != nil {
		return err
	}
	for names := w.names(); ; {
		_, _, next := w.cfg.Registry.Watch()
		err := w.failure(names, r)
		if err == nil {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return err
		}
	}
}
