//go:build !linux

package subprocess

// ReapOrphans calls main and returns its exit code.
func ReapOrphans(main func() int) int { return main() }
