package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestParse(t *testing.T) {
	const commit = "384c772994af00eb4069a7c2114f7ce770539318"
	checkout := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: commit}, {Key: "vcs.modified", Value: modified}}
	}
	for _, c := range []struct {
		version  string
		settings []debug.BuildSetting
		want     Info
	}{
		{"(devel)", nil, Info{}},
		{"(devel)", checkout("false"), Info{"", commit}},
		{"(devel)", checkout("true"), Info{"", commit + "-dirty"}},
		{"v1.2.3", nil, Info{"v1.2.3", ""}},
		{"v0.0.0-20261225043553-384c772994af", nil, Info{"v0.0.0-20261225043553-384c772994af", commit[:12]}},
		{"v1.2.4-0.20261225043553-384c772994af", nil, Info{"v1.2.4-0.20261225043553-384c772994af", commit[:12]}},
	} {
		if got := parse(&debug.BuildInfo{Main: debug.Module{Version: c.version}, Settings: c.settings}); got != c.want {
			t.Errorf("%s with %v: got %#v, want %#v", c.version, c.settings, got, c.want)
		}
	}
}

func TestLinkerWins(t *testing.T) {
	if got, want := Read("v1.2.3", "384c772994af").String(), "v1.2.3 (commit 384c772994af)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
