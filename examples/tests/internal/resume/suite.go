package resume

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
)

// Suite is the code of one package. Its tests are compiled together, but each executes only
// the declarations that it can reach. So the repair of one test need not repeat the others.
//
// Methods are matched by name, without types. That can only add some that a test does not use.
type Suite struct {
	Tests  []string
	folder string
	byName map[string][]*declaration
	always []*declaration // these run, or have an effect, without being named
}

type declaration struct {
	text string // with the imports of its file, which give its names their meaning
	uses []string
}

// Suite parses the Go files of a folder that this system builds with the tags.
func (t *Tree) Suite(folder string, tags []string) (*Suite, error) {
	s := &Suite{folder: path.Clean(folder), byName: map[string][]*declaration{}}
	system := build.Default
	system.BuildTags = tags
	system.JoinPath = path.Join
	system.OpenFile = func(name string) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader(t.files[name].content)), nil
	}

	for _, base := range t.folders()[s.folder] {
		if path.Ext(base) != ".go" {
			// The package may embed all files that match a pattern.
			s.always = append(s.always, &declaration{text: base})
			continue
		}
		name := path.Join(s.folder, base)
		isBuilt, err := system.MatchFile(s.folder, base)
		if err == nil && isBuilt {
			err = s.addFile(name, t.files[name].content)
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *Suite) addFile(name, source string) error {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	text := func(from, to token.Pos) string { return source[from-file.FileStart : to-file.FileStart] }

	header := ""
	for _, spec := range file.Imports {
		header += text(spec.Pos(), spec.End()) + "\n"
		if spec.Name != nil && spec.Name.Name == "_" {
			s.always = append(s.always, &declaration{text: spec.Path.Value})
		}
	}
	// A directive such as go:debug or go:embed stands outside the declaration that it affects.
	for _, group := range file.Comments {
		for _, comment := range group.List {
			if strings.HasPrefix(comment.Text, "//go:") && !strings.HasPrefix(comment.Text, "//go:build") {
				s.always = append(s.always, &declaration{text: comment.Text})
			}
		}
	}

	local := localsOf(positions, file)
	for _, node := range file.Decls {
		d := &declaration{text: header + text(node.Pos(), node.End()), uses: local.uses(node)}
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Recv == nil {
				s.addFunction(d, node)
			} else {
				s.addMethod(d, node)
			}
		case *ast.GenDecl:
			s.addGroup(d, node)
		}
	}
	return nil
}

func (s *Suite) declare(name string, d *declaration) { s.byName[name] = append(s.byName[name], d) }

func (s *Suite) addFunction(d *declaration, f *ast.FuncDecl) {
	name := f.Name.Name
	s.declare(name, d)

	switch {
	case name == "init" || name == "TestMain":
		s.always = append(s.always, d)
	case strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz") || strings.HasPrefix(name, "Example"):
		s.Tests = append(s.Tests, name)
	}
}

func (s *Suite) addMethod(d *declaration, f *ast.FuncDecl) {
	if !f.Name.IsExported() {
		s.declare(method(f.Name.Name), d)
		return
	}
	// Another package can call it through an interface, as fmt calls String. So it goes with its type.
	for _, receiver := range (locals{}).uses(f.Recv.List[0].Type) {
		s.declare(receiver, d)
	}
}

// addGroup adds constants, types or variables.
func (s *Suite) addGroup(d *declaration, group *ast.GenDecl) {
	for _, spec := range group.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			s.declare(spec.Name.Name, d)
		case *ast.ValueSpec:
			for _, name := range spec.Names {
				s.declare(name.Name, d)
			}
		}
	}
	if group.Tok == token.VAR && callsAtStart(group) {
		s.always = append(s.always, d)
	}
}

// callsAtStart reports whether the initial value of a variable calls a function.
func callsAtStart(node ast.Node) (calls bool) {
	ast.Inspect(node, func(n ast.Node) bool {
		_, isCall := n.(*ast.CallExpr)
		_, runsLater := n.(*ast.FuncLit)
		calls = calls || isCall
		return !runsLater
	})
	return calls
}

// reach returns some declarations, and all that they use, directly or not.
func (s *Suite) reach(start []*declaration) map[*declaration]bool {
	reached := map[*declaration]bool{}
	for queue := slices.Clone(start); len(queue) > 0; queue = queue[1:] {
		if d := queue[0]; !reached[d] {
			reached[d] = true
			for _, name := range d.uses {
				queue = append(queue, s.byName[name]...)
			}
		}
	}
	return reached
}

// Uses reports whether a test can reach a function, type or value.
func (s *Suite) Uses(test, name string) bool {
	reached := s.reach(s.byName[test])
	return slices.ContainsFunc(s.byName[name], func(d *declaration) bool { return reached[d] })
}

// Code returns the fact about the declarations that the process of one test can execute.
func (s *Suite) Code(test string) Facts {
	var texts []string
	for d := range s.reach(slices.Concat(s.byName[test], s.always)) {
		texts = append(texts, d.text)
	}
	slices.Sort(texts)
	return Facts{"the code of " + test: checksum(texts...)}
}

// Dependencies returns what the compiler has opened, apart from what [Suite.Code] covers.
func (s *Suite) Dependencies(opened Facts) Facts {
	rest := maps.Clone(opened)
	maps.DeleteFunc(rest, func(name, _ string) bool {
		return name == s.folder+"/" || path.Dir(name) == s.folder && path.Ext(name) == ".go"
	})
	return rest
}

// Size returns the bytes of code that a test can reach.
func (s *Suite) Size(test string) (bytes int) {
	for d := range s.reach(s.byName[test]) {
		bytes += len(d.text)
	}
	return bytes
}
