package compose

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

// Mount is a path of the host, the name of a volume, or "" for an anonymous volume.
type Mount struct {
	Source   string
	ReadOnly bool
}

// Mounts returns the volumes and files of a service by their path in the container.
func (p Project) Mounts(serviceName string) map[string]Mount {
	def, all := at(p.config, "services", serviceName), map[string]Mount{}
	for _, from := range listAt(def, "volumes_from") { // Compose refuses a cycle
		name, mode, _ := strings.Cut(strings.TrimPrefix(textAt(from), "service:"), ":")
		for target, m := range p.Mounts(name) {
			all[target] = Mount{m.Source, m.ReadOnly || mode == "ro"}
		}
	}
	for _, v := range listAt(def, "volumes") {
		target, m := cmp.Or(textAt(v), textAt(v, "target")), Mount{textAt(v, "source"), textAt(v, "read_only") == "true"}
		if parts := strings.Split(textAt(v), ":"); len(parts) > 1 {
			target, m = parts[1], Mount{parts[0], slices.Contains(strings.Split(parts[len(parts)-1], ","), "ro")}
		}
		if volume, named := treeAt(p.config, "volumes")[m.Source]; named {
			m.Source = cmp.Or(textAt(volume, "name"), textAt(volume, "external", "name"), p.Name+"_"+m.Source)
		}
		if kind := textAt(v, "type"); kind == "" || kind == "bind" || kind == "volume" {
			all[filepath.Clean(unescape(target))] = Mount{unescape(m.Source), m.ReadOnly}
		}
	}
	for kind, dir := range map[string]string{"secrets": "/run/secrets", "configs": "/"} {
		for _, item := range listAt(def, kind) {
			name := cmp.Or(textAt(item), textAt(item, "source"))
			if file := textAt(p.config, kind, name, "file"); file != "" {
				all[absolute(dir, cmp.Or(textAt(item, "target"), name))] = Mount{unescape(file), true}
			}
		}
	}
	return all
}
