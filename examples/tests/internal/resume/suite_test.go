package resume

import (
	"slices"
	"strings"
	"testing"
)

const suiteSource = `package p

import "math/rand"

var flag = declare("flag")
var table = []func(){func() { other("table") }}

const (
	first = iota
	second
)

type host struct{}
type embeds struct{ inner }

func (host) String() string { return "printed" }
func (host) boot()          { _ = "boots" }
func (host) other()         { _ = "no caller" }

func init()               { _ = "at the start" }
func TestMain(*testing.M) { _ = "around all" }
func other(string)        { _ = "other step" }

func TestOne(*testing.T)   { host{}.boot(); table := max(second); _ = table; _ = embeds{} }
func TestOther(*testing.T) { _ = table; _ = "other test" }
`

const moreSource = "package p\ntype inner struct{}\nfunc max(int) int { return 1 }"

func suiteOf(t *testing.T, files map[string]string) *Suite {
	t.Helper()
	tree := &Tree{files: map[string]file{"p/more_test.go": {content: moreSource}}}
	for name, content := range files {
		tree.files["p/"+name] = file{content: content}
	}
	s, err := tree.Suite("./p", []string{"long"})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestCodeOfATest(t *testing.T) {
	before := suiteOf(t, map[string]string{"p_test.go": suiteSource}).Code("TestOne")
	for _, tt := range []struct {
		name     string
		old, new string
		file     string // gets new as its content
		changes  bool
	}{
		{name: "a method that it calls", old: `"boots"`, new: `""`, changes: true},
		{name: "a method that another package may call", old: `"printed"`, new: `""`, changes: true},
		{name: "the position of a constant", old: "first = iota", new: "first = iota + 1", changes: true},
		{name: "a call at the start", old: `"flag"`, new: `""`, changes: true},
		{name: "init", old: `"at the start"`, new: `""`, changes: true},
		{name: "TestMain", old: `"around all"`, new: `""`, changes: true},
		{name: "an import", old: "math/rand", new: "crypto/rand", changes: true},
		{name: "a directive", old: "package p", new: "//go:debug panicnil=1\npackage p", changes: true},
		{name: "a new file with init", file: "new.go", new: "package p\nfunc init() {}", changes: true},
		{name: "an import for its effect", file: "new_test.go", new: "package p\nimport _ \"expvar\"", changes: true},
		{name: "a function with a predeclared name", file: "more_test.go", new: strings.Replace(moreSource, "1", "2", 1), changes: true},
		{name: "an embedded type", file: "more_test.go", new: strings.Replace(moreSource, "struct{}", "int", 1), changes: true},
		{name: "a file that may be embedded", file: "page.hcl", changes: true},

		{name: "another test", old: `"other test"`, new: `""`},
		{name: "a step of another test", old: `"other step"`, new: `""`},
		{name: "a table with the name of its variable", old: `"table"`, new: `""`},
		{name: "a method that it does not call", old: `"no caller"`, new: `""`},
		{name: "a new test", file: "new_test.go", new: "package p\nfunc TestNew() {}"},
		{name: "a file for another system", file: "p_plan9.go", new: "package p\nfunc init() {}"},
	} {
		files := map[string]string{"p_test.go": suiteSource}
		if tt.file != "" {
			files[tt.file] = tt.new
		} else {
			files["p_test.go"] = strings.Replace(suiteSource, tt.old, tt.new, 1)
		}
		if changed := before.Changed(suiteOf(t, files).Code("TestOne")); (len(changed) > 0) != tt.changes {
			t.Errorf("%s: changed %q, want a change: %t", tt.name, changed, tt.changes)
		}
	}
}

func TestTestsOfASuite(t *testing.T) {
	s := suiteOf(t, map[string]string{
		"p_test.go":     suiteSource,
		"long_test.go":  "//go:build long\npackage p\nfunc TestLong() { other() }",
		"short_test.go": "//go:build !long\npackage p\nfunc TestNotBuilt() {}",
	})
	if want := []string{"TestLong", "TestOne", "TestOther"}; !slices.Equal(s.Tests, want) {
		t.Errorf("got %q, want %q", s.Tests, want)
	}
	for test, want := range map[string]bool{"TestLong": true, "TestOne": false, "TestOther": true} {
		if s.Uses(test, "other") != want {
			t.Errorf("%s uses other: want %t", test, want)
		}
	}
}
