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

var sequences = flag.Int("sequences", 20, "number of seeds of all tests TestSequences*")

// sequenceHosts take the seeds in turn. On one host, they would outlast all other journeys.
const sequenceHosts = 4

// sequenceImages makes the images that generated releases name.
const sequenceImages = `mkdir -p image/bin; cp /bin/busybox image/bin; ln -s busybox image/bin/sh
printf '#!/bin/sh\ntrap "exit 0" TERM; busybox httpd -f & wait\n' >image/bin/serve; chmod +x image/bin/serve
build() { name=$1; shift; tar -C image -c . | docker import -c 'CMD ["/bin/serve"]' -c "ENV BUILD=$name" "$@" - $name; }
for name in shop:v{0..9} stock:{1,2}; do build $name; done
for name in store:{1,2}; do build $name -c 'VOLUME /anonymous'; done`

// The tests TestSequences* run the generated test of the installer on a host with real Docker, which
// also tests the model of Docker there. The oracle is "compose up" on a new project.
func TestSequences0(t *testing.T) { testSequences(t, 0) }
func TestSequences1(t *testing.T) { testSequences(t, 1) }
func TestSequences2(t *testing.T) { testSequences(t, 2) }
func TestSequences3(t *testing.T) { testSequences(t, 3) }

func testSequences(t *testing.T, first int) {
	needRoot(t, "mmdebstrap")
	program := filepath.Join(t.TempDir(), "install.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-trimpath", "-tags", "long", "-o", program, root+"/agent/internal/deploy/install")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	_, err := expect(build, "")
	check(t, err)

	runJourney(t, func(c *cluster) { c.runSequences(program, first) })
}

func (c *cluster) runSequences(program string, first int) {
	c.needCompose2()
	c.startDockerOn(web1)
	c.installCompose2(web1)
	c.upload(web1, program, "/usr/local/bin/install.test")
	c.run(web1, sequenceImages)
	for seed := first; seed < *sequences; seed += sequenceHosts {
		c.Run(strconv.Itoa(seed), func(t *testing.T) {
			script := fmt.Sprint("sudo TMPDIR=/srv install.test -test.v -test.run TestSequenceWithDocker -docker-seed ", seed)
			out, err := c.tryFor(10*time.Minute, web1, script, "--- PASS: TestSequenceWithDocker")
			check(t, err)
			t.Log(out)
		})
	}
}
