package api

import (
	"strings"
	"testing"
)

func TestCheckRelease(t *testing.T) {
	for _, release := range []string{"v2", "1.2.3+build_4-rc1", "v2@sha256:" + strings.Repeat("0a", 32), strings.Repeat("a", 200)} {
		if err := CheckRelease(release); err != nil {
			t.Errorf("%q: %v", release, err)
		}
	}
	for _, release := range []string{"", "../x", "a/b", ".x", "-rf", "a b", "$(id)", "v2\n", "v\x002", "vé", "v\xff", "'", strings.Repeat("a", 201)} {
		if CheckRelease(release) == nil {
			t.Errorf("%q is accepted", release)
		}
	}
}
