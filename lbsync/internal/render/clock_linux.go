package render

import (
	"syscall"
	"time"
)

// threadTime returns the processor time of the current thread.
func threadTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_THREAD, &usage) // after a failure, only maxTime applies
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
