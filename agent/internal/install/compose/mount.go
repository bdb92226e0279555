package compose

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Mount is a path of the host, the name of a volume, or "" for an anonymous volume.
type Mount struct {
	Source   string
	ReadOnly bool
}

// Mounts returns the volumes and files of a service by their path in the container.
func (p Project) Mounts(name string) map[string]Mount { return p.mounts(name, nil) }

// mounts ends a cycle of volumes_from, which Compose 1 refuses only at the start.
func (p Project) mounts(serviceName string, heirs []string) map[string]Mount {
	if slices.Contains(heirs, serviceName) {
		return nil
	}
	def := at(p.config, "services", serviceName)
	all := map[string]Mount{}
	for _, from := range listAt(def, "volumes_from") {
		name, mode, _ := strings.Cut(strings.TrimPrefix(textAt(from), "service:"), ":")
		for target, m := range p.mounts(name, append(heirs, serviceName)) {
			all[target] = Mount{m.Source, m.ReadOnly || mode == "ro"}
		}
	}
	for _, v := range listAt(def, "volumes") {
		target := cmp.Or(textAt(v), textAt(v, "target"))
		m := Mount{textAt(v, "source"), textAt(v, "read_only") == "true"}
		if parts := strings.Split(textAt(v), ":"); len(parts) > 1 {
			target, m = parts[1], Mount{parts[0], slices.Contains(strings.Split(parts[len(parts)-1], ","), "ro")}
		}
		if _, named := treeAt(p.config, "volumes")[m.Source]; named {
			m.Source = p.resourceName("volumes", m.Source)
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

// Attachment is a mount that a container has.
type Attachment struct {
	Type, Name, Source, Destination string
	RW                              bool
	// Folder means that Source is a folder. Docker does not report that.
	Folder bool `json:"-"`
}

var anonymousVolume = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[0-9a-f]{64}$`) })

// Target returns its path in the container.
func (a Attachment) Target() string { return filepath.Clean(a.Destination) }

// Origin returns what Mount.Source would be.
func (a Attachment) Origin() string {
	return anonymousVolume().ReplaceAllString(cmp.Or(a.Name, a.Source), "")
}

// HasData reports whether the container can store files there.
func (a Attachment) HasData() bool { return a.RW && (a.Type == "volume" || a.Folder) }
