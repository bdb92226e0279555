package compose

import (
	"context"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// CanSnapshot reports whether Snapshot works. It does not with Compose 1, or if a snapshot would
// lack the secrets of an env_file.
func (p Project) CanSnapshot() bool {
	return !p.v1 && !slices.ContainsFunc(p.Active(), func(s Service) bool { return len(s.EnvFiles) > 0 })
}

// Snapshot returns a Compose file that starts the same containers, whatever the files later say. It
// returns "" if this Compose cannot provide one.
func (p Project) Snapshot(ctx context.Context, release string) (string, error) {
	if !p.CanSnapshot() {
		return "", nil
	}
	config, err := p.readConfig(ctx, p.command(release, "config"))
	if err != nil {
		return "", err
	}

	all := treeAt(config, "services")
	for _, def := range all {
		delete(treeAt(def), "profiles")
		delete(treeAt(def), "label_file")
		// Compose prints an optional dependency on an inactive service, but refuses to read it.
		maps.DeleteFunc(treeAt(def, "depends_on"), func(name string, _ any) bool { return all[name] == nil })
	}

	text, err := yaml.Marshal(config)
	return string(text), err
}

// ReadSnapshot is Read with the paths of a Snapshot and of its .env in place of the files.
func ReadSnapshot(ctx context.Context, runner Runner, files Files, release, snapshot, env string) (Project, error) {
	selection := []string{
		"-f", snapshot,
		"--env-file", env,
		"--project-directory", files.Dir(),
		"--project-name=" + files.Name,
	}
	return open(ctx, runner, files, release, selection)
}
