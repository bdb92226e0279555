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

// namedEnvFiles returns the files of env_file.
func (f Files) namedEnvFiles() (paths []string) {
	for _, r := range f.References() {
		if !r.Defines {
			paths = append(paths, r.Path)
		}
	}
	return paths
}

// The values of Reference.Defines.
const (
	definesContainers = true
	onlyVariables     = false
)

type referenceList []Reference

// add appends a path that is relative to dir, and reports whether it is new. It ignores "".
func (list *referenceList) add(dir, path string, defines bool) bool {
	r := Reference{absolute(dir, path), defines}
	if path == "" || slices.Contains(*list, r) {
		return false
	}
	*list = append(*list, r)
	return true
}

// read adds the files that a Compose file refers to, and follows those that are Compose files too.
// Its paths are relative to dir. Errors are ignored, because Compose reports them.
func (list *referenceList) read(file, dir string) {
	data, _ := os.ReadFile(file)
	documents := yaml.NewDecoder(bytes.NewReader(data))
	for {
		var config tree
		if err := documents.Decode(&config); err != nil {
			return // also after the last document
		}

		for _, item := range listAt(config, "include") {
			list.include(item, dir)
		}
		for _, name := range slices.Sorted(maps.Keys(treeAt(config, "services"))) {
			def := at(config, "services", name)
			extended := textAt(def, "extends", "file")
			if isNew := list.add(dir, extended, definesContainers); isNew {
				path := absolute(dir, extended)
				list.read(path, filepath.Dir(path))
			}

			for _, item := range listAt(def, "env_file") {
				list.add(dir, cmp.Or(textAt(item), textAt(item, "path")), onlyVariables)
			}
		}
	}
}

// include adds the files of one item of "include", which is a path or a mapping. Its env files
// count as defining containers, because Compose substitutes their values into the included files.
func (list *referenceList) include(item any, dir string) {
	base := textAt(item, "project_directory")
	for _, path := range append(listAt(item), listAt(item, "path")...) {
		// Without project_directory, the included project is in the folder of its first file.
		base = absolute(dir, cmp.Or(base, filepath.Dir(textAt(path))))
		if isNew := list.add(dir, textAt(path), definesContainers); isNew {
			list.add(base, ".env", definesContainers)
			list.read(absolute(dir, textAt(path)), base)
		}
	}

	for _, path := range listAt(item, "env_file") {
		list.add(dir, textAt(path), definesContainers)
	}
}

// DefaultNames returns the files that Compose looks for without the option -f.
func DefaultNames() []string {
	return []string{"compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"}
}
