package compose

import (
	"bytes"
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Reference is a file that a Compose file names. "compose config" does not list them.
type Reference struct {
	Path string
	// Defines means that it can define containers, and not only their variables.
	Defines bool
}

// References returns the files of include, extends and env_file. A path keeps its variables.
func (f Files) References() []Reference {
	var list referenceList
	for _, file := range f.Paths {
		list.read(file, f.Dir())
	}
	return list
}

type referenceList []Reference

// add reports whether the file is new.
func (list *referenceList) add(dir, path string, defines bool) bool {
	r := Reference{absolute(dir, path), defines}
	if path == "" || slices.Contains(*list, r) {
		return false
	}
	*list = append(*list, r)
	return true
}

// read adds the references of a file whose paths are relative to dir. Compose reports its errors.
func (list *referenceList) read(file, dir string) {
	data, _ := os.ReadFile(file)
	for documents := yaml.NewDecoder(bytes.NewReader(data)); ; {
		var config tree
		if documents.Decode(&config) != nil {
			return
		}
		for _, item := range listAt(config, "include") {
			list.include(item, dir)
		}
		for _, name := range slices.Sorted(maps.Keys(treeAt(config, "services"))) {
			def := at(config, "services", name)
			if path := textAt(def, "extends", "file"); list.add(dir, path, true) {
				list.read(absolute(dir, path), filepath.Dir(absolute(dir, path)))
			}
			for _, item := range listAt(def, "env_file") {
				list.add(dir, cmp.Or(textAt(item), textAt(item, "path")), false)
			}
		}
	}
}

func (list *referenceList) include(item any, dir string) {
	base := textAt(item, "project_directory")
	for _, path := range append(listAt(item), listAt(item, "path")...) {
		base = absolute(dir, cmp.Or(base, filepath.Dir(textAt(path))))
		if list.add(dir, textAt(path), true) {
			list.add(base, ".env", true)
			list.read(absolute(dir, textAt(path)), base)
		}
	}
	for _, path := range listAt(item, "env_file") {
		list.add(dir, textAt(path), true)
	}
}

// DefaultNames returns the files that Compose looks for without the option -f.
func DefaultNames() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}
}
