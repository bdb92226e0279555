package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// summarize prints the slowest tests, the skips, the failures and the numbers. It reports whether the
// run has passed. If strict is set, an unexpected skip is a failure.
func summarize(w io.Writer, results []result, strict bool) bool {
	byAction := map[string][]result{}
	for _, r := range merge(results) {
		if strict && r.skippedUnexpectedly() {
			r.Action = fail
			r.Output = "with CI=true, this test must not be skipped: " + reason(r)
		}
		byAction[r.Action] = append(byAction[r.Action], r)
	}

	printSlowest(w, byAction[pass])
	printSkips(w, byAction[skip])
	for _, r := range byAction[fail] {
		fmt.Fprintf(w, "\nOutput of %s:\n%s\n", r.testID, excerpt(r.Output))
	}

	failures := innermost(byAction[fail])
	fmt.Fprintf(w, "\n%d passed, %d failed, %d skipped (with subtests)\n",
		len(byAction[pass]), len(failures), len(byAction[skip]))
	for _, r := range failures {
		fmt.Fprintln(w, "FAILED:", r.testID)
	}
	return len(failures) == 0
}

// merge keeps one result of a test that several commands have run, and sorts by name. It prefers a
// failure, then an unexpected skip, then a pass, and last an expected skip.
func merge(results []result) []result {
	rank := func(r result) int {
		switch {
		case r.failed():
			return 3
		case r.skippedUnexpectedly():
			return 2
		case r.Action == pass:
			return 1
		}
		return 0
	}

	merged := map[testID]result{}
	for _, r := range results {
		if earlier, found := merged[r.testID]; !found || rank(r) > rank(earlier) {
			merged[r.testID] = r
		}
	}
	return slices.SortedFunc(maps.Values(merged), func(a, b result) int {
		return cmp.Or(cmp.Compare(a.Package, b.Package), cmp.Compare(a.Test, b.Test))
	})
}

// innermost omits the packages and tests that contain another failure.
func innermost(failures []result) []result {
	return slices.DeleteFunc(slices.Clone(failures), func(outer result) bool {
		return slices.ContainsFunc(failures, func(inner result) bool {
			if inner.Package != outer.Package || inner.Test == "" {
				return false
			}
			return outer.Test == "" || strings.HasPrefix(inner.Test, outer.Test+"/")
		})
	})
}

func printSlowest(w io.Writer, passed []result) {
	slices.SortStableFunc(passed, func(a, b result) int { return cmp.Compare(b.Seconds, a.Seconds) })
	for i, r := range passed[:min(len(passed), 5)] {
		if i == 0 {
			fmt.Fprintln(w, "\nSlowest:")
		}
		fmt.Fprintf(w, "%7.1f s  %s\n", r.Seconds, r.testID)
	}
}

func printSkips(w io.Writer, skipped []result) {
	byReason := map[string][]result{}
	for _, r := range skipped {
		text := reason(r)
		byReason[text] = append(byReason[text], r)
	}
	for i, text := range slices.Sorted(maps.Keys(byReason)) {
		if i == 0 {
			fmt.Fprintln(w, "\nSkipped:")
		}
		tests := byReason[text]
		example := tests[0].Test
		if len(tests) > 1 {
			example += ", ..."
		}
		fmt.Fprintf(w, "%5d  %s (%s)\n", len(tests), text, example)
	}
}

var logEntry = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: (.+)`)

// reason returns the first line of the last log entry, which is the text of Skip.
func reason(r result) string {
	entries := logEntry.FindAllStringSubmatch(r.Output, -1)
	if len(entries) == 0 {
		return "no reason given"
	}
	return entries[len(entries)-1][1]
}

// excerpt shortens a long output. The error is near one of its ends: the logs of programs come either
// before it, or from a cleanup.
func excerpt(output string) string {
	const kept = 60 // lines at each end
	lines := strings.Split(strings.TrimRight(output, "\n"), "\n")
	if omitted := len(lines) - 2*kept; omitted > 0 {
		note := fmt.Sprintf("... %d more lines are in the file of results ...", omitted)
		lines = slices.Replace(lines, kept, kept+omitted, note)
	}
	return strings.Join(lines, "\n")
}
