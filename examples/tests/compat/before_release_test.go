//go:build long && release

package compat

func init() { allReleases = true }
