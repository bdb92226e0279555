package setup

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// This file is the course of 'gossip service init'. It defines a service with its check.

// ServiceOptions describe a service of this host. With only a name, the service stays as it is.
type ServiceOptions struct {
	Name   string
	Port   uint16
	Check  string   // the path or public URL of an HTTP check; "" checks the port
	Smoke  []string // the paths of the smoke test
	Worker bool     // in place of Port and Check
	Tags   []string
	Meta   map[string]string
	Weight int // while the check passes; 0 is the default

	ConfigDir string

	Remove  bool
	DryRun  bool
	NoStart bool // only write files
	NoWait  bool // wait for the result of the check only after a drain

	Timeout time.Duration // of the change, with the wait for other instances
	Token   string
	// Note receives what the user should know meanwhile.
	Note func(text string)
}

// ServiceResult describes the host after Service.
type ServiceResult struct {
	// Files has the new text of each file that differs; "" for a removed one.
	Files  map[string]string
	Worker bool
	// Instance is nil if no ready agent runs the service.
	Instance *api.LocalService
}

// Service sets up a service with its check, or removes it. releases adds its installer, and may be
// nil. After an error, the files are as they were, except for the keys of releases.
func Service(ctx context.Context, o ServiceOptions, releases Releases) (ServiceResult, error) {
	if releases == nil {
		releases = new(noReleases)
	}

	// A dry run also works without root or systemd, and then looks only at the files.
	limitedDryRun := o.DryRun && (!hasSystemd() || os.Geteuid() != 0)
	opts := Options{
		ConfigDir: o.ConfigDir,
		Service:   o.ConfigDir == "" && hasInstalledService(ctx),
		NoStart:   o.NoStart || limitedDryRun,
		Token:     o.Token,
		Note:      o.Note,
	}
	optionsErr := o.check()
	installs, releasesErr := releases.Complete()
	locateErr := opts.locate()
	if err := cmp.Or(optionsErr, releasesErr, locateErr); err != nil {
		return ServiceResult{}, unchanged(err)
	}
	o.ConfigDir = opts.ConfigDir
	o.NoStart = opts.NoStart

	unlock, err := lockService(o.ConfigDir, o.Name)
	if err != nil {
		return ServiceResult{}, unchanged(err)
	}
	defer unlock()

	s := &ServiceRun{ServiceOptions: o, Describes: o.definesService() || installs, releases: releases}
	defer s.disconnect()
	if err := s.prepare(ctx, opts); err != nil {
		return ServiceResult{}, unchanged(err)
	}

	result := ServiceResult{Files: map[string]string{}, Worker: s.Plan.IsWorker()}
	if s.ChangesSettings() {
		result.Files[s.settingsPath()] = s.Plan.Settings
	}
	if o.DryRun {
		return result, nil
	}

	if result.Instance, err = s.carryOut(ctx); err != nil {
		return result, err
	}
	releases.Confirm(ctx)
	return result, nil
}

// CheckServiceName returns an error unless Service accepts a name.
func CheckServiceName(name string) error {
	const strict = true
	_, err := definition.ServiceFromObject(map[string]any{"name": name}, strict)
	if err == nil && len(name) > maxServiceName {
		return fmt.Errorf("the name of the service has more than %d characters", maxServiceName)
	}
	return err
}

func (o ServiceOptions) check() error {
	if err := CheckServiceName(o.Name); err != nil {
		return err
	}
	if _, err := parseCheck(o.Check); err != nil {
		return err
	}
	if err := definition.CheckSmokePaths(o.Smoke); err != nil {
		return fmt.Errorf("-smoke: %w", err)
	}
	if _, ok := o.Meta[definition.SmokeMeta]; ok {
		return fmt.Errorf("in place of -meta %s, use -smoke", definition.SmokeMeta)
	}
	if _, ok := o.Meta[definition.WorkerMeta]; ok {
		return fmt.Errorf("in place of -meta %s, use -worker", definition.WorkerMeta)
	}
	return nil
}

// ServiceRun is one run of Service.
type ServiceRun struct {
	ServiceOptions
	Describes bool              // the options say what the service is; otherwise it stays as it is
	Config    config.Config     // of the present files
	Origins   map[string]string // file and line of each setting
	Present   string            // the text of the service's settings; "" if there is no file
	Plan      ServicePlan
	Agent     LocalAgent

	host     host
	releases Releases
	log      undoLog
}

// prepare inspects the host, plans the files, and makes all checks.
func (s *ServiceRun) prepare(ctx context.Context, opts Options) (err error) {
	if s.host, err = inspect(ctx, opts); err != nil {
		return err
	}
	s.Config = s.host.cfg
	s.Origins = s.host.origins
	if s.Present, err = ReadOptional(s.settingsPath()); err != nil {
		return WithSudo(err)
	}
	if err := s.releases.Inspect(ctx, s); err != nil {
		return err
	}

	if s.Plan, err = s.planService(); err != nil {
		return err
	}
	if err := s.releases.Plan(ctx); err != nil {
		return err
	}

	if !s.NoStart {
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	if err := s.refuseMySQL(ctx); err != nil {
		return err
	}

	if s.Remove {
		return s.checkTagsAfterRemoval()
	}

	// The remaining checks need the agent.
	if s.NoStart {
		return nil
	}
	return s.checkWithAgent(ctx)
}

// checkWithAgent refuses a change that would lose parts of a service that is already registered, or
// take a serving instance out of traffic.
func (s *ServiceRun) checkWithAgent(ctx context.Context) error {
	if s.Plan.Own != nil { // this command defines the service, and not another file
		if err := checkRegistered(s.ServiceOptions, s.Agent.Instances); err != nil {
			return err
		}
	}
	installs, err := s.releases.Decide(ctx)
	if err != nil {
		return err
	}

	// Without an install, what runs at present must pass the new check.
	if s.Agent.Serves() && s.ChangesSettings() && !installs {
		if err := s.Probe(ctx); err != nil {
			return fmt.Errorf("%s gets traffic, but would fail the new check: %w", s.Name, err)
		}
		s.warnOfFailingPaths(ctx)
	}
	return nil
}

// carryOut makes the change, and returns the instance with the first result of its check, or nil.
func (s *ServiceRun) carryOut(ctx context.Context) (*api.LocalService, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()

	drained, err := s.releases.Change(ctx)
	waits := drained || (!s.Remove && !s.NoWait)
	if err != nil || !waits {
		return nil, err
	}
	return s.awaitResult(ctx), nil
}

// ChangesSettings reports whether the file with the settings of the service changes.
func (s *ServiceRun) ChangesSettings() bool { return s.Plan.Settings != s.Present }

// WriteSettings writes the settings of the service, and lets the agent reload them.
func (s *ServiceRun) WriteSettings(ctx context.Context) error {
	// An undo restores the files, and then reloads. That may fail because of another file.
	s.OnUndo(func() error {
		_ = s.Agent.reload(ctx)
		return nil
	})
	if err := s.Write(Changed(s.settingsPath(), s.Present, s.Plan.Settings)); err != nil || s.NoStart {
		return err
	}

	if s.Agent.Client == nil { // at a boot, the agent may have started and read the old files meanwhile
		if err := s.connect(ctx); err != nil {
			return err
		}
	}
	return s.Agent.reload(ctx)
}
