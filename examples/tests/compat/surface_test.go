package compat

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// surface maps each name that a build offers to its shape, such as a type. The parts of NAME are
// NAME.PART and NAME[].
type surface map[string]string

const (
	// present is the shape of a name that has no other properties.
	present = "present"
	// required marks an input that users must give. It is the only name whose addition is a break.
	required = " (required)"
	// null is the shape of a value whose type is not known.
	null = "null"
	// exactText and extensibleText begin a shape that is a text. The second may get more lines.
	exactText, extensibleText = "text\n", "extensible text\n"
)

var surfaceKinds = []string{
	"go", "go-programs", "commands", "settings", "lbsync-settings", "fields", "json", "rpc", "http", "metrics",
	"declared", "lbsync", "provider", "modules", "make", "bootstrap", "ring",
	"output", "lbsync-output", "installer-output", "stated-defaults", "defaults", "traffic",
	"declared-fields", "codes", "containers",
}

// difference is something that worked with the last release, and does not with the tree.
type difference struct{ name, change string }

// differences compares the surface of the tree with that of the last release.
func differences(promised, current surface) (found []difference) {
	for _, name := range slices.Sorted(maps.Keys(promised)) {
		shape, ok := current[name]
		switch {
		case strings.HasSuffix(name, required):
		case slices.ContainsFunc(found, func(d difference) bool { return partOf(name, d.name) }):
		case !ok:
			found = append(found, difference{name, "removed"})
		case isText(shape) && isText(promised[name]):
			found = append(found, changedLines(name, promised[name], shape)...)
		case shape != promised[name] && promised[name] != null:
			found = append(found, difference{name, fmt.Sprintf("changed from %s to %s", promised[name], shape)})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if input, ok := strings.CutSuffix(name, required); ok && promised[name] == "" {
			parent := input[:strings.LastIndex(input, ".")]
			if promised[parent] != "" {
				found = append(found, difference{input, "is now required"})
			}
		}
	}
	return found
}

func isText(shape string) bool {
	return strings.HasPrefix(shape, exactText) || strings.HasPrefix(shape, extensibleText)
}

// changedLines returns a difference for each line, so that a break accepts only that line.
func changedLines(name, before, after string) (found []difference) {
	add := func(line, change string) {
		found = append(found, difference{fmt.Sprintf("%s: %q", name, line), change})
	}
	rest := slices.Collect(strings.Lines(after))[1:]
	var added []string
	for _, line := range slices.Collect(strings.Lines(before))[1:] {
		if i := slices.Index(rest, line); i < 0 {
			add(line, "removed, changed or moved")
		} else {
			added, rest = append(added, rest[:i]...), rest[i+1:]
		}
	}
	if strings.HasPrefix(before, exactText) {
		for _, line := range append(added, rest...) {
			add(line, "added")
		}
	}
	return found
}

func partOf(name, parent string) bool {
	return strings.HasPrefix(name, parent+".") || strings.HasPrefix(name, parent+"[]")
}

// guard extracts a surface from the last release, then from the tree, and compares them.
func guard(t *testing.T, kind string, extract func(*testing.T, *build) surface) {
	t.Helper()
	t.Parallel()
	surfaces := map[*build]surface{}
	for _, b := range []*build{previous, tree} {
		if !t.Run(b.name, func(t *testing.T) { surfaces[b] = extract(t, b) }) {
			return
		}
		if len(surfaces[b]) == 0 {
			t.Fatalf("found no %s in %s; repair the extractor", kind, b.name)
		}
		t.Logf("%s: %d names", b.name, len(surfaces[b]))
	}
	report(t, kind, differences(surfaces[previous], surfaces[tree]))
}

func TestDifferences(t *testing.T) {
	type s = surface
	for name, c := range map[string]struct {
		release, tree s
		want          string
	}{
		"addition":       {s{"a": "x"}, s{"a": "x", "b": "x"}, `[]`},
		"removal":        {s{"a": "x", "a.b": "x"}, nil, `[{a removed}]`},
		"change":         {s{"a": "y"}, s{"a": "x"}, `[{a changed from y to x}]`},
		"new demand":     {s{"a": "x"}, s{"a": "x", "a.b" + required: "x"}, `[{a.b is now required}]`},
		"new block":      {nil, s{"a": "x", "a.b" + required: "x"}, `[]`},
		"dropped demand": {s{"a": "x", "a.b" + required: "x"}, s{"a": "x"}, `[]`},
		"added field":    {s{"a": extensibleText + "x\nz\n"}, s{"a": extensibleText + "x\ny\nz\n"}, `[]`},
		"changed field":  {s{"a": extensibleText + "x\nz\n"}, s{"a": extensibleText + "y\nz\n"}, `[{a: "x\n" removed, changed or moved}]`},
		"moved line":     {s{"a": extensibleText + "x\ny\n"}, s{"a": extensibleText + "y\nx\n"}, `[{a: "y\n" removed, changed or moved}]`},
		"added line":     {s{"a": exactText}, s{"a": exactText + "x"}, `[{a: "x" added}]`},
	} {
		if got := fmt.Sprint(differences(c.release, c.tree)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
