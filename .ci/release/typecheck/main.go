// Command typecheck checks the types of all code and tests of the current workspace or module, for some
// platforms. That also finds constants that do not fit into 32 bits. The compiler and "go vet" need
// minutes for a platform, because they read the functions of all dependencies.
//
//	typecheck PLATFORM...    such as windows/amd64 or linux/armv7
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: typecheck PLATFORM...")
		os.Exit(2)
	}

	source := &parsedFiles{positions: token.NewFileSet(), byPath: map[string]*ast.File{}}
	status := 0
	for _, platform := range os.Args[1:] {
		if err := check(platform, source); err != nil {
			fmt.Fprintf(os.Stderr, "typecheck: for %s:\n%v\n", platform, err)
			status = 1
		}
	}
	os.Exit(status)
}

// check returns all errors of types for one platform.
func check(platform string, source *parsedFiles) error {
	system, arch, _ := strings.Cut(strings.TrimSuffix(platform, "v7"), "/")
	packages, err := listPackages(system, arch)
	if err != nil {
		return err
	}

	var errs []error
	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	for _, p := range packages {
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
			continue // built in, or generated
		}
		files, err := source.of(p)
		if err != nil {
			return err
		}

		config := types.Config{
			IgnoreFuncBodies: p.DepOnly,
			Importer:         packageImporter{checked, p.ImportMap},
			Sizes:            types.SizesFor("gc", arch),
			Error:            func(err error) { errs = append(errs, err) },
		}
		path, _, _ := strings.Cut(p.ImportPath, " ")
		checked[p.ImportPath], _ = config.Check(path, source.positions, files, nil)
	}
	return errors.Join(errs...)
}

// listedPackage has fields of "go list".
type listedPackage struct {
	ImportPath string // "PATH [NAME.test]" for the variant of a test
	Dir        string
	GoFiles    []string
	ImportMap  map[string]string
	DepOnly    bool
}

// listPackages returns the packages and tests of the main modules, each after its dependencies.
func listPackages(system, arch string) ([]listedPackage, error) {
	list := exec.Command("go", "list", "-deps", "-test", "-tags=long",
		"-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "work")
	list.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+system, "GOARCH="+arch)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", list, err)
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s lists nothing", list)
	}

	var all []listedPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// parsedFiles parses each file once for all platforms.
type parsedFiles struct {
	positions *token.FileSet
	byPath    map[string]*ast.File
}

func (s *parsedFiles) of(p listedPackage) ([]*ast.File, error) {
	var files []*ast.File
	for _, name := range p.GoFiles {
		path := filepath.Join(p.Dir, name)
		if s.byPath[path] == nil {
			file, err := parser.ParseFile(s.positions, path, nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			s.byPath[path] = file
		}
		files = append(files, s.byPath[path])
	}
	return files, nil
}

// packageImporter resolves the imports of one package.
type packageImporter struct {
	checked  map[string]*types.Package
	variants map[string]string
}

func (i packageImporter) Import(path string) (*types.Package, error) {
	if p := i.checked[cmp.Or(i.variants[path], path)]; p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("go list has not named %s", path)
}
