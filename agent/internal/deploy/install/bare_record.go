package install

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/install/plan"
)

// expectedOfBareRecord reconstructs which services an install by version 0.5.0 has started, because that
// version saved only the release. It uses the Compose files, unless they are unreadable or were edited
// after the install. Then it uses the existing containers, so a missing container is not noticed, and
// the result is nil if no container belongs to a service of the release.
func (in Installer) expectedOfBareRecord(ctx context.Context, release string) (*observe.Expected, error) {
	info, err := os.Stat(in.path(recordFile))
	if err != nil {
		return nil, err
	}

	if err := in.checkDockerRuns(ctx); err != nil {
		return nil, err
	}
	containers, err := in.listContainers(ctx, compose.FolderLabel, in.folder())
	if err != nil {
		return nil, err
	}
	containers = where(containers, func(c compose.Container) bool { return slices.Contains(c.Files(), in.Compose) })

	in.Overrides = nil // version 0.5.0 has used only one Compose file
	p, readErr := in.readProject(ctx)

	// For version 0.5.0, neither a profile nor ReplaceLabel was a reason to replace a service. So
	// leave out the services with a profile, and ignore the label.
	list := where(p.active, func(s compose.Service) bool { return !s.HasProfile })
	for i := range list {
		list[i].Replace = false
	}

	if readErr != nil || in.editedSince(info.ModTime()) {
		list = servicesOfContainers(containers, list, release, info.ModTime())
		if len(list) == 0 {
			return nil, ctx.Err()
		}
		p.Project = containers.Of(list[0].Name)[0].Config.Labels[compose.ProjectLabel]
	}

	// Plan an install of these services, only to learn what it would expect to run afterwards.
	installed := plan.Decide(plan.Input{Wanted: list})
	e := &observe.Expected{Release: release, Project: p.Project}
	e.Services, e.Others = installed.Expected(plan.Outcome{
		Release:    release,
		Port:       in.Port,
		Containers: containers,
		WasHealthy: containers.Verdicts(),
	})
	return e, ctx.Err()
}

// editedSince reports whether a file of the project has changed after a time. A file whose change
// time cannot be read counts as changed.
func (in Installer) editedSince(when time.Time) bool {
	files := in.projectFiles().References()
	files = append(files, compose.Reference{Path: in.Compose}, compose.Reference{Path: in.envFile()})
	return slices.ContainsFunc(files, func(r compose.Reference) bool {
		changed, err := changeTime(r.Path)
		return err != nil || changed.After(when)
	})
}

// servicesOfContainers derives the services of a release from the containers, because the files
// may have been edited since its install. It returns the services whose containers have the
// release, or have got another release since. inFiles has the services of the present files.
func servicesOfContainers(
	containers compose.Containers, inFiles compose.Services, release string, installed time.Time,
) (list compose.Services) {
	for _, name := range containers.Services() {
		own := where(containers.Of(name), compose.Container.Started)
		if len(own) == 0 {
			continue
		}

		c := own[0]
		s := compose.Service{Name: name}
		if found := inFiles.Named(name); len(found) > 0 {
			s = found[0]
		} else if !c.Runs() {
			continue // it is stopped, and the files lack it
		}

		// s.Released means that the image in the files contains ${RELEASE}. In s.Image, compose.Marker
		// stands for that variable.
		repository, tagged := strings.CutSuffix(c.Config.Image, ":"+release)
		switch {
		case s.Released() && s.ImageOf(release) == c.Config.Image:
			// The container has the release, and the image in the files is right.
		case s.Released() && c.Created.After(installed) && compose.Matches(s.Image, c.Config.Image):
			// It was recreated with another release after the install. The files are right here, too.
		case tagged && s.Image != c.Config.Image:
			// Its tag is the release, but the files name another image. Take that of the container.
			s.Image = repository + ":" + compose.Marker
		default:
			continue // its image does not depend on the release
		}

		s.Replicas = len(own)
		s.Needs = nil
		list = append(list, s)
	}
	return list
}
