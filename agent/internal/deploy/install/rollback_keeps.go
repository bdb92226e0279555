package install

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
)

// This file finds the containers that a failed deploy has not touched, for plan/rollback_keeps.go.

// untouched returns the containers that a rollback may keep: they have run with its release since
// before the failed deploy, and mount no file that the deploy has changed.
func (r *replacement) untouched(ctx context.Context) compose.Containers {
	if !r.returnsToWhatRan() {
		return nil
	}

	var list compose.Containers
	for _, s := range r.active.Replaced() {
		if r.mountsChangedFile(s) {
			continue
		}
		for _, c := range r.before.Of(s.Name) {
			hasKeptRunning := c.State.Status == "running" && c.State.StartedAt.Before(r.state.Attempt.Began)
			hasImage := s.Image == "" || s.ImageOf(r.order.Release) == c.Config.Image
			if hasKeptRunning && hasImage {
				list = append(list, c)
			}
		}
	}
	return r.withoutStopping(ctx, list)
}

// returnsToWhatRan reports whether the order is a rollback, and containers that are older than the
// attempt belong to its release.
func (r *replacement) returnsToWhatRan() bool {
	s := r.state
	if !r.order.RollsBack || !s.changedBy(r.order.Rollout) {
		return false
	}

	// Without files, no history shows what an unfinished install before the attempt has created.
	if r.order.change == nil && s.Attempt.Replaces == "" {
		return false
	}

	// A host that had failed to catch up may have the same tag with other secrets.
	last := s.Last.Order
	wasBehind := last.Release != "" && last.Rollout != r.order.Rollout && last.ID() != r.order.ID()
	return !wasBehind
}

// mountsChangedFile reports whether the install writes or deletes a file that a service mounts.
func (r *replacement) mountsChangedFile(s compose.Service) bool {
	if r.order.change == nil {
		return false
	}
	for _, m := range s.Mounts {
		source := r.nameInFolder(m.Source)
		if slices.ContainsFunc(r.order.change.Differing, func(name string) bool { return mountHas(source, name) }) {
			return true
		}
	}
	return false
}

// withoutStopping leaves out the services that Docker is stopping. It completes a stop that an
// interrupted install has requested, and only its events show that. Without them, none is returned.
func (r *replacement) withoutStopping(ctx context.Context, list compose.Containers) compose.Containers {
	if len(list) == 0 {
		return nil
	}

	e := observe.Expected{Project: r.Project}
	for _, name := range list.Services() {
		e.Services = append(e.Services, observe.Service{Name: name})
	}
	source := r.System.Observe(e)
	defer source.Close()
	facts, err := source.Read(ctx)
	if err != nil {
		return nil
	}
	return list.Where(func(c compose.Container) bool { return !facts.StopRequested(c.Service()) })
}
