package install

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

// The warnings about the files that a rollback or an undo has used.
const (
	presentFiles  = "the earlier release runs with the present files on the host"
	savedSettings = "the earlier Compose settings run again, but the files on the host still have the change; the next deploy or restart applies it"
	mountedFiles  = "mounted files were not rolled back"
)

// The extensions of the files from which Compose reads saved settings during a rollback.
const (
	savedConfigFile = ".compose"
	savedEnvFile    = ".env"
)

// settings are what a rollback needs to start the same containers again, whatever the files then say.
type settings struct {
	// Config has the content of each env_file. Compose has written each $ in it as $$.
	Config string `json:"config"`
	// Env is the file .env, which still gives secrets and variables without a value.
	Env        []byte   `json:"env"`
	Containers []string `json:"containers"` // the IDs of those that were replaced, without one-shots
}

// readSettings resolves the present files.
func (p project) readSettings(ctx context.Context, release, env string) (*settings, error) {
	config, err := p.readConfig(ctx, p.compose(release, "config"))
	if err != nil {
		return nil, err
	}
	all := treeAt(config, "services")
	for _, def := range all {
		delete(treeAt(def), "profiles")
		delete(treeAt(def), "env_file")
		delete(treeAt(def), "label_file")
		// Compose prints an optional dependency on an inactive service, but refuses to read it.
		maps.DeleteFunc(treeAt(def, "depends_on"), func(name string, _ any) bool { return all[name] == nil })
	}
	text, err := yaml.Marshal(config)
	return &settings{Config: string(text), Env: []byte(env)}, err
}

// stillRuns reports whether some containers of an install run, and no others have replaced any. Otherwise
// its settings may be outdated, as after the change of a password by hand.
func (last installed) stillRuns(now containers) bool {
	var ids []string
	for _, s := range last.Expected.Services {
		if !s.OneShot {
			ids = append(ids, where(now.of(s.Name), container.runs).ids()...)
		}
	}
	return last.Saved != nil && len(ids) > 0 && len(without(ids, last.Saved.Containers)) == 0
}

// savedProject returns the project of an earlier install. The caller must call removeSaved.
func (in Installer) savedProject(ctx context.Context, from installed) (project, error) {
	config, env := in.path(savedConfigFile), in.path(savedEnvFile)
	if err := errors.Join(os.WriteFile(config, []byte(from.Saved.Config), 0o600), os.WriteFile(env, from.Saved.Env, 0o600)); err != nil {
		return project{}, err
	}
	in.Project = from.Expected.Project
	p, err := in.openProject(ctx, from.Order.Release, []string{"-f", config, "--env-file", env, "--project-directory", in.folder(), "--project-name=" + in.Project})
	p.all = from.Services
	return p, err
}

func (in Installer) removeSaved() {
	_ = os.Remove(in.path(savedConfigFile))
	_ = os.Remove(in.path(savedEnvFile))
}

// settingsToSave returns the settings with which the containers start, and warns if the user may expect
// others. env is the present .env.
func (r *replacement) settingsToSave(ctx context.Context, env string) (*settings, error) {
	if r.saved == nil {
		if r.order.change == nil && (r.order.Purpose == ForRollback || r.order.Purpose == ForUndo) {
			r.warn(presentFiles)
		}
		if r.v1 {
			return nil, nil
		}
		return r.readSettings(ctx, r.order.Release, env)
	}
	present := project{Installer: r.Installer, tool: r.tool, options: r.fileOptions()}
	now, err := present.readSettings(ctx, r.order.Release, env)
	if err != nil || now.Config != r.saved.Config || env != string(r.saved.Env) {
		r.warn(savedSettings)
	}
	if r.order.change == nil && slices.ContainsFunc(r.all.replaced(), func(s service) bool { return r.mountsFiles(s.Name) }) {
		r.warn(mountedFiles)
	}
	return &settings{Config: r.saved.Config, Env: r.saved.Env}, nil
}

func (p project) mountsFiles(service string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(p.mounts(service))), func(m mount) bool { return filepath.IsAbs(m.source) })
}
