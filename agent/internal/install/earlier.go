package install

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/install/observe"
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
	now, err := in.containers(ctx, folderLabel, in.folder())
	if err != nil {
		return nil, err
	}
	now = where(now, func(c container) bool { return slices.Contains(c.files(), in.Compose) })
	in.Overrides = nil
	p, err := in.readProject(ctx)
	// 0.5.0 has replaced no service for its profile or its label.
	list := where(p.all, func(s service) bool { return at(p.config, "services", s.Name, "profiles") == nil })
	for i := range list {
		list[i].Replace = false
	}
	if err != nil || in.editedSince(info.ModTime()) {
		list = servicesOfContainers(now, list, release, info.ModTime())
		if len(list) == 0 {
			return nil, ctx.Err()
		}
		p.Project = now.of(list[0].Name)[0].Config.Labels[projectLabel]
	}
	return &observe.Expected{Release: release, Project: p.Project, Services: list.expected(release, in.Port, now, now.verdicts())}, ctx.Err()
}

func (in Installer) editedSince(when time.Time) bool {
	return slices.ContainsFunc(append(in.references(), reference{path: in.Compose}, reference{path: in.envFile()}), func(r reference) bool {
		changed, err := changeTime(r.path)
		return err != nil || changed.After(when)
	})
}

// servicesOfContainers returns the services whose containers have a release, or have got another one
// since its install. inFiles may have been edited.
func servicesOfContainers(now containers, inFiles services, release string, installed time.Time) (list services) {
	for _, name := range now.services() {
		own := where(now.of(name), container.started)
		if len(own) == 0 {
			continue
		}
		c, s := own[0], service{Name: name}
		if found := inFiles.named(name); len(found) > 0 {
			s = found[0]
		} else if !c.runs() {
			continue
		}
		repository, tagged := strings.CutSuffix(c.Config.Image, ":"+release)
		switch {
		case s.released() && (s.image(release) == c.Config.Image || c.Created.After(installed) && matches(s.Image, c.Config.Image)):
		case tagged && s.Image != c.Config.Image:
			s.Image = repository + ":" + marker
		default:
			continue
		}
		s.Replicas, s.Needs = len(own), nil
		list = append(list, s)
	}
	return list
}
