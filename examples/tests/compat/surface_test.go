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
	"go", "commands", "settings", "lbsync-settings", "fields", "json", "rpc", "http", "metrics",
	"declared", "lbsync", "provider", "modules", "make", "bootstrap", "ring",
	"output", "lbsync-output", "installer-output", "stated-defaults", "defaults", "traffic",
	"declared-fields", "codes",
}

// difference is something that worked with a release, and does not with the tree.
type difference struct{ release, name, change string }

// differences compares the surface of the tree with those of the named releases, oldest first. If
// releases give a name different shapes, the later one wins. If a later release only lacks a name,
// it contradicts nothing, so the tree must have the name.
func differences(names []string, released []surface, current surface) (found []difference) {
	promised, by := surface{}, map[string]string{}
	for i, s := range released {
		for name, shape := range s {
			if before, ok := promised[name]; ok && before != shape && shape != null {
				maps.DeleteFunc(promised, func(other, _ string) bool { return partOf(other, name) })
			}
		}
		for name, shape := range s {
			promised[name], by[name] = shape, names[i]
		}
	}
	for _, name := range slices.Sorted(maps.Keys(promised)) {
		shape, ok := current[name]
		switch {
		case strings.HasSuffix(name, required):
		case slices.ContainsFunc(found, func(d difference) bool { return partOf(name, d.name) }):
		case !ok:
			found = append(found, difference{by[name], name, "removed"})
		case isText(shape) && isText(promised[name]):
			found = append(found, changedLines(by[name], name, promised[name], shape)...)
		case shape != promised[name] && promised[name] != null:
			found = append(found, difference{by[name], name, fmt.Sprintf("changed from %s to %s", promised[name], shape)})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		if input, ok := strings.CutSuffix(name, required); ok && released[len(released)-1][name] == "" {
			parent := input[:strings.LastIndex(input, ".")]
			if by[parent] != "" && by[name] != by[parent] {
				found = append(found, difference{by[parent], input, "is now required"})
			}
		}
	}
	return found
}

func isText(shape string) bool {
	return strings.HasPrefix(shape, exactText) || strings.HasPrefix(shape, extensibleText)
}

// changedLines returns a difference for each line, so that an exception accepts only that line.
func changedLines(release, name, before, after string) (found []difference) {
	add := func(line, change string) {
		found = append(found, difference{release, fmt.Sprintf("%s: %q", name, line), change})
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

// judge returns the differences without an exception, and the exceptions without a difference.
// numbers has all releases, oldest first.
//
// A difference belongs to the last release that has the name. If that release is omitted, an older
// one shows the difference, or none does. So its exception applies to older ones, and is never stale.
func judge(kind string, found []difference, exceptions string, numbers, omitted []string) (faults []string) {
	for _, line := range contentLines(exceptions) {
		cells := strings.Split(line, " | ")
		if len(cells) != 4 || !slices.Contains(surfaceKinds, cells[1]) {
			faults = append(faults, fmt.Sprintf("invalid exception %q; want RELEASE | SURFACE | NAMES | REASON", line))
			continue
		}
		if cells[1] != kind {
			continue
		}

		isOmitted := slices.Contains(omitted, cells[0])
		appliesTo := []string{cells[0]}
		if isOmitted {
			appliesTo = numbers[:slices.Index(numbers, cells[0])]
		}
		for pattern := range strings.SplitSeq(cells[2], ", ") {
			prefix, open := strings.CutSuffix(pattern, "*")
			before := len(found)
			found = slices.DeleteFunc(found, func(d difference) bool {
				named := d.name == pattern || open && strings.HasPrefix(d.name, prefix)
				return named && slices.Contains(appliesTo, d.release)
			})
			if len(found) == before && !isOmitted {
				faults = append(faults, fmt.Sprintf("stale exception %s | %s | %s: delete it", cells[0], kind, pattern))
			}
		}
	}
	for _, d := range found {
		faults = append(faults, fmt.Sprintf("%s | %s | %s: %s", d.release, kind, d.name, d.change))
	}
	return faults
}

func report(t *testing.T, kind string, found []difference) {
	t.Helper()
	if faults := judge(kind, found, read(t, own("exceptions")), numbers, omitted); len(faults) > 0 {
		t.Errorf("the tree differs from a release; restore these, or edit examples/tests/compat/exceptions:\n%s", strings.Join(faults, "\n"))
	}
}

// guard extracts a surface from each build, oldest first, and compares them. An extractor returns
// nil for a release from before the surface existed.
func guard(t *testing.T, kind string, extract func(*testing.T, *build) surface) {
	t.Helper()
	t.Parallel()
	var names []string
	var all []surface
	for _, b := range builds {
		var s surface
		if !t.Run(b.name, func(t *testing.T) { s = extract(t, b) }) {
			return
		}
		if s == nil && all == nil && b != previous() {
			continue
		}
		if len(s) == 0 {
			t.Fatalf("found no %s in %s; repair the extractor", kind, b.name)
		}
		t.Logf("%s: %d names", b.name, len(s))
		names, all = append(names, b.name), append(all, s)
	}
	report(t, kind, differences(names, all[:len(all)-1], all[len(all)-1]))
}

// guardLatest is guard for values of which the latest release has all. It wins against the earlier
// releases, so they need not run.
func guardLatest(t *testing.T, kind string, extract func(*testing.T, *build) surface) {
	t.Helper()
	guard(t, kind, func(t *testing.T, b *build) surface {
		if b != tree && b != previous() {
			return nil
		}
		return extract(t, b)
	})
}

func TestRules(t *testing.T) {
	type s = surface
	for name, c := range map[string]struct {
		first, second, tree s
		exceptions, want    string
	}{
		"addition":        {second: s{"a": "x"}, tree: s{"a": "x", "b": "x"}},
		"removal":         {second: s{"a": "x", "a.b": "x"}, want: "r2 | go | a: removed"},
		"earlier removal": {first: s{"a": "x"}, want: "r1 | go | a: removed"},
		"later wins":      {first: s{"a": "x", "a.b": "x"}, second: s{"a": "y"}, tree: s{"a": "y"}},
		"earlier loses":   {first: s{"a": "x"}, second: s{"a": "y"}, tree: s{"a": "x"}, want: "r2 | go | a: changed from y to x"},
		"new demand":      {second: s{"a": "x"}, tree: s{"a": "x", "a.b" + required: "x"}, want: "r2 | go | a.b: is now required"},
		"new block":       {tree: s{"a": "x", "a.b" + required: "x"}},
		"dropped demand":  {second: s{"a": "x", "a.b" + required: "x"}, tree: s{"a": "x"}},
		"exception":       {first: s{"a": "x", "bc": "x"}, exceptions: "r1 | go | a, b* | reason"},
		"stale exception": {second: s{"a": "x"}, exceptions: "r1 | go | a | reason", want: "stale exception r1 | go | a: delete it\nr2 | go | a: removed"},
		"added field":     {second: s{"a": extensibleText + "x\nz\n"}, tree: s{"a": extensibleText + "x\ny\nz\n"}},
		"changed field":   {second: s{"a": extensibleText + "x\nz\n"}, tree: s{"a": extensibleText + "y\nz\n"}, want: `r2 | go | a: "x\n": removed, changed or moved`},
		"moved line":      {second: s{"a": extensibleText + "x\ny\n"}, tree: s{"a": extensibleText + "y\nx\n"}, want: `r2 | go | a: "y\n": removed, changed or moved`},
		"added line":      {second: s{"a": exactText}, tree: s{"a": exactText + "x"}, want: `r2 | go | a: "x": added`},
		"later text wins": {first: s{"a": exactText + "x"}, second: s{"a": exactText + "y"}, tree: s{"a": exactText + "y"}},
		"accepted line":   {second: s{"a": exactText}, tree: s{"a": exactText + "x\ny"}, exceptions: `r2 | go | a: "x\n" | reason`, want: `r2 | go | a: "y": added`},
		"omitted release": {second: s{"b": "x"}, exceptions: "omitted | go | a, b, c | reason", want: "r2 | go | b: removed"},
		"before omitted":  {first: s{"a": "x", "d": "x"}, exceptions: "omitted | go | a, b | reason", want: "r1 | go | d: removed"},
		"unknown release": {exceptions: "r9 | go | a | reason", want: "stale exception r9 | go | a: delete it"},
		"no reason":       {exceptions: "r1 | go | a | ", want: `invalid exception "r1 | go | a |"; want RELEASE | SURFACE | NAMES | REASON`},
	} {
		found := differences([]string{"r1", "r2"}, []s{c.first, c.second}, c.tree)
		faults := judge("go", found, c.exceptions, []string{"r1", "omitted", "r2"}, []string{"omitted"})
		if got := strings.Join(faults, "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
