//go:build !linux

package render

import "time"

var started = time.Now()

// threadTime returns the elapsed time, in place of the processor time of the current thread.
func threadTime() time.Duration { return time.Since(started) }
