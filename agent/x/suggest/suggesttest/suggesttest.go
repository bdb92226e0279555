// Package suggesttest finds the commands that the messages of all programs suggest, in their source
// code. Each program tests its own with its table of commands.
package suggesttest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// Program is a program whose commands are suggested.
type Program struct {
	Name     string
	Commands []string // the first words of its commands
	// Parse checks the arguments of a command line, and runs nothing.
	Parse func(args []string) error
}

// pattern compiles on first use. The test binary of gossip also stands for the program, whose
// allocations before main are limited.
func pattern(text string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(text) })
}

// references are the words before a command that a message only names, as a thing or a past event.
var references = pattern("(?:not from|only|without|-force of|repeat your|repeat the|is for|" +
	"PATH to|If|left with|because|rule of|After|-fail-on:|init` or|number, as) ['`]$")

// helpTexts are the fields and functions that take a help text, which describes a command to all users.
var helpTexts = pattern(`^(?i:help|synopsis|(markdown)?description)$|^(fs\.|p\.Gauge|p\.Counter|optional[A-Z])`)

// Check fails the test if a call of suggest.Command is no valid command line of the program, or if a
// message has one of its commands as plain text. repository is the path of the root folder.
func Check(t *testing.T, repository string, p Program) {
	t.Helper()
	c := &checker{t: t, program: p, fset: token.NewFileSet()}
	command := p.Name + ` (?:(?:` + strings.Join(p.Commands, "|") + `)\b|%)`
	c.plain = regexp.MustCompile("(?:['`]|sudo |%s|%\\[\\d\\]s|: |  )(" + command + ")|^(" + command + ")")

	for _, module := range []string{"agent", "lbsync", "terraform-provider"} {
		if err := filepath.WalkDir(filepath.Join(repository, module), c.checkPath); err != nil {
			t.Fatal(err)
		}
	}
	if c.parsed < 10 {
		t.Errorf("found only %d suggestions", c.parsed)
	}
}

type checker struct {
	t       *testing.T
	program Program
	fset    *token.FileSet
	plain   *regexp.Regexp // a command in a text
	parsed  int
}

func (c *checker) checkPath(path string, entry fs.DirEntry, err error) error {
	switch {
	case err != nil:
		return err
	case entry.IsDir() && slices.Contains([]string{"api", "simulation", "suggest"}, entry.Name()):
		// The texts of api are constants that clients compare. The others have no messages.
		return filepath.SkipDir
	case filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go"):
		return nil
	}

	file, err := parser.ParseFile(c.fset, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	ast.Inspect(file, c.checkNode)
	return nil
}

// checkNode returns whether the children of the node must be checked.
func (c *checker) checkNode(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.KeyValueExpr:
		return !helpTexts().MatchString(name(n.Key))
	case *ast.ValueSpec:
		return name(n.Type) != "api.ProtocolError" // clients compare its text
	case *ast.CallExpr:
		function := name(n.Fun)
		if strings.HasSuffix(strings.ToLower(function), ".command") && len(n.Args) > 0 {
			start := literal(n.Args[0])
			if program, _, _ := strings.Cut(start, " "); program == c.program.Name {
				c.parse(n)
				return false
			}
			if start == "" && function == "suggest.Command" {
				c.t.Errorf("%s: the command must start with a literal", c.fset.Position(n.Pos()))
			}
		}
		return !helpTexts().MatchString(function)
	case *ast.BasicLit:
		c.checkText(n)
	}
	return true
}

// placeholder is an argument such as PORT. Tests replace it by a value that also fits a number.
var placeholder = pattern(`^[A-Z]+$`)

func (c *checker) parse(call *ast.CallExpr) {
	var words []string
	for _, arg := range call.Args {
		text := literal(arg)
		if text == "" {
			text = "VALUE"
		}
		for word := range strings.FieldsSeq(text) {
			if word != "OPTIONS" {
				words = append(words, placeholder().ReplaceAllString(word, "1"))
			}
		}
	}

	args := words[1:]
	if slices.Equal(args, []string{"1", "-h"}) {
		return // the help of the command that is running
	}
	c.parsed++

	// A suggestion may leave out the values that the user knows best.
	err := c.program.Parse(args)
	if err != nil && c.program.Parse(append(args, "1")) != nil && c.program.Parse(append(args, "1", "1")) != nil {
		c.t.Errorf("%s: %q: %v", c.fset.Position(call.Pos()), words, err)
	}
}

func (c *checker) checkText(lit *ast.BasicLit) {
	text := literal(lit)
	isPage := strings.HasPrefix(lit.Value, "`") && strings.Contains(text, "\n") // of help, or of a file
	isFileComment := strings.HasPrefix(text, "#")
	isOptionHelp := strings.HasPrefix(text, "`N`")
	if isPage || isFileComment || isOptionHelp || notCommands().MatchString(text) {
		return
	}

	for _, match := range c.plain.FindAllStringSubmatchIndex(text, -1) {
		start := max(match[2], match[4]) // of the group that has matched
		if !references().MatchString(text[:start]) {
			c.t.Errorf("%s: build the command in %q with package suggest", c.fset.Position(lit.Pos()), text)
		}
	}
}

// notCommands are names, versions and prefixes of errors that begin like a command.
var notCommands = pattern(`^gossip (backup$|keys$|keyring |agent($|[:,]| running)|%s[:\n]|%s %s,)`)

// literal returns the value of a string literal, and otherwise "".
func literal(e ast.Expr) string {
	lit, ok := e.(*ast.BasicLit)
	if !ok || lit.Kind != token.STRING {
		return ""
	}
	text, _ := strconv.Unquote(lit.Value) // the parser has checked it
	return text
}

// name returns an identifier or selector as text. Other parts of it are left out.
func name(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return name(e.X) + "." + e.Sel.Name
	}
	return ""
}
