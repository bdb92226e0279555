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

func TestMain(m *testing.M) {
	var err error
	if workDir, err = os.MkdirTemp("", "gossip-journeys-"); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	code := m.Run()
	_ = os.RemoveAll(workDir)
	// No test can make this check: it would have to wait for parallel tests, and take a place of one.
	if code == 0 && allJourneysSelected() && !manual.report(os.Stdout) {
		code = 1
	}
	os.Exit(code)
}

func allJourneysSelected() bool {
	for _, name := range []string{"test.run", "test.skip", "test.list"} {
		if flag.Lookup(name).Value.String() != "" {
			return false
		}
	}
	return long
}

// runJourney runs a journey on fresh hosts, which have the packages of this tree and of the earlier
// versions. Journeys mostly wait, so two processors are enough for -parallel 4.
func runJourney(t *testing.T, journey func(*cluster), earlier ...string) {
	t.Cleanup(func() { manual.noteSkip(t) })
	needRoot(t, "mmdebstrap", "unshare", "ip")
	// All builds end before the first host boots, so the compiler starves no agent.
	releases := []string{packages(t)}
	for _, version := range earlier {
		if version != packageVersions(t, threeHosts)[0] {
			releases = append(releases, earlierRelease(t, version))
		}
	}
	check(t, buildTraffic())
	t.Parallel()
	c := boot(t, releases)
	journey(c)
	manual.add(c)
}

// TestTutorial follows the guides, and compares the output on their pages with that of the
// commands. Without the tag long, only its beginning runs.
func TestTutorial(t *testing.T) { runJourney(t, (*cluster).tour) }
