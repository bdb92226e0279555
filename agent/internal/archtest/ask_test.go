package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const peerPackage = module + "/internal/cluster/peer"

// askers returns the files of the packages that send requests to members, by the folder below the module.
func askers(t *testing.T, fset *token.FileSet) map[string][]*ast.File {
	t.Helper()
	files := map[string][]*ast.File{}
	for _, p := range packages(t) {
		if !slices.Contains(p.Imports, peerPackage) || in(p.ImportPath, module+"/internal/simulation") {
			continue
		}
		dir := strings.TrimPrefix(p.ImportPath, module)
		names, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files[dir] = append(files[dir], file)
		}
	}
	if len(files) < 5 {
		t.Fatalf("only %d packages import peer", len(files))
	}
	return files
}

// has reports whether a node below root matches.
func has(root ast.Node, matches func(ast.Node) bool) bool {
	for n := range ast.Preorder(root) {
		if matches(n) {
			return true
		}
	}
	return false
}

// callee returns the name of the function or method that a node calls, or "".
func callee(n ast.Node) string {
	if call, ok := n.(*ast.CallExpr); ok {
		switch f := call.Fun.(type) {
		case *ast.Ident:
			return f.Name
		case *ast.SelectorExpr:
			return f.Sel.Name
		}
	}
	return ""
}

// TestOneFunctionAsksMembers: a loop must not start goroutines that send requests. peer.AskAll does
// that, with a limit. Calls within a package are followed by their names.
func TestOneFunctionAsksMembers(t *testing.T) {
	t.Parallel()
	exceptions := map[string]string{
		"/internal/deploy/rollout.dispatch": "one goroutine for each rollout",
		"/internal/cluster/doctor.many":     "several packets to one member",
		"/internal/entries.awaitCopy":       "all writes share at most maxAskedMembers goroutines",
		"/internal/cluster/crash.Run":       "one goroutine for each refused connection",
	}
	fset := token.NewFileSet()
	for dir, files := range askers(t, fset) {
		var funcs []*ast.FuncDecl
		for _, file := range files {
			for _, decl := range file.Decls {
				if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
					funcs = append(funcs, f)
				}
			}
		}
		senders := map[string]bool{"Call": true, "Ask": true, "AskLarge": true, "AnswersStream": true}
		sends := func(n ast.Node) bool { return senders[callee(n)] }
		for known := 0; known < len(senders); {
			known = len(senders)
			for _, f := range funcs {
				if has(f.Body, sends) {
					senders[f.Name.Name] = true
				}
			}
		}
		startsSender := func(n ast.Node) bool {
			_, statement := n.(*ast.GoStmt)
			return (statement || callee(n) == "Go") && has(n, sends)
		}
		fansOut := func(n ast.Node) bool {
			switch n.(type) {
			case *ast.RangeStmt, *ast.ForStmt:
				return has(n, startsSender)
			}
			return false
		}
		for _, f := range funcs {
			if exceptions[dir+"."+f.Name.Name] == "" && has(f.Body, fansOut) {
				t.Errorf("%s: %s asks members in goroutines of its own; use peer.AskAll", fset.Position(f.Pos()), f.Name.Name)
			}
		}
	}
}
