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

// SourceOf returns its source in a release.
func (m Mount) SourceOf(release string) string { return strings.ReplaceAll(m.Source, Marker, release) }

// Mounts returns the volumes and files of a service by their path in the container.
func (p Project) Mounts(name string) map[string]Mount { return p.mounts(name, nil) }

// mounts returns the mounts of a service by their path in the container. It calls itself for each
// service in volumes_from. heirs has the services of the outer calls, to detect a cycle: Compose 1
// rejects a cycle only when it starts the containers.
func (p Project) mounts(serviceName string, heirs []string) map[string]Mount {
	if slices.Contains(heirs, serviceName) {
		return nil
	}
	def := at(p.config, "services", serviceName)
	all := map[string]Mount{}

	// The mounts of other services, as in "service:NAME:ro".
	for _, from := range listAt(def, "volumes_from") {
		name, mode, _ := strings.Cut(strings.TrimPrefix(textAt(from), "service:"), ":")
		for target, m := range p.mounts(name, append(heirs, serviceName)) {
			all[target] = Mount{Source: m.Source, ReadOnly: m.ReadOnly || mode == "ro"}
		}
	}

	// Its own volumes and paths of the host. Other types, such as tmpfs, are left out.
	for _, v := range listAt(def, "volumes") {
		target, m := parseVolume(v)
		if _, named := treeAt(p.config, "volumes")[m.Source]; named {
			m.Source = p.resourceName("volumes", m.Source)
		}
		if kind := textAt(v, "type"); kind == "" || kind == "bind" || kind == "volume" {
			all[filepath.Clean(unescape(target))] = Mount{Source: unescape(m.Source), ReadOnly: m.ReadOnly}
		}
	}

	// Compose mounts the secrets and configs that come from files. Each kind has a default folder.
	for kind, dir := range map[string]string{"secrets": "/run/secrets", "configs": "/"} {
		for _, item := range listAt(def, kind) {
			name := cmp.Or(textAt(item), textAt(item, "source"))
			if file := textAt(p.config, kind, name, "file"); file != "" {
				target := absolute(dir, cmp.Or(textAt(item, "target"), name))
				all[target] = Mount{Source: unescape(file), ReadOnly: true}
			}
		}
	}
	return all
}

// Misspells reports whether a service lists a volume at a clean path in a form that Compose has not
// cleaned. Compose then does not find the old container's volume.
func (p Project) Misspells(service, target string) bool {
	return slices.ContainsFunc(listAt(at(p.config, "services", service), "volumes"), func(item any) bool {
		written, _ := parseVolume(item)
		written = unescape(written)
		return written != target && filepath.Clean(written) == target
	})
}

// parseVolume reads an item of "volumes": "SOURCE:TARGET[:OPTIONS]", only a target, or a mapping.
func parseVolume(item any) (target string, m Mount) {
	if parts := strings.Split(textAt(item), ":"); len(parts) > 1 {
		options := strings.Split(parts[len(parts)-1], ",")
		return parts[1], Mount{Source: parts[0], ReadOnly: slices.Contains(options, "ro")}
	}

	target = cmp.Or(textAt(item), textAt(item, "target"))
	return target, Mount{Source: textAt(item, "source"), ReadOnly: textAt(item, "read_only") == "true"}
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

// Origin returns the path on the host, the name of the volume, or "" for an anonymous volume.
func (a Attachment) Origin() string {
	return anonymousVolume().ReplaceAllString(cmp.Or(a.Name, a.Source), "")
}

// Anonymous reports whether it is a volume without a name.
func (a Attachment) Anonymous() bool { return a.Type == "volume" && a.Origin() == "" }

// HasData reports whether the container can store files there.
func (a Attachment) HasData() bool { return a.RW && (a.Type == "volume" || a.Folder) }
