//go:build long

package journeys

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

var sequences = flag.Int("sequences", 20, "number of seeds of TestSequences")

// seedsOfHost splits the seeds. On one host, they would outlast all other journeys.
const seedsOfHost = 5

// sequenceImages makes the images that generated releases name.
const sequenceImages = `mkdir -p image/bin; cp /bin/busybox image/bin; ln -s busybox image/bin/sh
printf '#!/bin/sh\ntrap "exit 0" TERM; busybox httpd -f & wait\n' >image/bin/serve; chmod +x image/bin/serve
build() { name=$1; shift; tar -C image -c . | docker import -c 'CMD ["/bin/serve"]' -c "ENV BUILD=$name" "$@" - $name; }
for name in shop:v{0..9} stock:{1,2}; do build $name; done
for name in store:{1,2}; do build $name -c 'VOLUME /anonymous'; done`

// TestSequences runs the generated test of the installer on a host with real Docker, which also tests
// the model of Docker there. The oracle is "compose up" on a new project.
func TestSequences(t *testing.T) {
	needRoot(t, "mmdebstrap")
	program := filepath.Join(workDir, "install.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-trimpath", "-tags", "long", "-o", program, root+"/agent/internal/deploy/install")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	_, err := expect(build, "")
	check(t, err)

	t.Parallel()
	for first := 0; first < *sequences; first += seedsOfHost {
		end := min(first+seedsOfHost, *sequences)
		t.Run(fmt.Sprintf("%d-%d", first, end-1), func(t *testing.T) {
			runJourney(t, func(c *cluster) { c.runSequences(program, first, end) })
		})
	}
}

func (c *cluster) runSequences(program string, first, end int) {
	c.needCompose2()
	c.startDockerOn(web1)
	c.installCompose2(web1)
	c.upload(web1, program, "/usr/local/bin/install.test")
	c.run(web1, sequenceImages)
	for seed := first; seed < end; seed++ {
		c.Run(strconv.Itoa(seed), func(t *testing.T) {
			script := fmt.Sprint("sudo TMPDIR=/srv install.test -test.v -test.run TestSequenceWithDocker -docker-seed ", seed)
			out, err := c.tryFor(10*time.Minute, web1, script, "--- PASS: TestSequenceWithDocker")
			check(t, err)
			t.Log(out)
		})
	}
}
