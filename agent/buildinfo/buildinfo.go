// Package buildinfo finds the version and the commit of the running program, after make, go build
// or go install.
package buildinfo

import (
	"cmp"
	_ "embed"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

// number is the one source of the version. Between two releases, it ends in -dev.
//
//go:embed VERSION
var number string

const ownModules = "github.com/gossip/gossip/"

// Info identifies a build.
type Info struct {
	// Version is never empty. It ends in -dev if the build is not a release.
	Version string
	// Commit has at least 12 digits, and ends in -dirty if files had changed. It is empty if the
	// build did not record it.
	Commit string
}

// Read returns the build of this program. The arguments are the values that the linker has set.
// Empty ones are taken from what the go command has recorded.
func Read(version, commit string) Info {
	var recorded Info
	if build, ok := debug.ReadBuildInfo(); ok {
		recorded = parse(build)
	}
	unreleased := "v" + strings.TrimSuffix(strings.TrimSpace(number), "-dev") + "-dev"
	return Info{cmp.Or(version, recorded.Version, unreleased), cmp.Or(commit, recorded.Commit)}
}

// String returns the version, followed by the commit if it is known.
func (i Info) String() string {
	if i.Commit == "" {
		return i.Version
	}
	return i.Version + " (commit " + i.Commit + ")"
}

func parse(build *debug.BuildInfo) Info {
	var info Info
	if build.Main.Version != "(devel)" {
		info.Version = build.Main.Version
	}
	// "go install PATH@COMMIT" records the commit only as the end of a pseudo-version.
	if m := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(info.Version); m != nil {
		info.Commit = m[1]
	}
	// Only a tag names a release.
	if strings.HasPrefix(build.Main.Path, ownModules) && (info.Commit != "" || strings.HasSuffix(info.Version, "+dirty")) {
		info.Version = ""
	}
	for _, s := range build.Settings {
		if s.Key == "vcs.revision" {
			info.Commit = s.Value
		}
	}
	if slices.Contains(build.Settings, debug.BuildSetting{Key: "vcs.modified", Value: "true"}) {
		info.Commit += "-dirty"
	}
	return info
}
