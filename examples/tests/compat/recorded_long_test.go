//go:build long && linux

package compat

import (
	"os"
	"syscall"
	"testing"
)

// TestRecorded reads the recordings of all releases.
func TestRecorded(t *testing.T) {
	// Recordings have fixed addresses and directories, so two runs take turns.
	lock, err := os.OpenFile(recordedTemp+"/gossip-compat.lock", os.O_RDONLY|os.O_CREATE, 0o644)
	must(t, err)
	t.Cleanup(func() { lock.Close() })
	must(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))

	var releases []*build
	for _, number := range numbers {
		releases = append(releases, &build{name: number})
	}
	runStored(t, releases...)
}
