package install

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// CheckTakeover checks that deploys can take over the containers that the user has started. It
// returns an error if they have other mounts or variables than an install would give them, or
// belong to another project. The error names variables, but never their values.
func (in Installer) CheckTakeover(ctx context.Context) error {
	if in.Compose == "" {
		return nil
	}
	p, err := in.readProject(ctx)
	if err != nil {
		return err
	}

	nearby, _ := in.listContainers(ctx, compose.FolderLabel, in.folder()) // without Docker, nothing runs
	running, _ := p.list(ctx)
	running = where(running, compose.Container.Runs)

	// If nothing runs under the name of the project, the same file may run under another name.
	for _, c := range nearby {
		if len(running) == 0 && c.Runs() && slices.Contains(c.Files(), in.Compose) {
			name := c.Config.Labels[compose.ProjectLabel]
			return fmt.Errorf("%s runs as the project %s, but a deploy would start the project %s, with other volumes; "+
				"add COMPOSE_PROJECT_NAME=%[2]s to %[4]s",
				in.Compose, name, p.Project, in.envFile())
		}
	}

	// Compare each container with its service. If one differs, note the further Compose files that
	// it was started with, which are the likely cause.
	var changes, extraFiles []string
	for _, c := range running {
		if !p.inFolder(c) {
			return fmt.Errorf("a project with the name %s already runs from %s; "+
				"use the Compose file there, or give the new project another 'name:'",
				p.Project, c.Config.Labels[compose.FolderLabel])
		}
		if len(p.active.Named(c.Service())) == 0 {
			continue // a deploy would not start this service
		}

		base, err := in.image(ctx, c.Image)
		if err != nil {
			return err
		}
		found := append(p.changedMounts(c, base), p.changedVariables(c, base)...)
		if len(found) > 0 {
			changes = append(changes, c.Service()+" ("+strings.Join(found, ", ")+")")
			known := slices.Concat(in.composeFiles(), extraFiles, []string{in.path(savedConfigFile)})
			extraFiles = append(extraFiles, without(c.Files(), known)...)
		}
	}
	if len(changes) == 0 {
		return ctx.Err()
	}

	remedy := "put what they need into the Compose file or " + in.envFile()
	if len(extraFiles) > 0 {
		remedy = "they were started with further files, so add '-compose " + strings.Join(extraFiles, " -compose ") + "'"
	}
	return fmt.Errorf("the running containers differ from what a deploy would start: %s; %s",
		strings.Join(slices.Compact(changes), ", "), remedy)
}

// inFolder reports whether a container was started from the folder of the project, or names none.
func (p project) inFolder(c compose.Container) bool {
	dir := c.Config.Labels[compose.FolderLabel]
	return dir == "" || samePath(dir, p.folder())
}

func samePath(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	sameFile := errX == nil && errY == nil && os.SameFile(x, y)
	return sameFile || filepath.Clean(a) == filepath.Clean(b)
}

// changedVariables names the variables, other than RELEASE, that a new container would get
// differently. base is the image of c, which provides the defaults.
func (p project) changedVariables(c compose.Container, base image) []string {
	have := parseVariables(c.Config.Env)
	want := parseVariables(base.Config.Env)
	for name, value := range p.compose.Environment(c.Service()) {
		if value != nil {
			want[name] = *value
		} else if _, set := have[name]; !set { // it has no value in the files, nor in the container
			delete(want, name)
		}
	}

	delete(have, "RELEASE")
	delete(want, "RELEASE")
	return changedKeys("variable ", want, have, compose.Matches)
}

func parseVariables(list []string) map[string]string {
	vars := map[string]string{}
	for _, item := range list {
		if name, value, ok := strings.Cut(item, "="); ok {
			vars[name] = value
		}
	}
	return vars
}

func hasSource(m compose.Mount, source string) bool {
	return compose.Matches(m.Source, source) || filepath.IsAbs(m.Source) && samePath(m.Source, source)
}

// changedMounts names the mounts in which the running container c differs from its service in the
// Compose files. base is the image of c.
func (p project) changedMounts(c compose.Container, base image) []string {
	have := map[string]compose.Mount{}
	want := p.compose.Mounts(c.Service())
	inherits := p.active.Named(c.Service())[0].InheritsVolumes
	for _, m := range c.Mounts {
		if m.Type != "bind" && m.Type != "volume" {
			continue
		}

		target := m.Target()
		source := m.Origin()
		_, declared := want[target]

		// An anonymous volume from the image or from volumes_from need not be in the files.
		implicit := source == "" && (base.hasVolume(target) || inherits)
		if declared || !implicit {
			have[target] = compose.Mount{Source: source, ReadOnly: !m.RW}
		}
	}

	return changedKeys("mount ", want, have, func(a, b compose.Mount) bool {
		return a.ReadOnly == b.ReadOnly && hasSource(a, b.Source)
	})
}

// changedKeys returns the sorted keys at which two maps differ, each with a prefix.
func changedKeys[V any](prefix string, want, have map[string]V, same func(want, have V) bool) (list []string) {
	both := maps.Clone(want)
	maps.Copy(both, have)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		a, wanted := want[key]
		b, present := have[key]
		if wanted != present || !same(a, b) {
			list = append(list, prefix+key)
		}
	}
	return list
}
