package resume

import (
	"go/ast"
	"go/token"
	"go/types"
)

// method returns the name under which a method is declared and used. It differs from that of a function.
func method(name string) string { return "." + name }

// locals has the identifiers of a file that mean a parameter, or something that a function declares.
type locals map[*ast.Ident]bool

// localsOf checks the types of one file alone. Its imports and the other files are missing, but a
// local name needs neither.
func localsOf(positions *token.FileSet, file *ast.File) locals {
	info := &types.Info{Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	ignoreErrors := types.Config{Error: func(error) {}}
	pkg, _ := ignoreErrors.Check("", positions, []*ast.File{file}, info)

	found := locals{}
	for _, objects := range []map[*ast.Ident]types.Object{info.Defs, info.Uses} {
		for identifier, object := range objects {
			if object == nil {
				continue
			}
			// Another file may declare a name of the universe, such as max. Fields have no scope.
			scope := object.Parent()
			found[identifier] = scope != nil && scope != pkg.Scope() && scope != types.Universe
		}
	}
	return found
}

// uses returns the declarations of its package that a node may use.
func (l locals) uses(node ast.Node) (names []string) {
	var declared *ast.Ident // a method may have the name of a function
	if function, ok := node.(*ast.FuncDecl); ok {
		declared = function.Name
	}

	ast.Inspect(node, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			names = append(names, method(n.Sel.Name))
			if n.Sel.IsExported() { // an external test names the package first
				names = append(names, n.Sel.Name)
			}
			names = append(names, l.uses(n.X)...)
			return false
		case *ast.Ident:
			if n != declared && n.Name != "_" && !l[n] {
				names = append(names, n.Name)
			}
		}
		return true
	})
	return names
}
