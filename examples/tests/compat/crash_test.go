package compat

import (
	"syscall"
	"testing"
)

// A crash writes crash.txt, and the next start renames it to stacks.txt.
func TestStoredCrashFiles(t *testing.T) {
	storedSince(t, "0.7.0", func(t *testing.T, writer, reader *build) {
		for file, starts := range map[string][]*build{"crash.txt": {reader}, "stacks.txt": {writer, reader}} {
			parallel(t, file, func(t *testing.T) {
				h := newCluster(t, nil, writer)[0]
				must(t, h.process.Signal(syscall.SIGABRT)) // as the watchdog of systemd does
				<-h.process.Done()
				stacks := read(t, h.dir, "data", h.name, "crash.txt")

				for _, b := range starts {
					h.start(b)
					h.await("status -format=json", "agent-crashed")
					same(t, "the stacks", stacks, read(t, h.dir, "data", h.name, "stacks.txt"))
				}
			})
		}
	})
}
