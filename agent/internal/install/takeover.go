package install

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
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
	nearby, _ := in.containers(ctx, folderLabel, in.folder()) // without Docker, nothing runs
	now, _ := p.list(ctx)
	now = where(now, container.runs)
	for _, c := range nearby {
		if name := c.Config.Labels[projectLabel]; len(now) == 0 && c.runs() && slices.Contains(c.files(), in.Compose) {
			return fmt.Errorf("%s runs as the project %s, but a deploy would start the project %s, with other volumes; add COMPOSE_PROJECT_NAME=%[2]s to %[4]s",
				in.Compose, name, p.Project, in.envFile())
		}
	}
	var changes, files []string
	for _, c := range now {
		if !p.inFolder(c) {
			return fmt.Errorf("a project with the name %s already runs from %s; use the Compose file there, or give the new project another 'name:'",
				p.Project, c.Config.Labels[folderLabel])
		}
		if len(p.all.named(c.service())) == 0 {
			continue
		}
		base, err := in.image(ctx, c.Image)
		if err != nil {
			return err
		}
		if found := append(p.changedMounts(c, base), p.changedVariables(c, base)...); len(found) > 0 {
			changes = append(changes, c.service()+" ("+strings.Join(found, ", ")+")")
			files = append(files, without(c.files(), slices.Concat(in.composeFiles(), files, []string{in.path(savedConfigFile)}))...)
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

func (p project) inFolder(c container) bool {
	dir := c.Config.Labels[folderLabel]
	return dir == "" || samePath(dir, p.folder())
}

func samePath(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return filepath.Clean(a) == filepath.Clean(b) || errX == nil && errY == nil && os.SameFile(x, y)
}

// unescape reverses what "compose config" does to a value.
func unescape(text string) string { return strings.ReplaceAll(text, "$$", "$") }

func (p project) changedVariables(c container, base image) []string {
	have, want := parseVariables(c.Config.Env), parseVariables(base.Config.Env)
	for name, value := range treeAt(p.config, "services", c.service(), "environment") {
		if _, set := have[name]; value != nil {
			want[name] = unescape(textAt(value))
		} else if !set {
			delete(want, name)
		}
	}
	delete(have, "RELEASE")
	delete(want, "RELEASE")
	return changedKeys("variable ", want, have, matches)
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

// mount is a path of the host, the name of a volume, or "" for an anonymous volume.
type mount struct {
	source   string
	readOnly bool
}

var anonymousVolume = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[0-9a-f]{64}$`) })

func (m mount) hasSource(source string) bool {
	return matches(m.source, source) || filepath.IsAbs(m.source) && samePath(m.source, source)
}

func (p project) changedMounts(c container, base image) []string {
	have, want := map[string]mount{}, p.mounts(c.service())
	inherits := at(p.config, "services", c.service(), "volumes_from") != nil
	for _, m := range c.Mounts {
		target, source := filepath.Clean(m.Destination), anonymousVolume().ReplaceAllString(cmp.Or(m.Name, m.Source), "")
		_, declared := want[target]
		ofImage := slices.ContainsFunc(slices.Collect(maps.Keys(base.Config.Volumes)), func(v string) bool { return filepath.Clean(v) == target })
		if kept := source == "" && (ofImage || inherits); (m.Type == "bind" || m.Type == "volume") && (declared || !kept) {
			have[target] = mount{source, !m.RW}
		}
	}
	return changedKeys("mount ", want, have, func(a, b mount) bool {
		return a.readOnly == b.readOnly && a.hasSource(b.source)
	})
}

// mounts returns the volumes and files of a service by their path in the container.
func (p project) mounts(service string) map[string]mount {
	def, all := at(p.config, "services", service), map[string]mount{}
	for _, from := range listAt(def, "volumes_from") { // Compose refuses a cycle
		name, mode, _ := strings.Cut(strings.TrimPrefix(textAt(from), "service:"), ":")
		for target, m := range p.mounts(name) {
			all[target] = mount{m.source, m.readOnly || mode == "ro"}
		}
	}
	for _, v := range listAt(def, "volumes") {
		target, m := cmp.Or(textAt(v), textAt(v, "target")), mount{textAt(v, "source"), textAt(v, "read_only") == "true"}
		if parts := strings.Split(textAt(v), ":"); len(parts) > 1 {
			target, m = parts[1], mount{parts[0], slices.Contains(strings.Split(parts[len(parts)-1], ","), "ro")}
		}
		if volume, named := treeAt(p.config, "volumes")[m.source]; named {
			m.source = cmp.Or(textAt(volume, "name"), textAt(volume, "external", "name"), p.Project+"_"+m.source)
		}
		if kind := textAt(v, "type"); kind == "" || kind == "bind" || kind == "volume" {
			all[filepath.Clean(unescape(target))] = mount{unescape(m.source), m.readOnly}
		}
	}
	for kind, dir := range map[string]string{"secrets": "/run/secrets", "configs": "/"} {
		for _, item := range listAt(def, kind) {
			name := cmp.Or(textAt(item), textAt(item, "source"))
			if file := textAt(p.config, kind, name, "file"); file != "" {
				all[absolute(dir, cmp.Or(textAt(item, "target"), name))] = mount{unescape(file), true}
			}
		}
	}
	return all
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
