package main

import (
	"slices"
	"strings"
)

// unfinished returns the tests that must run again without -short. A subtest may depend on the
// earlier ones, so the whole test is returned for it.
func unfinished(results []result) []testID {
	var tests []testID
	for _, r := range results {
		name, _, _ := strings.Cut(r.Test, "/")
		id := testID{r.Package, name}
		if (r.Action == skip || r.Shortened) && !slices.Contains(tests, id) {
			tests = append(tests, id)
		}
	}
	return tests
}
