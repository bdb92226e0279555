package compose

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Resource is a network or a volume that Compose creates.
type Resource struct {
	Kind   string // "network" or "volume"
	Name   string // in Docker
	Digest string // of its definition
	key    string // in the Compose file
}

func (r Resource) String() string { return r.Kind + " " + r.Name }

// resourceName returns Docker's name for a key in the section "networks" or "volumes".
func (p Project) resourceName(section, key string) string {
	def := at(p.config, section, key)
	return cmp.Or(textAt(def, "name"), textAt(def, "external", "name"), p.Name+"_"+key)
}

// Resources returns the networks and volumes that are not external.
func (p Project) Resources() (list []Resource) {
	for _, kind := range []string{"network", "volume"} {
		section := kind + "s"
		for _, key := range slices.Sorted(maps.Keys(treeAt(p.config, section))) {
			def := treeAt(p.config, section, key)
			if def["external"] != nil && textAt(def, "external") != "false" {
				continue
			}
			def = omit(def, "name", "external")
			maps.DeleteFunc(def, isExtension)
			list = append(list, Resource{Kind: kind, Name: p.resourceName(section, key), Digest: Digest(def), key: key})
		}
	}
	return list
}

// WithExisting returns a Snapshot in which some resources are external, so that Compose uses them
// as they are. For a changed network, it would otherwise stop containers, and then fail.
func WithExisting(snapshot string, existing []Resource) (string, error) {
	var config tree
	if yaml.Unmarshal([]byte(snapshot), &config) != nil { // the error could quote a secret
		return "", errors.New("the saved settings are not valid YAML")
	}
	for _, r := range existing {
		if section := treeAt(config, r.Kind+"s"); section != nil {
			section[r.key] = tree{"name": r.Name, "external": true}
		}
	}
	text, err := yaml.Marshal(config)
	return string(text), err
}
