package compose

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// ReplaceLabel makes each deploy replace a service.
const ReplaceLabel = "gossip.replace"

// Definition has digests of everything that a service gets. The zero value means "not known".
type Definition struct {
	// Settings covers what only a new container applies.
	Settings string `json:"settings"`
	// Files covers the mounted files of the release, which a restart applies, too.
	Files string `json:"files,omitempty"`
}

// Known reports whether the definition can be compared.
func (d Definition) Known() bool { return d.Settings != "" }

// Differs reports whether both definitions are known, and are not equal.
func (d Definition) Differs(other Definition) bool { return d.Known() && other.Known() && d != other }

// Digest returns a hash of some values, which must have no pointers.
func Digest(values ...any) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%#v", values)))
}

// Defined returns the active services, each with Definition.Settings: a digest of the settings that
// can be changed only by replacing the container.
func (p Project) Defined(ctx context.Context) (Services, error) {
	list := p.Active()

	// A secret or a config can come from a variable, whose value "compose config" omits. Services
	// with the release in their image are replaced anyway, so only the others need these values.
	variables := map[string][]string{} // by service
	for _, s := range list {
		for _, source := range p.configsAndSecrets(s.Name) {
			if name := textAt(source, "environment"); name != "" && !s.Released() {
				variables[s.Name] = append(variables[s.Name], name)
			}
		}
	}

	// Reading the values from .env costs a start of Compose.
	var values tree
	env, err := p.ReadEnv()
	if env != "" && len(variables) > 0 {
		names := slices.Concat(slices.Collect(maps.Values(variables))...)
		slices.Sort(names)
		values, err = p.variables(ctx, slices.Compact(names)...)
	}

	for i, s := range list {
		parts := []any{p.settings(s.Name), s.Mounts, p.configsAndSecrets(s.Name)}
		for _, name := range variables[s.Name] {
			parts = append(parts, textAt(values, name))
		}
		parts = append(parts, p.networks(s.Name)...)
		list[i].Definition.Settings = Digest(parts...)
		list[i].UsesRelease = s.UsesRelease || hasMarker(parts...) // a secret may have it
	}
	return list, err
}

// usesRelease reports whether ${RELEASE} is in anything that the containers of a service get. The
// line RELEASE that "env_file: .env" passes on does not count, because it never has the Marker.
func (p Project) usesRelease(name string) bool {
	variable := at(p.config, "services", name, "environment", "RELEASE")
	return hasMarker(p.settings(name), variable, p.Mounts(name), p.configsAndSecrets(name), p.networks(name))
}

func hasMarker(values ...any) bool { return strings.Contains(fmt.Sprint(values...), Marker) }

// networks returns Docker's names of the networks of a service.
func (p Project) networks(name string) (names []any) {
	for _, key := range slices.Sorted(maps.Keys(treeAt(p.config, "services", name, "networks"))) {
		names = append(names, p.resourceName("networks", key))
	}
	return names
}

// configsAndSecrets returns the top-level definitions of the configs and secrets of a service.
func (p Project) configsAndSecrets(name string) (sources []any) {
	for _, kind := range []string{"configs", "secrets"} {
		for _, item := range listAt(p.config, "services", name, kind) {
			sources = append(sources, at(p.config, kind, cmp.Or(textAt(item), textAt(item, "source"))))
		}
	}
	return sources
}

// settings returns a service without the keys that do not change its containers.
func (p Project) settings(name string) tree {
	def := omit(treeAt(p.config, "services", name), "depends_on", "develop", "profiles", "pull_policy")
	def["environment"] = omit(treeAt(def, "environment"), "RELEASE")
	def["labels"] = omit(treeAt(def, "labels"), ReplaceLabel)

	volumes := slices.Clone(listAt(def, "volumes"))
	for i, volume := range volumes {
		if textAt(volume, "type") == "bind" { // Compose 2 prints this default, and Compose 5 does not
			volumes[i] = []any{omit(treeAt(volume), "bind"), omit(treeAt(volume, "bind"), "create_host_path")}
		}
	}
	def["volumes"] = volumes
	maps.DeleteFunc(def, isExtension)
	return def
}

func isExtension(key string, _ any) bool { return strings.HasPrefix(key, "x-") }

// omit returns a copy without some keys. It is never nil.
func omit(from tree, keys ...string) tree {
	kept := tree{}
	for key, value := range from {
		if !slices.Contains(keys, key) {
			kept[key] = value
		}
	}
	return kept
}
