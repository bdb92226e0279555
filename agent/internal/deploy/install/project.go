package install

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// project is the Compose project of a service. Its Spec has the name.
type project struct {
	Installer
	compose compose.Project
	active  compose.Services // without those of inactive profiles
}

func (in Installer) projectFiles() compose.Files {
	return compose.Files{Paths: in.composeFiles(), Name: in.Project}
}

func (in Installer) composeFiles() []string { return append([]string{in.Compose}, in.Overrides...) }

func (in Installer) folder() string { return filepath.Dir(in.Compose) }

func (in Installer) envFile() string { return filepath.Join(in.folder(), ".env") }

func (in Installer) trustFiles() error {
	for _, file := range append(in.composeFiles(), in.envFile()) {
		if err := in.System.Trust(file); err != nil {
			return public(err)
		}
	}
	return nil
}

// openProject calls open only if the user of the agent cannot change the files.
func (in Installer) openProject(
	ctx context.Context, open func(context.Context, compose.Runner, compose.Files) (compose.Project, error),
) (project, error) {
	if err := in.trustFiles(); err != nil {
		return project{}, err
	}
	opened, err := open(ctx, in.System, in.projectFiles())
	if errors.Is(err, compose.ErrNotInstalled) {
		err = public(err)
	}
	in.Project = opened.Name
	return project{Installer: in, compose: opened, active: opened.Active()}, err
}

// readProject resolves the files of the host.
func (in Installer) readProject(ctx context.Context) (project, error) {
	for _, file := range in.composeFiles() {
		if _, err := os.Stat(file); err != nil {
			return project{}, err
		}
	}
	p, err := in.openProject(ctx, compose.Read)
	if err != nil {
		return p, err
	}
	if len(p.active.Released()) == 0 {
		return p, because("no image in the Compose file has ${RELEASE}",
			fmt.Errorf("no image in %s has the release; write it like 'image: registry.example.com/%s:${RELEASE}'", p.Compose, p.Service))
	}
	return p, nil
}

// Resolve returns the Spec, completed with the name of its Compose project. If the Spec has one
// Compose file, and COMPOSE_FILE in .env begins with that, the other files become its Overrides.
func (in Installer) Resolve(ctx context.Context) (Spec, error) {
	if in.Compose == "" {
		return in.Spec, nil
	}
	if _, err := os.Stat(in.Compose); err != nil {
		return in.Spec, err
	}

	p, err := in.openProject(ctx, compose.Find)
	if err != nil {
		return in.Spec, err
	}
	files, err := p.compose.ListedFiles(ctx)
	if err != nil {
		return in.Spec, err
	}

	if len(in.Overrides) == 0 && len(files) > 1 {
		at := slices.Index(files, in.Compose)
		if at > 0 { // the user has named an override file as the main one
			return in.Spec, fmt.Errorf("COMPOSE_FILE in %s has several files; use '-compose %s'",
				in.envFile(), strings.Join(files, " -compose "))
		}
		if at == 0 {
			in.Overrides = files[1:]
		}
	}

	// Let Compose derive the name from all files.
	if p, err = in.readProject(ctx); err != nil {
		return in.Spec, err
	}
	return p.Spec, nil
}
