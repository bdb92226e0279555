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

// number is the one source of the version. Between two published versions, it ends in -dev.
//
//go:embed VERSION
var number string

const ownModules = "github.com/gossip/gossip/"

// Info identifies a build.
type Info struct {
	// Version is never empty. It ends in -dev if the build is not a published version.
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

	base := strings.TrimSuffix(strings.TrimSpace(number), "-dev")
	return Info{
		Version: cmp.Or(version, recorded.Version, "v"+base+"-dev"),
		Commit:  cmp.Or(commit, recorded.Commit),
	}
}

// String returns the version, followed by the commit if it is known.
func (i Info) String() string {
	if i.Commit == "" {
		return i.Version
	}
	return i.Version + " (commit " + i.Commit + ")"
}

// parse returns the version and the commit that the go command has recorded. Each can be empty.
func parse(build *debug.BuildInfo) Info {
	var info Info
	if build.Main.Version != "(devel)" {
		info.Version = build.Main.Version
	}

	// "go install PATH@COMMIT" records the commit only as the end of a pseudo-version.
	pseudoVersion := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`)
	if m := pseudoVersion.FindStringSubmatch(info.Version); m != nil {
		info.Commit = m[1]
	}

	// In gossip's own modules, only a Git tag counts as a version. Drop a pseudo-version, which has
	// just set info.Commit, and the version of a changed checkout.
	untagged := info.Commit != "" || strings.HasSuffix(info.Version, "+dirty")
	if untagged && strings.HasPrefix(build.Main.Path, ownModules) {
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
