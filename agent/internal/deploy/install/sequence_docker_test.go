//go:build long

package install

import (
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

var dockerSeed = flag.Int("docker-seed", -1, "run this sequence with the Docker of this host, and DELETE its project web with the volumes")

func TestSequenceWithDocker(t *testing.T) {
	if *dockerSeed < 0 {
		t.Attr("skip", "expected")
		t.Skip("TestSequences of the journeys runs this on a host of its own")
	}
	t.Logf("%+v", runSequence(t, realHost{systemd{Unit("web")}, t}, t.TempDir(), *dockerSeed))
}

// realHost is the dockerHost of a machine with systemd and Docker.
type realHost struct {
	systemd
	t *testing.T
}

const ofProject = "--filter=label=" + compose.ProjectLabel + "=web"

func (h realHost) docker(args ...string) string {
	h.t.Helper()
	text, err := h.Output(h.t.Context(), docker(args...))
	must(h.t, err)
	return strings.TrimSpace(text)
}

func (h realHost) Wipe() {
	remove := func(ids string, command ...string) {
		if ids != "" {
			h.docker(append(command, strings.Fields(ids)...)...)
		}
	}
	remove(h.docker("ps", "--all", "--quiet", ofProject), "rm", "--force", "--volumes")
	remove(h.docker("network", "ls", "--quiet", ofProject), "network", "rm")
	remove(h.docker("volume", "ls", "--quiet", ofProject), "volume", "rm")
}

// ReadFile looks through a process of the container, which is far cheaper than "docker exec".
func (h realHost) ReadFile(id, path string) string {
	processes, err := os.ReadFile("/sys/fs/cgroup/system.slice/docker-" + id + ".scope/cgroup.procs")
	must(h.t, err)
	pid, _, _ := strings.Cut(string(processes), "\n")
	content, _ := os.ReadFile(filepath.Join("/proc", pid, "root", path)) // most containers lack some files
	return string(content)
}

// Settle waits until each container with a command of its own has ended, or has crashed several times.
func (h realHost) Settle() {
	for limit := time.Now().Add(time.Minute); !h.settled(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(limit) {
			h.t.Fatal("a container has not ended:\n", h.docker("ps", ofProject))
		}
	}
}

func (h realHost) settled() bool {
	const several = 3
	for line := range strings.Lines(h.docker("ps", ofProject, "--format", "{{.ID}} {{.Command}}")) {
		if id, _, ends := strings.Cut(line, ` "sh `); ends {
			restarts, err := strconv.Atoi(h.docker("inspect", "--format", "{{.RestartCount}}", id))
			must(h.t, err)
			if restarts < several {
				return false
			}
		}
	}
	return true
}
