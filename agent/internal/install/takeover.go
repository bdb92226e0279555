package install

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/install/compose"
)

// CheckTakeover returns an error if the containers that run have other mounts or variables than an
// install would give them, or another project. It has no values of variables.
func (in Installer) CheckTakeover(ctx context.Context) error {
	if in.Compose == "" {
		return nil
	}
	p, err := in.readProject(ctx)
	if err != nil {
		return err
	}
	nearby, _ := in.listContainers(ctx, compose.FolderLabel, in.folder()) // without Docker, nothing runs
	now, _ := p.list(ctx)
	now = where(now, compose.Container.Runs)
	for _, c := range nearby {
		if name := c.Config.Labels[compose.ProjectLabel]; len(now) == 0 && c.Runs() && slices.Contains(c.Files(), in.Compose) {
			return fmt.Errorf("%s runs as the project %s, but a deploy would start the project %s, with other volumes; add COMPOSE_PROJECT_NAME=%[2]s to %[4]s",
				in.Compose, name, p.Project, in.envFile())
		}
	}
	var changes, files []string
	for _, c := range now {
		if !p.inFolder(c) {
			return fmt.Errorf("a project with the name %s already runs from %s; use the Compose file there, or give the new project another 'name:'",
				p.Project, c.Config.Labels[compose.FolderLabel])
		}
		if len(p.all.Named(c.Service())) == 0 {
			continue
		}
		base, err := in.image(ctx, c.Image)
		if err != nil {
			return err
		}
		if found := append(p.changedMounts(c, base), p.changedVariables(c, base)...); len(found) > 0 {
			changes = append(changes, c.Service()+" ("+strings.Join(found, ", ")+")")
			files = append(files, without(c.Files(), slices.Concat(in.composeFiles(), files, []string{in.path(savedConfigFile)}))...)
		}
	}
	if len(changes) == 0 {
		return ctx.Err()
	}
	remedy := "put what they need into the Compose file or " + in.envFile()
	if len(files) > 0 {
		remedy = "they were started with further files, so add '-compose " + strings.Join(files, " -compose ") + "'"
	}
	return fmt.Errorf("the running containers differ from what a deploy would start: %s; %s", strings.Join(slices.Compact(changes), ", "), remedy)
}

func (p project) inFolder(c compose.Container) bool {
	dir := c.Config.Labels[compose.FolderLabel]
	return dir == "" || samePath(dir, p.folder())
}

func samePath(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return filepath.Clean(a) == filepath.Clean(b) || errX == nil && errY == nil && os.SameFile(x, y)
}

func (p project) changedVariables(c compose.Container, base image) []string {
	have := parseVariables(c.Config.Env)
	want := parseVariables(base.Config.Env)
	for name, value := range p.compose.Environment(c.Service()) {
		if _, set := have[name]; value != nil {
			want[name] = *value
		} else if !set {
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

func (p project) changedMounts(c compose.Container, base image) []string {
	have := map[string]compose.Mount{}
	want := p.compose.Mounts(c.Service())
	inherits := p.all.Named(c.Service())[0].InheritsVolumes
	for _, m := range c.Mounts {
		target := m.Target()
		source := m.Origin()
		_, declared := want[target]
		ofImage := slices.ContainsFunc(slices.Collect(maps.Keys(base.Config.Volumes)), func(v string) bool {
			return filepath.Clean(v) == target
		})
		if kept := source == "" && (ofImage || inherits); (m.Type == "bind" || m.Type == "volume") && (declared || !kept) {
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
		if b, present := have[key]; wanted != present || !same(a, b) {
			list = append(list, prefix+key)
		}
	}
	return list
}
