package install

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
	"github.com/gossip/gossip/agent/internal/install/plan"
)

// expectedOfEarlier derives what 0.5.0 has started, which has saved only the release. The files count
// if they are older than its record. Otherwise only the containers count, so a missing one is not noticed.
func (in Installer) expectedOfEarlier(ctx context.Context, release string) (*observe.Expected, error) {
	info, err := os.Stat(in.path(recordFile))
	if err != nil {
		return nil, err
	}
	if err := in.dockerRuns(ctx); err != nil {
		return nil, err
	}
	now, err := in.listContainers(ctx, compose.FolderLabel, in.folder())
	if err != nil {
		return nil, err
	}
	now = where(now, func(c compose.Container) bool { return slices.Contains(c.Files(), in.Compose) })
	in.Overrides = nil
	p, err := in.readProject(ctx)
	// 0.5.0 has replaced no service for its profile or its label.
	list := where(p.all, func(s compose.Service) bool { return !s.HasProfile })
	for i := range list {
		list[i].Replace = false
	}
	if err != nil || in.editedSince(info.ModTime()) {
		list = servicesOfContainers(now, list, release, info.ModTime())
		if len(list) == 0 {
			return nil, ctx.Err()
		}
		p.Project = now.Of(list[0].Name)[0].Config.Labels[compose.ProjectLabel]
	}
	installed := plan.Decide(plan.Input{Wanted: list})
	e := &observe.Expected{Release: release, Project: p.Project}
	e.Services, e.Others = installed.Expected(plan.Outcome{
		Release:    release,
		Port:       in.Port,
		Containers: now,
		WasHealthy: now.Verdicts(),
	})
	return e, ctx.Err()
}

func (in Installer) editedSince(when time.Time) bool {
	return slices.ContainsFunc(append(in.projectFiles().References(), compose.Reference{Path: in.Compose}, compose.Reference{Path: in.envFile()}), func(r compose.Reference) bool {
		changed, err := changeTime(r.Path)
		return err != nil || changed.After(when)
	})
}

// servicesOfContainers returns the services whose containers have a release, or have got another one
// since its install. inFiles may have been edited.
func servicesOfContainers(now compose.Containers, inFiles compose.Services, release string, installed time.Time) (list compose.Services) {
	for _, name := range now.Services() {
		own := where(now.Of(name), compose.Container.Started)
		if len(own) == 0 {
			continue
		}
		c := own[0]
		s := compose.Service{Name: name}
		if found := inFiles.Named(name); len(found) > 0 {
			s = found[0]
		} else if !c.Runs() {
			continue
		}
		repository, tagged := strings.CutSuffix(c.Config.Image, ":"+release)
		switch {
		case s.Released() && (s.ImageOf(release) == c.Config.Image || c.Created.After(installed) && compose.Matches(s.Image, c.Config.Image)):
		case tagged && s.Image != c.Config.Image:
			s.Image = repository + ":" + compose.Marker
		default:
			continue
		}
		s.Replicas = len(own)
		s.Needs = nil
		list = append(list, s)
	}
	return list
}
