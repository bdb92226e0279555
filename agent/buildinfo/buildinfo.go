// Package buildinfo finds the version and the commit of the running program, after make, go build
// or go install.
package buildinfo

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"slices"
)

// Info identifies a build.
type Info struct {
	// Version is never empty.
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
	return Info{cmp.Or(version, recorded.Version, "v0.0.0-dev"), cmp.Or(commit, recorded.Commit)}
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
