//go:build unix

package descriptors

import (
	"math"
	"syscall"
)

// limit returns the soft limit, which Go raises to the hard one at the start.
func limit() uint64 {
	var files syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files) != nil {
		return math.MaxUint64
	}
	return uint64(files.Cur) //nolint:unconvert // signed on FreeBSD
}
