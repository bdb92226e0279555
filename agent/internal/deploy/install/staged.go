package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// This file has what an install with Compose does in addition if files come or go.

const stageFolder = ".stage"

// stagedSystem lets a staged copy of the folder look like the folder itself. It removes place, the
// prefix of all staged paths, from the output of commands.
type stagedSystem struct {
	System
	place string
}

func (s stagedSystem) strip(text string) string { return strings.ReplaceAll(text, s.place, "") }

func (s stagedSystem) Trust(path string) error { return s.System.Trust(s.strip(path)) }

func (s stagedSystem) Output(ctx context.Context, c Command) (string, error) {
	text, err := s.System.Output(ctx, c)
	if err != nil {
		err = errors.New(s.strip(err.Error()))
	}
	return s.strip(text), err
}

// AwaitsFiles reports whether a Compose file is missing, which a release must then bring.
func (s Spec) AwaitsFiles() bool {
	return s.Compose != "" && slices.ContainsFunc(append([]string{s.Compose}, s.Overrides...), func(file string) bool {
		_, err := os.Stat(file)
		return errors.Is(err, fs.ErrNotExist)
	})
}

// FolderProject returns the name that Compose derives from the folder.
func (s Spec) FolderProject() string {
	name := compose.NormalName(filepath.Base(filepath.Dir(s.Compose)))
	return cmp.Or(strings.TrimLeft(name, "-_"), compose.NormalName(s.Service))
}

// CheckAwaiting is Check and CheckTakeover for a project that has no files yet.
func (in Installer) CheckAwaiting(ctx context.Context) (warnings []string, err error) {
	p, err := in.openProject(ctx, compose.Find)
	if err != nil {
		return nil, err
	}
	now, _ := p.list(ctx) // Docker need not run yet
	if others := where(now, func(c compose.Container) bool { return !p.inFolder(c) }); len(others) > 0 {
		return nil, fmt.Errorf("a project with the name %s already runs from %s; "+
			"use the Compose file there, or a directory with another name",
			p.Project, others[0].Config.Labels[compose.FolderLabel])
	}
	return p.hostWarnings(ctx), p.compose.CheckVersions(ctx)
}

// readStaged reads the project as it will be after the files are written. Compose reads a temporary
// copy of the folder, so a release with broken files changes nothing on the host.
func (r *replacement) readStaged(ctx context.Context, in Installer) (err error) {
	if in.Project == "" {
		if in.Project, err = in.pinProject(ctx); err != nil {
			return because("Compose cannot read the present files, so the name of the project is not known", err)
		}
	}

	// Create the copy, after removing what an interrupted install has left.
	system := stagedSystem{in.System, in.path(stageFolder)}
	defer func() { _ = os.RemoveAll(system.place) }()
	if err := os.RemoveAll(system.place); err != nil {
		return public(err)
	}
	if err := r.order.change.Stage(system.place); err != nil {
		return public(err)
	}

	// Point an installer at the copy.
	staged := in
	staged.System = system
	staged.Compose = system.place + in.Compose
	staged.Overrides = nil
	for _, file := range in.Overrides {
		staged.Overrides = append(staged.Overrides, system.place+file)
	}
	for _, file := range in.composeFiles() {
		if _, err := os.Stat(system.place + file); err != nil {
			return public(in.missingFile(file, r.order.Files))
		}
	}

	if err := r.readFiles(ctx, staged); err != nil {
		return err
	}
	if r.active, err = r.compose.Defined(ctx); err != nil {
		return err
	}

	// All later commands use the real folder.
	r.Installer = in
	r.compose = r.compose.At(in.System, in.projectFiles())
	return nil
}

// missingFile returns the error for a Compose file that the folder would lack after the change.
func (in Installer) missingFile(file, releaseFiles string) error {
	if _, err := os.Stat(file); err != nil {
		return fmt.Errorf("neither the release nor the host has %s", file)
	}

	problem := fmt.Sprintf("the release lacks %s, and the file on the host belongs to an earlier release; "+
		"add it with -files", file)

	// The journal has the host's original files. Only a retired service no longer needs them.
	signed, err := in.loadSigned()
	if retired := err == nil && !signed.Active && releaseFiles == ""; retired {
		problem += ", or delete " + in.path(journalFile) + " on the host to keep the present files as its own"
	}
	return errors.New(problem)
}

// pinProject records the name of a project that 0.5.0 has set up. With another "name:", a release
// would get empty volumes.
func (in Installer) pinProject(ctx context.Context) (string, error) {
	if in.AwaitsFiles() {
		in.Project = in.FolderProject()
	} else {
		p, err := in.readProject(ctx)
		if err != nil {
			return "", err
		}
		in.Project = p.Project
	}
	return in.Project, public(in.SaveProject())
}

// runningTag returns the release with which the present files run, or "".
func (r *replacement) runningTag(present compose.Services) string {
	for _, s := range present.Released() {
		prefix, suffix, _ := strings.Cut(s.Image, compose.Marker)
		for _, c := range r.before.Of(s.Name) {
			tag := strings.TrimSuffix(strings.TrimPrefix(c.Config.Image, prefix), suffix)
			if s.ImageOf(tag) == c.Config.Image && api.CheckRelease(tag) == nil {
				return tag
			}
		}
	}
	return ""
}

// createdBy returns the containers that a deploy has created, and that may so have its secrets.
func createdBy(list compose.Containers, rollout string, s state) compose.Containers {
	return where(list, func(c compose.Container) bool {
		return s.changedBy(rollout) && !c.Created.Before(s.Attempt.Began)
	})
}

// removeContainers stops and removes containers. Their volumes stay.
func (in Installer) removeContainers(ctx context.Context, list compose.Containers) error {
	if len(list) == 0 {
		return nil
	}
	err := in.System.Run(ctx, docker(append([]string{"stop"}, list.IDs()...)...))
	if err == nil {
		err = in.System.Run(ctx, docker(append([]string{"rm"}, list.IDs()...)...))
	}
	return because("the containers of the failed release cannot be removed", err)
}

// removeWithdrawn ends a first release on a host where nothing ran before it.
func (in Installer) removeWithdrawn(ctx context.Context, rollout string, s state) error {
	now, err := in.listContainers(ctx, compose.ProjectLabel, s.Attempt.Project)
	if err != nil {
		return err
	}
	return in.removeContainers(ctx, createdBy(now, rollout, s))
}
