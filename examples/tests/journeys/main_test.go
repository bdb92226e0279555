package journeys

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// long is set by the build tag of that name, which adds the journeys of long_test.go.
var long bool

// workDir has the builds that all journeys share.
var workDir string

var prepare = flag.Bool("prepare", false, "only fill the caches with all that the journeys build")

func TestMain(m *testing.M) {
	var err error
	if workDir, err = os.MkdirTemp("", "gossip-journeys-"); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	code := m.Run()
	_ = os.RemoveAll(workDir)

	// In "make test-hosts", each journey has a process of its own.
	if err := manual.save(os.Getenv("GOSSIP_TEST_NOTES")); err != nil {
		fmt.Println(err)
		code = 1
	}
	os.Exit(code)
}

// runJourney runs a journey on fresh hosts, which have the packages of this tree and of the earlier
// versions. Journeys mostly wait, so two processors are enough for four at a time.
func runJourney(t *testing.T, journey func(*cluster), earlier ...string) {
	t.Cleanup(func() { manual.noteSkip(t) })
	needRoot(t, "mmdebstrap", "unshare", "ip")
	releases := []string{packages(t)}
	for _, version := range earlier {
		if version != packageVersions(t, threeHosts)[0] {
			releases = append(releases, earlierRelease(t, version))
		}
	}
	check(t, buildTraffic())
	// All builds end before the first host boots, so the compiler starves no agent. Journeys in
	// processes of their own need an earlier run with -prepare for that.
	if *prepare {
		return
	}

	t.Parallel()
	c := boot(t, releases)
	journey(c)
	manual.add(c)
}

// TestTutorial follows the guides, and compares the output on their pages with that of the
// commands. Without the tag long, only its beginning runs.
func TestTutorial(t *testing.T) { runJourney(t, (*cluster).tour) }
