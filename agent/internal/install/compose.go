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

	// containerState leaves out those of "compose run".
	containerState = `{{if eq (index .Config.Labels "com.docker.compose.oneoff") "False"}}` +
		`{{.Id}} {{.State.Running}} {{.RestartCount}} {{.State.ExitCode}}{{end}}`
)

// images are those of a release that an install has pulled. Others belong to the user.
type images struct {
	Release string   `json:"release"`
	Pulled  []string `json:"pulled,omitempty"`
}

// replace recreates the containers that have the release, and starts the others if they do not run.
func (p project) replace(ctx context.Context, release string, s *state) error {
	if err := p.storeRelease(release); err != nil {
		return err
	}
	var names []string
	for _, service := range p.released {
		names = append(names, service.name)
	}
	// Only an "up" of all services respects depends_on. Unlike "rm", a recreation keeps anonymous volumes.
	for _, args := range [][]string{
		{"up", "--no-start", "--no-recreate"},
		append([]string{"up", "--no-start", "--no-deps", "--force-recreate"}, names...),
		{"up", "--detach", "--no-recreate"},
	} {
		if err := p.System.Run(ctx, p.compose(release, args...)); err != nil {
			return err
		}
	}
	if err := p.watch(ctx, p.compose(release, append([]string{"ps", "--all", "--quiet"}, names...)...)); err != nil {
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

// watch returns an error with the log of a container if none runs, or if one keeps crashing. It ends
// early when the port of the service accepts connections. list prints the IDs of the containers.
func (p project) watch(ctx context.Context, list Command) error {
	if p.System.Listens(ctx, p.Port) {
		return nil
	}
	ids, err := p.System.Output(ctx, list)
	if err != nil {
		return err
	}
	containers := strings.Fields(ids)
	for end := time.Now().Add(startWatch); len(containers) > 0 && !p.System.Listens(ctx, p.Port); {
		text, err := p.System.Output(ctx, docker(append([]string{"inspect", "--format", containerState}, containers...)...))
		if err != nil {
			return err
		}
		runs, crashed, last := false, "", ""
		for line := range strings.Lines(text) {
			var id string
			var running bool
			var restarts, code int
			_, _ = fmt.Sscan(line, &id, &running, &restarts, &code)
			if runs, last = runs || running, cmp.Or(id, last); restarts > 0 || code != 0 {
				crashed = id
			}
		}
		switch over := time.Now().After(end); {
		case !runs, over && crashed != "":
			return p.exited(ctx, cmp.Or(crashed, last))
		case over:
			return nil
		}
		if err := life.Sleep(ctx, 2*pollPause); err != nil {
			return err
		}
	}
	return nil
}

// exited describes a container that does not run. The rollback deletes its log, so the end of that
// also goes to the journal.
func (p project) exited(ctx context.Context, container string) error {
	logs := docker("logs", "--tail", "50", container)
	logs.Stderr = true
	text, _ := p.System.Output(ctx, logs) // without a log, the cause is still true
	fmt.Fprint(p.Log, text)
	return errors.New("the container has exited: " + tail(text))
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
