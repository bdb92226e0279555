package promises

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	allSeeds  = flag.Bool("all-seeds", false, "Run all fixed seeds instead of a sample")
	soakTime  = flag.Duration("soak", 0, "Run new seeds for this time")
	soakSeeds = flag.Uint64("seeds", 0, "Run this number of new seeds")
	firstSeed = flag.Uint64("seed", uint64(rand.Uint32()), "First of the new seeds")
	attempts  = flag.Int("shrink", 2, "Runs of each shorter scenario after a failure; 0: do not shrink")
	onlyKind  = flag.String("kind", "", "Report only violations whose kind contains this text")
	showLogs  = flag.Bool("logs", false, "Print the steps and the logs of all agents")

	onlyGenerator = flag.String("generator", "", "Use this generator for each seed: fleet, services, entries, rollouts, sites, large, events, or days (only in a soak)")
)

func TestMain(m *testing.M) {
	// Agents in virtual time mostly wake each other, which is cheapest on one thread. -cpu overrides it.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	m.Run()
}

// fixedSeeds returns all 260 seeds, or a sample. Each sample has all arrangements and last digits, and
// that of 30 also has a large cluster. The race detector makes a seed ten times as expensive.
func fixedSeeds(t *testing.T) (seeds []uint64) {
	if testing.Short() {
		t.Attr("short", "shortened")
	}

	info, _ := debug.ReadBuildInfo()
	count, stride := uint64(30), uint64(9)
	switch {
	case testing.Short() || info != nil && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}):
		count, stride = 10, 23
	case *allSeeds:
		count, stride = 260, 1
	}
	for i := range count {
		seeds = append(seeds, i*stride%260)
	}
	return seeds
}

func TestSeeds(t *testing.T) {
	for _, seed := range fixedSeeds(t) {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { verify(t, generate(seed)) }) {
			return // shrinking takes long
		}
	}
}

// TestScenarios repeats what seeds have found.
func TestScenarios(t *testing.T) {
	if testing.Short() {
		t.Skip("they take half a minute")
	}
	for _, path := range must(filepath.Glob("testdata/*.txt")) {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".txt"), func(t *testing.T) {
			for _, v := range run(t, must(parse(string(must(os.ReadFile(path)))))) {
				t.Errorf("%s: %s", v.kind, v.detail)
			}
		})
	}
}

func TestSoak(t *testing.T) {
	if *soakTime == 0 && *soakSeeds == 0 {
		t.Attr("skip", "expected")
		t.Skip("run by make soak")
	}
	try := func(t *testing.T, seed uint64) { verify(t, generate(seed)) }
	if *onlyGenerator == "days" {
		try = liveSharedDay
	}

	seed, failed := *firstSeed, 0
	for end := after(*soakTime); seed < *firstSeed+*soakSeeds || time.Now().Before(end); seed++ {
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) { try(t, seed) }) {
			failed++
		}
	}
	fmt.Printf("seeds %d to %d: %d failed\n", *firstSeed, seed-1, failed)
}

// verify runs a scenario, and shrinks it to its first violation.
func verify(t *testing.T, sc scenario) {
	found := slices.DeleteFunc(run(t, sc), func(v violation) bool { return !strings.Contains(v.kind, *onlyKind) })
	if len(found) == 0 {
		return
	}
	first := found[0]
	sc = shrink(sc, func(shorter scenario) bool {
		for range *attempts {
			again := run(t, shorter)
			if i := find(again, first.kind); i >= 0 {
				first = again[i]
				return true
			}
		}
		return false
	})
	for _, v := range found {
		t.Errorf("%s: %s", v.kind, v.detail)
	}
	t.Logf("to repeat this, save it as testdata/NAME.txt:\n# %s: %s\n%v", first.kind, first.detail, sc)
}
