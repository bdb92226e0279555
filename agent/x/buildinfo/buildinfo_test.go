package buildinfo

import (
	"regexp"
	"runtime/debug"
	"strings"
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
		{"v0.0.0-20261225043553-384c772994af", nil, Info{"", commit[:12]}},
		{"v1.2.4-0.20261225043553-384c772994af", nil, Info{"", commit[:12]}},
		{"v1.2.3", checkout("false"), Info{"v1.2.3", commit}},
		{"v1.2.3+dirty", checkout("true"), Info{"", commit + "-dirty"}},
		{"v1.2.4-0.20261225043553-384c772994af+dirty", checkout("true"), Info{"", commit + "-dirty"}},
	} {
		if got := parse(&debug.BuildInfo{Main: debug.Module{Path: ownModules + "agent", Version: c.version}, Settings: c.settings}); got != c.want {
			t.Errorf("%s with %v: got %#v, want %#v", c.version, c.settings, got, c.want)
		}
	}
}

func TestOtherModuleKeepsItsVersion(t *testing.T) {
	main := debug.Module{Path: "example.com/user", Version: "v0.0.0-20261225043553-384c772994af"}
	if got := parse(&debug.BuildInfo{Main: main}).Version; got != main.Version {
		t.Errorf("got %q, want %q", got, main.Version)
	}
}

func TestUnreleased(t *testing.T) {
	got := Read("", "").Version
	if !regexp.MustCompile(`^v\d+\.\d+\.\d+(-rc\.?\d+)?-dev$`).MatchString(got) || !strings.Contains(got, strings.TrimSpace(number)) {
		t.Errorf("got %q, want the number %q with -dev", got, number)
	}
}

func TestLinkerWins(t *testing.T) {
	if got, want := Read("v1.2.3", "384c772994af").String(), "v1.2.3 (commit 384c772994af)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
