package main

import (
	"cmp"
	"os"
	"strings"
	"testing"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "-inside" { // runOne has started this program
		main()
	}
	m.Run()
}

// TestTwin has cases in which chance decides nothing: either no request may fail, or those of the twin
// fail for much longer.
func TestTwin(t *testing.T) {
	testDrills(t, options{seed: 1, procedure: twinPrefix + strings.Join([]string{
		"full-link@haproxy+nginx",
		"overload+lbsync-kill@haproxy+nginx+service",
		"new-primary@primary",
		"agent-stop+full-disk@haproxy+database+redis",
		"primary-check-hangs@haproxy+service",
	}, ",")})
}

// testDrills runs each drill as a subtest. The load of the machine limits their number, not -parallel.
func testDrills(t *testing.T, o options) {
	if testing.Short() {
		t.Skip("starts the programs")
	}
	if err := supported(); err != nil {
		t.Skip("drills cannot run here:", err)
	}
	t.Chdir("../../..")
	o.bin = cmp.Or(os.Getenv("GOSSIP_BIN"), "bin")
	o.modules, o.watch, o.parallel = "modules", shortWatch, maxParallel
	o, err := o.withPrograms()
	if err != nil {
		t.Fatal(err)
	}
	o.each(t.Context(), func(s spec) {
		t.Run(s.String(), func(t *testing.T) {
			if err := o.missing(s); err != nil {
				t.Skip(err)
			}
			report, passed := runOne(t.Context(), o, s)
			if !passed {
				t.Fatal(report)
			}
			t.Log(report)
		})
	})
}
