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
	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/protocol"
)

// This file has what an install with Compose does in addition if files come or go.

const (
	stageFolder = ".stage"
	// unsetVariable has no name, because that may be the rest of a password.
	unsetVariable = "Compose has replaced a variable that is not set with nothing; if a password has a $, put it in single quotes in an env file, or write $$ in a Compose file"
)

// stagedSystem lets a staged copy look like the folder itself.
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
	return cmp.Or(strings.TrimLeft(compose.NormalName(filepath.Base(filepath.Dir(s.Compose))), "-_"), compose.NormalName(s.Service))
}

// CheckAwaiting is Check and CheckTakeover for a project that has no files yet.
func (in Installer) CheckAwaiting(ctx context.Context) (warnings []string, err error) {
	p, err := in.openProject(ctx, compose.Find)
	if err != nil {
		return nil, err
	}
	now, _ := p.list(ctx) // Docker need not run yet
	if others := where(now, func(c compose.Container) bool { return !p.inFolder(c) }); len(others) > 0 {
		return nil, fmt.Errorf("a project with the name %s already runs from %s; use the Compose file there, or a folder with another name",
			p.Project, others[0].Config.Labels[compose.FolderLabel])
	}
	return p.hostWarnings(ctx), p.compose.CheckVersions(ctx)
}

// readStaged reads the project as it will be after the files are written.
func (r *replacement) readStaged(ctx context.Context, in Installer) (err error) {
	if in.Project == "" {
		if in.Project, err = in.pinProject(ctx); err != nil {
			return because("Compose cannot read the present files, so the name of the project is not known", err)
		}
	}
	system := stagedSystem{in.System, in.path(stageFolder)}
	defer func() { _ = os.RemoveAll(system.place) }()
	if err := os.RemoveAll(system.place); err != nil {
		return public(err)
	}
	if err := r.order.change.Stage(system.place); err != nil {
		return public(err)
	}
	staged := in
	staged.System, staged.Compose, staged.Overrides = system, system.place+in.Compose, nil
	for _, file := range in.Overrides {
		staged.Overrides = append(staged.Overrides, system.place+file)
	}
	for _, file := range in.composeFiles() {
		if _, err := os.Stat(system.place + file); err != nil {
			return public(fmt.Errorf("neither the release nor the host has %s", file))
		}
	}
	if err := r.readFiles(ctx, staged); err != nil {
		return err
	}
	if r.compose.LacksVariable(ctx, r.order.Release) {
		r.warn(unsetVariable)
	}
	r.Installer = in
	r.compose = r.compose.At(in.System, in.projectFiles())
	return nil
}

// pinProject records the name of a project that 0.5.0 has set up. With another "name:", a release
// would get empty volumes.
func (in Installer) pinProject(ctx context.Context) (string, error) {
	if in.AwaitsFiles() {
		in.Project = in.FolderProject()
	} else if p, err := in.readProject(ctx); err == nil {
		in.Project = p.Project
	} else {
		return "", err
	}
	return in.Project, public(in.SaveProject())
}

// checkChange refuses files that endanger a container, or warns about them.
func (r *replacement) checkChange(ctx context.Context) error {
	if r.order.change == nil {
		return nil
	}
	if r.order.Files != "" && !r.state.signed.Active {
		r.state.signed.Ran = r.runningTag(ctx)
	}
	if r.order.Purpose == protocol.ForRollback {
		r.failed = createdBy(r.before, r.order.Rollout, *r.state)
		return nil
	}
	for i, s := range r.all { // the label may have come with the release that is undone
		if last := r.state.Last.Services.Named(s.Name); r.order.Purpose == protocol.ForUndo && len(last) > 0 && last[0].Replace {
			r.all[i].Replace = true
		}
	}
	for _, c := range r.before.Of(r.all.Names()...) {
		switch problem, remedy := r.endangers(c); {
		case problem == "" || slices.Contains(r.warnings, problem):
		case r.order.refusable():
			return public(fmt.Errorf("%s; %s, or use -force", problem, remedy))
		default:
			r.warn("%s", problem)
		}
	}
	return nil
}

// endangers returns "" unless a container would lose its data, or keep outdated settings.
func (r *replacement) endangers(c compose.Container) (problem, remedy string) {
	name := c.Service()
	wanted, stays := r.compose.Mounts(name), len(r.all.Replaced().Named(name)) == 0 && c.Runs()
	for _, m := range c.Mounts {
		info, err := os.Stat(m.Source)
		hasData := m.Type == "volume" || m.Type == "bind" && m.RW && err == nil && info.IsDir()
		source := anonymousVolume().ReplaceAllString(cmp.Or(m.Name, m.Source), "")
		if next, ok := wanted[filepath.Clean(m.Destination)]; ok && hasData && !hasSource(next, source) {
			return "the release gives a volume of " + name + " another source, without the present data", "keep the source"
		}
		if stays && m.Type == "bind" && r.changesBelow(m.Source) {
			return "the release changes a file that " + name + " mounts, but no deploy replaces that container", `give it the label gossip.replace: "true"`
		}
	}
	if last := r.state.Last.Services.Named(name); stays && r.order.refusable() && len(last) > 0 && last[0].Hash != r.all.Named(name)[0].Hash {
		return "the release changes the definition of " + name + ", but no deploy replaces that container", `give it the label gossip.replace: "true"`
	}
	return "", ""
}

// changesBelow ignores the parents of the folder, which monitors mount, and .env, which each tag changes.
func (r *replacement) changesBelow(source string) bool {
	return slices.ContainsFunc(r.order.change.Differing, func(name string) bool {
		for ; !samePath(source, filepath.Join(r.folder(), name)); name = filepath.Dir(name) {
			if name == "." || name == ".env" {
				return false
			}
		}
		return true
	})
}

// runningTag returns the release with which the present files run, or "".
func (r *replacement) runningTag(ctx context.Context) string {
	present, _ := r.readProject(ctx) // without it, there is nothing to return to
	for _, s := range present.all.Released() {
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

// createdBy returns the containers that may have the secrets of a deploy.
func createdBy(list compose.Containers, rollout string, s state) compose.Containers {
	return where(list, func(c compose.Container) bool { return s.changedBy(rollout) && !c.Created.Before(s.Attempt.Began) })
}

// removeContainers keeps their volumes.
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
