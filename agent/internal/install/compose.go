package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/safefile"
)

const (
	// keptReleases is the number of releases whose images stay, so that an undo needs no registry.
	keptReleases = 3
	// startWatch limits the wait for containers that crash at their start. Checks notice a later crash,
	// but cannot show its log.
	startWatch = 10 * time.Second

	// containerState leaves out those of "compose run". One that cannot start, as with a port in use,
	// stays "created", and has no log.
	containerState = `{{if eq (index .Config.Labels "com.docker.compose.oneoff") "False"}}` +
		`{{.Id}} {{index .Config.Labels "com.docker.compose.service"}} {{.State.Running}} {{ne .State.Status "created"}} ` +
		`{{.RestartCount}} {{.State.ExitCode}}{{end}}`
)

// images are those of a release that an install has pulled. Others belong to the user.
type images struct {
	Release string   `json:"release"`
	Pulled  []string `json:"pulled,omitempty"`
}

// replace recreates the containers of a release, and starts the others if they do not run.
func (p project) replace(ctx context.Context, release string, s *state) error {
	if err := p.storeRelease(release); err != nil {
		return err
	}
	up := func(services []string, options ...string) error {
		return p.System.Run(ctx, p.compose(release, slices.Concat([]string{"up", "--detach"}, options, services)...))
	}
	var failure error
	replaced := p.replaced()
	others := namesOf(slices.DeleteFunc(slices.Clone(p.all), func(s service) bool { return s.optional || slices.Contains(replaced, s.name) }))
	if len(others) > 0 {
		// Only an "up" of all services waits until a new database is healthy. Later, it would also wait for
		// the containers of the last release, which may be broken.
		if ids, _ := p.containers(ctx, release); len(ids) == 0 {
			failure = up(nil, "--no-recreate")
		} else if err := up(others, "--no-recreate"); err != nil {
			return err
		}
	}
	if failure == nil { // unlike "rm", a recreation keeps anonymous volumes
		failure = up(replaced, "--no-deps", "--force-recreate")
	}
	if err := p.watch(ctx, release, failure); err != nil {
		return err
	}
	p.prune(ctx, s)
	return nil
}

// pull takes tags as immutable, so that a rollback works while the registry is down.
func (p project) pull(ctx context.Context, release string, s *state) error {
	own := images{Release: release}
	at := slices.IndexFunc(s.Images, func(i images) bool { return i.Release == release })
	if at >= 0 {
		own = s.Images[at]
	}
	for _, service := range p.released {
		image := strings.ReplaceAll(service.image, marker, release)
		if _, err := p.System.Output(ctx, docker("image", "inspect", "--format", "{{.Id}}", "--", image)); err == nil {
			continue
		}
		if err := p.System.Run(ctx, docker("pull", "--quiet", "--", image)); err != nil {
			return err
		}
		if !slices.Contains(own.Pulled, image) {
			own.Pulled = append(own.Pulled, image)
		}
	}
	s.Images = slices.Insert(slices.DeleteFunc(s.Images, func(i images) bool { return i.Release == release }), 0, own)
	return nil
}

// storeRelease lets a later "docker compose up" by hand find the release.
func (p project) storeRelease(release string) error {
	old, err := os.ReadFile(p.envFile())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return safefile.Write(p.envFile(), []byte(withRelease(string(old), release)), safefile.Options{NewMode: 0o644})
}

// containers returns the IDs of those whose image has a release.
func (p project) containers(ctx context.Context, release string) ([]string, error) {
	ids, err := p.System.Output(ctx, p.compose(release, append([]string{"ps", "--all", "--quiet"}, namesOf(p.released)...)...))
	return strings.Fields(ids), err
}

// watch returns an error with the log of a container of the release if none runs, or if one has crashed.
// An open port ends the watch only for a single service: it says nothing about a worker. failure is
// the result of their start.
func (p project) watch(ctx context.Context, release string, failure error) error {
	listens := func() bool { return failure == nil && len(p.released) == 1 && p.System.Listens(ctx, p.Port) }
	if listens() {
		return nil
	}
	ids, err := p.containers(ctx, release)
	for end := time.Now().Add(startWatch); err == nil && len(ids) > 0 && !listens(); err = life.Sleep(ctx, 2*pollPause) {
		runs, crashed, last, err := p.inspect(ctx, ids)
		switch over := failure != nil || time.Now().After(end); {
		case err != nil:
			return cmp.Or(failure, err)
		case crashed.id != "" && (over || !runs): // also a migration on which the others depend
			return p.exited(ctx, crashed)
		case over:
			return failure
		case !runs:
			return p.exited(ctx, last)
		}
	}
	return cmp.Or(failure, err)
}

type container struct{ id, service string }

// inspect reports whether any of some containers runs, and returns one that has crashed, and the last.
func (p project) inspect(ctx context.Context, ids []string) (runs bool, crashed, last container, err error) {
	text, err := p.System.Output(ctx, docker(append([]string{"inspect", "--format", containerState}, ids...)...))
	for line := range strings.Lines(text) {
		var running, started bool
		var restarts, code int
		_, _ = fmt.Sscan(line, &last.id, &last.service, &running, &started, &restarts, &code)
		if runs = runs || running; started && (restarts > 0 || code != 0) {
			crashed = last
		}
	}
	return runs, crashed, last, err
}

// exited describes a container that does not run. The rollback deletes its log, so the end of that
// also goes to the journal.
func (p project) exited(ctx context.Context, c container) error {
	logs := docker("logs", "--tail", "50", c.id)
	logs.Stderr = true
	text, _ := p.System.Output(ctx, logs) // without a log, the cause is still true
	fmt.Fprint(p.Log, text)
	return fmt.Errorf("the container of %s has exited: %s", c.service, tail(text))
}

// prune removes the images that installs have pulled, except the latest. One that Docker refuses to
// remove is in use, and is tried again after the next install.
func (p project) prune(ctx context.Context, s *state) {
	for i := keptReleases; i < len(s.Images); i++ {
		s.Images[i].Pulled = slices.DeleteFunc(s.Images[i].Pulled, func(image string) bool {
			_, _ = p.System.Output(ctx, docker("image", "rm", "--", image))
			_, err := p.System.Output(ctx, docker("image", "inspect", "--format", "{{.Id}}", "--", image))
			return err != nil && ctx.Err() == nil
		})
	}
	if len(s.Images) > keptReleases {
		old := slices.DeleteFunc(s.Images[keptReleases:], func(i images) bool { return len(i.Pulled) == 0 })
		s.Images = s.Images[:keptReleases+len(old)]
	}
}
