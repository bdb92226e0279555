package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestUnfinished(t *testing.T) {
	var results []result
	c := newCollector(io.Discard, true, func(r result) { results = append(results, r) })
	for _, e := range []event{
		{testID: testID{"a", "TestWhole"}, Action: pass},
		{testID: testID{"a", "TestSkipped"}, Action: skip},
		{testID: testID{"a", "TestShortened"}, Action: "attr", Key: "short", Value: "shortened"},
		{testID: testID{"a", "TestShortened"}, Action: pass},
		{testID: testID{"b", "TestWhole/first"}, Action: skip},
		{testID: testID{"b", "TestWhole/second/inner"}, Action: skip},
		{testID: testID{"b", "TestWhole"}, Action: pass},
		{testID: testID{Package: "without tests"}, Action: skip},
	} {
		c.add(e)
	}

	want := []testID{{"a", "TestSkipped"}, {"a", "TestShortened"}, {"b", "TestWhole"}}
	if got := unfinished(results); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

var (
	reportsOmission = regexp.MustCompile(`\.Skipf?\(|\.Attr\("short", "shortened"\)`)
	isNoTest        = regexp.MustCompile(`^func \w+\(\w+ \*testing\.[BM]\)`)
)

// TestShortIsReported: .ci/run repeats a test without -short only if it has reported an omission.
// Otherwise, its other cases would never run.
func TestShortIsReported(t *testing.T) {
	found := 0
	err := filepath.WalkDir("../../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || filepath.Base(path) == "unfinished_test.go" {
			return err
		}
		for _, function := range functionsWith(t, path, "testing.Short()") {
			found++
			if !reportsOmission.MatchString(function) && !isNoTest.MatchString(function) {
				header, _, _ := strings.Cut(function, "\n")
				t.Errorf(`%s: %s must call Skip, or Attr("short", "shortened")`, path, header)
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		t.Errorf("%d functions use -short; error: %v", found, err)
	}
}

// functionsWith returns the source of each function of a file that contains the text.
func functionsWith(t *testing.T, path, text string) (functions []string) {
	t.Helper()
	source, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(source), text) {
		return nil
	}

	file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, declaration := range file.Decls {
		code := string(source[declaration.Pos()-file.FileStart : declaration.End()-file.FileStart])
		if _, isFunction := declaration.(*ast.FuncDecl); isFunction && strings.Contains(code, text) {
			functions = append(functions, code)
		}
	}
	return functions
}
