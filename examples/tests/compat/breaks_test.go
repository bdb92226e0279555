package compat

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// intendedBreak is an entry of the file "breaks", which describes its format.
type intendedBreak struct {
	step  string
	names []brokenName
}

type brokenName struct{ kind, pattern string }

func (n brokenName) matches(name string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(n.pattern), `\*`, ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(name)
}

func parseBreaks(text string) (list []intendedBreak, err error) {
	for line := range strings.Lines(text) {
		content := strings.TrimSpace(line)
		if content == "" || content[0] == '#' {
			continue
		}
		if strings.HasPrefix(line, content) {
			list = append(list, intendedBreak{step: content})
			continue
		}

		kind, pattern, ok := strings.Cut(content, " | ")
		if !ok || !slices.Contains(surfaceKinds, kind) || len(list) == 0 {
			return nil, fmt.Errorf("invalid line %q; want SURFACE | NAME below a step", content)
		}
		last := &list[len(list)-1]
		last.names = append(last.names, brokenName{kind, pattern})
	}
	return list, nil
}

func readBreaks(t *testing.T) []intendedBreak {
	t.Helper()
	list, err := parseBreaks(read(t, own("breaks")))
	must(t, err)
	return list
}

// judge returns the lines of the breaks that match no difference of a surface, and the differences
// that no line matches.
func judge(kind string, found []difference, breaks []intendedBreak) (faults []string) {
	unintended := slices.Clone(found)
	for _, b := range breaks {
		for _, name := range b.names {
			if name.kind != kind {
				continue
			}
			listed := func(d difference) bool { return name.matches(d.name) }
			if !slices.ContainsFunc(found, listed) {
				faults = append(faults, fmt.Sprintf("matches nothing: %s | %s", kind, name.pattern))
			}
			unintended = slices.DeleteFunc(unintended, listed)
		}
	}
	for _, d := range unintended {
		faults = append(faults, fmt.Sprintf("# %s\n%s | %s", d.change, kind, d.name))
	}
	return faults
}

func report(t *testing.T, kind string, found []difference) {
	t.Helper()
	if faults := judge(kind, found, readBreaks(t)); len(faults) > 0 {
		t.Errorf("the tree differs from %s; restore these, or edit examples/tests/compat/breaks:\n%s",
			previous.name, strings.Join(faults, "\n"))
	}
}

// judgeSteps returns the breaks without a name, and those whose step the changelog lacks. Only its
// first section counts. That title has no "(not released)" while a release is tested.
func judgeSteps(breaks []intendedBreak, changelog string) (faults []string) {
	_, sections, _ := strings.Cut(changelog, "\n## ")
	section, _, _ := strings.Cut(sections, "\n## ")
	unwrapped := strings.Join(strings.Fields(section), " ")
	for _, b := range breaks {
		if len(b.names) == 0 {
			faults = append(faults, "names no surface: "+b.step)
		}
		if !strings.Contains(unwrapped, b.step) {
			faults = append(faults, "not in the first section of CHANGELOG.md: "+b.step)
		}
	}
	return faults
}

func TestBreaksHaveSteps(t *testing.T) {
	for _, fault := range judgeSteps(readBreaks(t), read(t, tree.src, "CHANGELOG.md")) {
		t.Error(fault)
	}
}

func TestRulesOfBreaks(t *testing.T) {
	const changelog = "# Changelog\n\n## 2 (not released)\n\n### Removed\n\n`a`: use\n  `b`\n\n## 1\n\n`c`\n"
	for name, c := range map[string]struct {
		breaks, removed, want string
	}{
		"no entry":        {removed: "a", want: "# removed\ngo | a"},
		"entry":           {breaks: "`a`\n\tgo | a\n\tjson | x", removed: "a"},
		"wrapped step":    {breaks: "use `b`\n  go | a", removed: "a"},
		"pattern":         {breaks: "`a`\n  go | a*z", removed: "a.z abz ab", want: "# removed\ngo | ab"},
		"other surface":   {breaks: "`a`\n  json | a", removed: "a", want: "# removed\ngo | a"},
		"stale line":      {breaks: "`a`\n  go | a\n  go | b", removed: "a", want: "matches nothing: go | b"},
		"no names":        {breaks: "`a`", want: "names no surface: `a`"},
		"released step":   {breaks: "`c`\n  go | c", removed: "c", want: "not in the first section of CHANGELOG.md: `c`"},
		"no step":         {breaks: "  go | a", want: `invalid line "go | a"; want SURFACE | NAME below a step`},
		"unknown surface": {breaks: "`a`\n  og | a", want: `invalid line "og | a"; want SURFACE | NAME below a step`},
	} {
		var found []difference
		for removed := range strings.FieldsSeq(c.removed) {
			found = append(found, difference{removed, "removed"})
		}

		breaks, err := parseBreaks(c.breaks)
		got := strings.Join(append(judge("go", found, breaks), judgeSteps(breaks, changelog)...), "\n")
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
