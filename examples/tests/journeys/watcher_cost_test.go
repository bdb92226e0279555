//go:build long

package journeys

import (
	"fmt"
	"time"
)

const (
	// idleTime includes one comparison of the whole lists.
	idleTime = 30 * time.Second

	maxIdleCPU = 0.5 // percent of a core
	maxMemory  = 25  // MiB
)

// usage is what the watcher on web-1 has used until a time.
type usage struct {
	at     time.Time
	cpu    time.Duration // of its unit, and so with the programs that it runs
	memory float64       // resident now, in MiB
}

func (w watcher) usage() usage {
	w.Helper()
	out := w.run(web1, `awk '/^usage_usec|^VmRSS/ {printf "%s ", $2}' /sys/fs/cgroup/system.slice/gossip-containers.service/cpu.stat \
		/proc/$(systemctl show -P MainPID gossip-containers)/status`)
	var microseconds, kibibytes int64
	_, err := fmt.Sscan(out, &microseconds, &kibibytes)
	check(w.T, err)
	return usage{time.Now(), time.Duration(microseconds) * time.Microsecond, float64(kibibytes) / 1024}
}

// cost measures the watcher with 10 and with 100 containers.
func (w watcher) cost() {
	const start = `seq %d %d | xargs -P 2 -I @ docker run -d --name idle-@ -p 8080 --stop-signal KILL \
		-l SERVICE_NAME=idle-@ -l SERVICE_TAGS=a,b server busybox httpd -f -p 8080`
	running := 0
	for _, count := range []int{10, 100} {
		w.runLong(web1, fmt.Sprintf(start, running+1, count))
		running = count
		w.await(edge, fmt.Sprintf("gossip service ls -all | grep -c 'docker:idle.* passing' | grep -x %d", count), "")

		before := w.usage()
		w.noneFailed(w.load.until(before.at.Add(idleTime)))
		after := w.usage()
		share := float64(after.cpu-before.cpu) / float64(after.at.Sub(before.at))
		w.Logf("%d containers: %.2f %% of a core, %.1f MiB", count, 100*share, after.memory)
		if 100*share > maxIdleCPU || after.memory > maxMemory {
			w.Errorf("want at most %v %% and %v MiB", maxIdleCPU, maxMemory)
		}

		w.Logf("%d containers: one event costs %v, and a restart %v", count,
			w.costOf("docker pause idle-1; docker unpause idle-1", share)/2, w.costOf("docker restart idle-1", share))
	}
}

// costOf returns the processor time that a script causes in the watcher, beyond its idle share of a core.
func (w watcher) costOf(script string, idleShare float64) time.Duration {
	w.Helper()
	const rounds = 10
	before := w.usage()
	w.run(web1, fmt.Sprintf("for _ in $(seq %d); do %s; done", rounds, script))
	w.has("idle-1", "passing")
	after := w.usage()

	idle := time.Duration(idleShare * float64(after.at.Sub(before.at)))
	return ((after.cpu - before.cpu - idle) / rounds).Round(10 * time.Microsecond)
}
