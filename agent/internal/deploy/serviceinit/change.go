package serviceinit

import (
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	svc "github.com/gossip/gossip/agent/service"
)

// Change makes the change. If it installs a release on a serving instance, the agent drains that
// first. Hosts that do so at once take turns.
func (s *serviceRun) Change(ctx context.Context) (drained bool, err error) {
	needsDrain := s.result.Installs && s.agent.Serves()
	if !needsDrain {
		return false, s.change(ctx)
	}
	return true, s.changeDrained(ctx)
}

func (s *serviceRun) changeDrained(ctx context.Context) error {
	minimum := defaultMinHealthy(s.agent.All, len(s.agent.Instances))
	if s.MinHealthy != nil {
		minimum = *s.MinHealthy
	}

	request := api.ServiceUpdateRequest{
		Service:    s.Name,
		MinHealthy: minimum,
		Wait:       s.Timeout,
		Drain:      api.DefaultRolloutDrain,
		Timeout:    s.Timeout,
	}
	began := false
	whileDrained := func(ctx context.Context) error {
		began = true
		return s.change(ctx)
	}
	onProgress := func(r api.ServiceUpdateRecord) {
		if r.Text != "" {
			s.Note(r.Text)
		}
	}
	err := s.agent.ServiceUpdate(ctx, request, whileDrained, onProgress)

	switch {
	case err == nil, began: // the drain was not the problem
		return err
	case minimum > 1:
		return fmt.Errorf("the install needs a drain: %w. If fewer instances can take the load, lower -min-healthy", err)
	default:
		return fmt.Errorf("the install needs a drain: %w. If requests may fail, add -min-healthy 0", err)
	}
}

// change sets up the installer, installs the release, and gives the agent its settings. The install
// comes before the agent gets the handler, so that a failure can be undone.
func (s *serviceRun) change(ctx context.Context) error {
	stepsCtx, cancel := s.service.Uninterrupted(ctx)
	defer cancel()

	if err := s.setUpInstaller(stepsCtx); err != nil {
		return s.service.Abandon(err)
	}
	if s.result.Installs {
		if err := s.install(ctx); err != nil {
			err = fmt.Errorf("the install of %s has failed, so the settings stay as they were: %w", s.result.ID(), err)
			return s.service.Undo(err)
		}
	}
	if err := s.service.WriteSettings(stepsCtx); err != nil {
		return s.service.Abandon(err)
	}
	if err := s.removeUnusedInstaller(stepsCtx); err != nil {
		return s.service.Abandon(err)
	}
	return nil
}

// setUpInstaller writes what an install needs: the name of the Compose project, the units, and the
// keys.
func (s *serviceRun) setUpInstaller(ctx context.Context) error {
	if err := s.changeProject(); err != nil {
		return err
	}
	if s.plan.spec != nil {
		if err := s.changeUnits(ctx); err != nil {
			return err
		}
	}

	// Plan has checked this, but another service may have been set up meanwhile.
	if err := s.checkOtherProjects(); err != nil {
		return err
	}

	if s.Remove {
		return nil // removeUnusedInstaller removes the keys
	}
	return s.changeKeys(ctx)
}

// removeUnusedInstaller removes the units of a service without a handler, and the keys of a removed
// service. The keys go last, because without them the installer would accept each tag.
func (s *serviceRun) removeUnusedInstaller(ctx context.Context) error {
	if s.plan.spec == nil {
		if err := s.changeUnits(ctx); err != nil {
			return err
		}
	}
	if s.Remove {
		return s.changeKeys(ctx)
	}
	return nil
}

// defaultMinHealthy lets a quarter of the instances on live hosts be out, rounded up, but never the last
// one. Broken instances use up that quarter, so a bad setting stops there. The own instances of this
// host are drained together.
func defaultMinHealthy(all []svc.Candidate, own int) int {
	live := 0
	for _, c := range all {
		if c.Node.Status == api.StatusAlive {
			live++
		}
	}
	return max(1, min(live*3/4, live-own))
}
