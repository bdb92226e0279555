//go:build linux && long

package main

import "testing"

// TestFolderOfFirstFormat adds a release to a folder that the program of version 0.9.0 has published.
func TestFolderOfFirstFormat(t *testing.T) {
	t.Parallel()
	need(t, apt.programs...)
	dir := t.TempDir()
	_, err := shell(root, `git archive "$(sed -n 's/^0\.9\.0 //p' .ci/releases)" .ci/release | tar -x -C "$SOURCE"
		GOWORK=off go -C "$SOURCE/.ci/release" run -trimpath ./publish -key "$KEY" -from "$FROM" -to "$TO"`,
		"SOURCE="+t.TempDir(), "KEY="+firstKey, "FROM="+build(t, "0.9.0", "0.9.0"), "TO="+dir)
	check(t, err)

	add(t, build(t, "0.10.0", "0.10.0"), dir)
	apt.gets(t, dir, "", "0.10.0")
	apt.gets(t, dir, "0.9.0", "0.9.0")
	if versions := checkMirror(t, dir); len(versions) != 2 {
		t.Errorf("the mirror has %q", versions)
	}
}
