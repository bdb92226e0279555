package compat

import (
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"
)

// TestGoPrograms checks the types of the programs in the docs and examples of the last release. Of
// the packages outside of stablePackages, only the names in these programs are promised.
func TestGoPrograms(t *testing.T) {
	t.Parallel()
	fileSet := token.NewFileSet()
	var programs []*ast.File
	var imports []string
	for name, code := range previous.shownPrograms(t) {
		file, err := parser.ParseFile(fileSet, name, code, 0)
		must(t, err)
		programs = append(programs, file)
		for _, spec := range file.Imports {
			imported, err := strconv.Unquote(spec.Path.Value)
			must(t, err)
			imports = append(imports, imported)
		}
	}

	typeErrors := func(b *build) (found []difference) {
		config := types.Config{Importer: b.load(t, imports...), Error: func(err error) {
			fault, _ := errors.AsType[types.Error](err)
			name := fileSet.Position(fault.Pos).Filename + ": " + fault.Msg
			found = append(found, difference{name, "does not compile"})
		}}
		for _, file := range programs {
			_, _ = config.Check(file.Name.Name, fileSet, []*ast.File{file}, nil)
		}
		return found
	}
	if found := typeErrors(previous); len(found) > 0 {
		t.Fatalf("the release cannot compile its own programs; repair the extractor: %v", found)
	}
	report(t, "go-programs", typeErrors(tree))
}

// shownPrograms returns the Go programs that a build shows to its users, by the name of their file:
// the examples of its packages, and the whole programs on its pages.
func (b *build) shownPrograms(t *testing.T) map[string]string {
	programs := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(b.src), ".", func(name string, _ fs.DirEntry, err error) error {
		switch base := path.Base(name); {
		case base == "internal", base == "internals":
			return fs.SkipDir
		case base == "example_test.go":
			programs[name] = read(t, b.src, name)
		case path.Ext(name) == ".md":
			for i, code := range matches("(?s)```go\n(package .*?)```", read(t, b.src, name)) {
				if strings.Contains(code, modulePrefix) {
					programs[name+"#"+strconv.Itoa(i+1)] = code
				}
			}
		}
		return err
	}))

	for _, name := range []string{"agent/example_test.go", "docs/reference/agent/go-client.md#1"} {
		if programs[name] == "" {
			t.Errorf("did not find %s; repair the extractor", name)
		}
	}
	return programs
}
