package compat

import (
	"cmp"
	"fmt"
	"go/scanner"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

const modulePrefix = "github.com/gossip/gossip/"

// stablePackages are promised with all their names.
var stablePackages = []string{"agent/api", "agent/client", "agent/service"}

// typeSet has the types of packages, by their import path.
type typeSet map[string]*types.Package

func (s typeSet) Import(path string) (*types.Package, error) {
	if s[path] == nil {
		return nil, fs.ErrNotExist
	}
	return s[path], nil
}

// load returns the types of those of the packages that a build has.
func (b *build) load(t *testing.T, paths ...string) typeSet {
	cfg := &packages.Config{Dir: b.src, Env: goEnv(b.src), Mode: packages.NeedName | packages.NeedTypes}
	list, err := packages.Load(cfg, paths...)
	must(t, err)
	set := typeSet{}
	for _, p := range list {
		if len(p.Errors) > 0 {
			t.Logf("%s: %v", b.name, p.Errors)
			continue
		}
		set[p.PkgPath] = p.Types
	}
	return set
}

// stable returns stablePackages by their path in the repository.
func (b *build) stable(t *testing.T) map[string]*types.Package {
	var paths []string
	for _, path := range stablePackages {
		paths = append(paths, modulePrefix+path)
	}

	found := map[string]*types.Package{}
	for path, p := range b.load(t, paths...) {
		found[strings.TrimPrefix(path, modulePrefix)] = p
	}
	if len(found) != len(paths) {
		t.Fatalf("cannot load %v of %s", stablePackages, b.name)
	}
	return found
}

func TestGoAPI(t *testing.T) {
	t.Parallel()
	var found []difference
	before, after := previous.stable(t), tree.stable(t)
	for _, path := range stablePackages {
		for _, c := range apidiff.Changes(before[path], after[path]).Changes {
			if name, change, _ := strings.Cut(c.Message, ": "); !c.Compatible {
				found = append(found, difference{path + "." + name, strings.ReplaceAll(change, modulePrefix, "")})
			}
		}
	}
	slices.SortFunc(found, func(a, b difference) int { return cmp.Compare(a.name, b.name) })
	report(t, "go", found)
}

// TestFields covers what apidiff ignores: the encoded names of fields, and the fields of internal
// types that have a public alias.
func TestFields(t *testing.T) {
	guard(t, "fields", func(t *testing.T, b *build) surface {
		s := surface{}
		for path, p := range b.stable(t) {
			for _, name := range p.Scope().Names() {
				declared, ok := p.Scope().Lookup(name).(*types.TypeName)
				if !ok || !declared.Exported() {
					continue
				}
				// The tree may turn an alias into a type of the public package.
				if b == tree || internal(declared.Type()) {
					s.addMembers(path+"."+name, declared.Type(), b == tree, 3)
				}
				fields, ok := declared.Type().Underlying().(*types.Struct)
				for i := 0; ok && i < fields.NumFields(); i++ {
					field, tag := fields.Field(i), reflect.StructTag(fields.Tag(i))
					if !field.Exported() {
						continue
					}
					full := path + "." + name + "." + field.Name()
					if tag != "" || path == "agent/api" {
						encoded, _, _ := strings.Cut(cmp.Or(tag.Get("json"), tag.Get("codec")), ",")
						s["encoded name of "+full] = cmp.Or(encoded, field.Name())
					}
				}
			}
		}
		return s
	})
}

func internal(kind types.Type) bool {
	named, ok := types.Unalias(kind).(*types.Named)
	return ok && named.Obj().Pkg() != nil && strings.Contains(named.Obj().Pkg().Path(), "/internal/")
}

// addMembers adds exported methods and fields, and those of fields with internal types, or of all
// fields. It omits the names of packages and parameters, which may change.
func (s surface) addMembers(name string, kind types.Type, all bool, depth int) {
	text := func(kind types.Type) string { return types.TypeString(kind, func(*types.Package) string { return "" }) }
	list := func(tuple *types.Tuple) (kinds []string) {
		for v := range tuple.Variables() {
			kinds = append(kinds, text(v.Type()))
		}
		return kinds
	}
	fields, isStruct := kind.Underlying().(*types.Struct)
	if s[name] = "struct"; !isStruct {
		s[name] = text(kind)
	}
	if depth == 0 || !all && !internal(kind) {
		return
	}
	for method := range types.NewMethodSet(types.NewPointer(kind)).Methods() {
		if f := method.Type().(*types.Signature); method.Obj().Exported() {
			s[name+"."+method.Obj().Name()] = fmt.Sprint("func", list(f.Params()), list(f.Results()))
		}
	}
	for i := 0; isStruct && i < fields.NumFields(); i++ {
		if field := fields.Field(i); field.Exported() {
			s.addMembers(name+"."+field.Name(), field.Type(), all, depth-1)
		}
	}
}

// code returns the Go code of a module without tests, comments and white space.
func (b *build) code(t *testing.T, module string) string {
	var code strings.Builder
	must(t, filepath.WalkDir(filepath.Join(b.src, module), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text := read(t, path)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(path, -1, len(text)), []byte(text), nil, 0)
		for _, kind, literal := s.Scan(); kind != token.EOF; _, kind, literal = s.Scan() {
			code.WriteString(cmp.Or(literal, kind.String()))
		}
		return nil
	}))
	return code.String()
}

// matches returns the first group of each match.
func matches(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

// TestDeclaredNames covers metrics and JSON fields that a running program shows only after a fault.
// They may be anywhere in their module.
func TestDeclaredNames(t *testing.T) {
	guard(t, "declared", func(t *testing.T, b *build) surface {
		s := surface{}
		for _, c := range []struct{ module, kind, pattern string }{
			{"agent", "metric", `(?:Counter|Gauge|Sample)\(\[\]string\{"([\w-]+(?:","[\w-]+)+)"`},
			{"lbsync", "metric", `"(lbsync_\w+)"`},
			{"lbsync", "field", `json:"(\w+)`},
		} {
			names := matches(c.pattern, b.code(t, c.module))
			if len(names) == 0 {
				t.Errorf("found no %s in %s", c.kind, c.module)
			}
			for _, name := range names {
				s[c.module+" "+c.kind+" "+strings.ReplaceAll(name, `","`, ".")] = present
			}
		}
		return s
	})
}

// TestDeclaredFields covers fields that an agent or its installer stores only in rare situations,
// such as a migration that outlives its install. A reader would silently ignore a renamed field.
func TestDeclaredFields(t *testing.T) {
	guard(t, "declared-fields", func(t *testing.T, b *build) surface {
		s := surface{}
		for _, part := range []string{"catalog", "deploy/install", "deploy/rollout", "registry", "update"} {
			names := matches(`json:"(\w+)`, b.code(t, "agent/internal/"+part))
			if len(names) == 0 {
				t.Errorf("found no field in %s", part)
			}
			for _, name := range names {
				s[part+" field "+name] = present
			}
		}
		return s
	})
}

func TestMakeTargets(t *testing.T) {
	guard(t, "make", func(t *testing.T, b *build) surface {
		s := surface{}
		for _, rule := range matches(`(?m)^([a-z][\w -]*):(?:[^=]|$)`, read(t, b.src, "Makefile")) {
			for target := range strings.FieldsSeq(rule) {
				s[target] = present
			}
		}
		return s
	})
}
