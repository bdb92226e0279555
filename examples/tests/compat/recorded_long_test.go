//go:build long && linux

package compat

import "testing"

// TestRecorded reads the data of the releases before the last, which it builds.
func TestRecorded(t *testing.T) {
	var releases []*build
	for _, number := range numbers[:len(numbers)-1] {
		release, err := buildRelease(tree.src, number)
		must(t, err)
		releases = append(releases, release)
	}
	runStored(t, releases...)
}
