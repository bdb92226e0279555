package install

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// The warnings about the files that a rollback or an undo has used.
const (
	presentFiles  = "the earlier release runs with the present files on the host"
	savedSettings = "the earlier Compose settings run again, but the files on the host still have the change; " +
		"the next deploy or restart applies it"
	mountedFiles = "mounted files were not rolled back"
)

// The extensions of the files from which Compose reads settings during an install.
const (
	savedConfigFile = ".compose"
	savedEnvFile    = ".env"
)

// settings are what a rollback needs to start the same containers again, whatever the files then
// say.
type settings struct {
	// Config has the content of each env_file. Compose has written each $ in it as $$.
	Config string `json:"config"`
	// Env is the file .env, which still gives secrets and variables without a value.
	Env        []byte   `json:"env"`
	Containers []string `json:"containers"` // the IDs of those that were replaced, without one-shots
}

// readSettings resolves the present files. It returns nil if this Compose cannot.
func (p project) readSettings(ctx context.Context, release, env string) (*settings, error) {
	config, err := p.compose.Snapshot(ctx, release)
	if config == "" {
		return nil, err
	}
	return &settings{Config: config, Env: []byte(env)}, err
}

// stillRuns reports whether some containers of an install run, and no others have replaced any.
// Otherwise its settings may be outdated, as after the change of a password by hand. If all
// containers had to run, one stopped worker would make a rollback use the files that have just
// failed.
func (last installed) stillRuns(now compose.Containers) bool {
	var ids []string
	for _, s := range last.Expected.Services {
		if !s.OneShot {
			ids = append(ids, where(now.Of(s.Name), compose.Container.Runs).IDs()...)
		}
	}
	return last.Saved != nil && len(ids) > 0 && len(without(ids, last.Saved.Containers)) == 0
}

// openSettings returns the project of some settings. The caller must call removeSaved.
func (in Installer) openSettings(ctx context.Context, release string, from settings) (project, error) {
	config := in.path(savedConfigFile)
	env := in.path(savedEnvFile)
	configErr := os.WriteFile(config, []byte(from.Config), 0o600)
	envErr := os.WriteFile(env, from.Env, 0o600)
	if err := errors.Join(configErr, envErr); err != nil {
		return project{}, err
	}

	return in.openProject(ctx, func(ctx context.Context, runner compose.Runner, files compose.Files) (compose.Project, error) {
		return compose.ReadSnapshot(ctx, runner, files, release, config, env)
	})
}

// savedProject returns the project of an earlier install.
func (in Installer) savedProject(ctx context.Context, from installed) (project, error) {
	in.Project = from.Expected.Project
	p, err := in.openSettings(ctx, from.Order.Release, *from.Saved)
	for i := range p.active { // the settings have the release in place of the marker
		s := &p.active[i]
		if found := from.Services.Named(s.Name); len(found) > 0 {
			s.Image = found[0].Image
			s.UsesRelease = found[0].UsesRelease
			s.Hash = found[0].Hash
			s.Definition = found[0].Definition
		}
	}
	return p, err
}

// useExisting keeps Compose from changing the networks and volumes in r.existing, by running it
// with settings that declare them as external. from is nil with a Compose that cannot provide
// settings; such a Compose is also too old to change them.
func (r *replacement) useExisting(ctx context.Context, from *settings) error {
	if len(r.existing) == 0 || from == nil {
		return nil
	}
	config, err := compose.WithExisting(from.Config, r.existing)
	if err != nil {
		return err
	}
	p, err := r.openSettings(ctx, r.order.Release, settings{Config: config, Env: from.Env})
	r.compose = p.compose
	return err
}

func (in Installer) removeSaved() {
	_ = os.Remove(in.path(savedConfigFile))
	_ = os.Remove(in.path(savedEnvFile))
}

// settingsToSave returns the resolved Compose configuration with which the containers start, so that a
// later rollback can use it. Normally it comes from the files on the host. A rollback or repair may use
// r.saved, the configuration of an earlier install, instead. env is the content of the present .env.
func (r *replacement) settingsToSave(ctx context.Context, env string) (*settings, error) {
	if r.saved == nil {
		// Warn if an earlier release returns with today's files, because it brings none of its own.
		if r.order.change == nil && r.order.returnsToEarlier() {
			r.warn(presentFiles)
		}
		return r.readSettings(ctx, r.order.Release, env)
	}

	// Saved settings apply. Warn if the files on the host say something else.
	present := project{Installer: r.Installer, compose: r.compose.At(r.System, r.projectFiles())}
	now, err := present.readSettings(ctx, r.order.Release, env)
	filesAgree := err == nil && now != nil && now.Config == r.saved.Config && env == string(r.saved.Env)
	if !filesAgree {
		r.warn(savedSettings)
	}

	// The settings do not cover mounted files. Only a release with files restores these.
	mountsFiles := func(s compose.Service) bool { return r.mountsFiles(s.Name) }
	if r.order.change == nil && slices.ContainsFunc(r.active.Replaced(), mountsFiles) {
		r.warn(mountedFiles)
	}
	return &settings{Config: r.saved.Config, Env: r.saved.Env}, nil
}

// mountsFiles reports whether a service mounts a path of the host.
func (p project) mountsFiles(name string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.compose.Mounts(name))), func(m compose.Mount) bool {
		return filepath.IsAbs(m.Source)
	})
}
