package compat

import (
	"syscall"
	"testing"
)

// A crash writes crash.txt, and the next start renames it to stacks.txt.
func storedCrashFiles(t *testing.T, writer, reader *build) {
	for _, file := range []string{"crash.txt", "stacks.txt"} {
		parallel(t, file, func(t *testing.T) {
			restart := func(h *host, b *build, from string) {
				stacks := read(t, h.dir, "data", h.name, from)
				h.start(b)
				h.await("status -format=json", "agent-crashed")
				same(t, "the stacks", stacks, read(t, h.dir, "data", h.name, "stacks.txt"))
			}
			h := written(t, writer, func() leftover {
				h := newCluster(t, nil, writer)[0]
				must(t, h.process.Signal(syscall.SIGABRT)) // as the watchdog of systemd does
				<-h.process.Done()
				if file == "stacks.txt" {
					restart(h, writer, "crash.txt")
				}
				return leftover{hosts: []*host{h}}
			}).hosts[0]

			restart(h, reader, file)
		})
	}
}
