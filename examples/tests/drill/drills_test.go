package main

import (
	"cmp"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "-inside" { // runOne has started this program
		main()
	}
	m.Run()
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
