package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestStoreTestsNoPrefix: only kv/kind.go knows how a key shows its kind. Other code of the store may
// build and list the keys that it owns, but compares no key with such a prefix, and spells none.
func TestStoreTestsNoPrefix(t *testing.T) {
	t.Parallel()
	const table = "../entries/kv/kind.go"
	fset := token.NewFileSet()
	parse := func(path string) *ast.File {
		file, err := parser.ParseFile(fset, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	prefixes := map[string]bool{}
	ast.Inspect(parse(table), func(n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 && mentions(spec, map[string]bool{"reserved": true}) {
			_, isTable := spec.Values[0].(*ast.CompositeLit)
			prefixes[spec.Names[0].Name] = !isTable
		}
		return true
	})
	if !prefixes["ServicePrefix"] {
		t.Fatalf("the prefixes are %v: mend this rule", prefixes)
	}
	literal, test := regexp.MustCompile("^[\"'`]_([a-z]+/.*|freeze)?[\"'`]$"), regexp.MustCompile(`^(HasPrefix|CutPrefix|Cut|Contains|Index)$`)
	err := filepath.WalkDir("../entries", func(path string, _ fs.DirEntry, err error) error {
		if !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || filepath.ToSlash(path) == table {
			return err
		}
		ast.Inspect(parse(path), func(n ast.Node) bool {
			found := false
			switch n := n.(type) {
			case *ast.BasicLit:
				found = literal.MatchString(n.Value)
			case *ast.CallExpr:
				f, ok := n.Fun.(*ast.SelectorExpr)
				found = ok && test.MatchString(f.Sel.Name) && mentions(n, prefixes)
			case *ast.BinaryExpr:
				found = (n.Op == token.EQL || n.Op == token.NEQ) && mentions(n, prefixes)
			case *ast.CaseClause:
				for _, e := range n.List {
					_, condition := e.(*ast.BinaryExpr)
					found = found || !condition && mentions(e, prefixes)
				}
			}
			if found {
				t.Errorf("%s: add a field to the table in kv/kind.go, and read that", fset.Position(n.Pos()))
			}
			return true
		})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func mentions(n ast.Node, names map[string]bool) (found bool) {
	ast.Inspect(n, func(n ast.Node) bool {
		id, ok := n.(*ast.Ident)
		found = found || ok && names[id.Name]
		return !found
	})
	return found
}
