//go:build long

package sim

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
)

// seed repeats one random scenario:
// go test -tags long ./agent/internal/simulation/sim -run RandomScenarios -seed 17
var (
	seed  = flag.Uint64("seed", 0, "run only the random scenario of this seed")
	seeds = flag.Uint64("seeds", 30, "number of random scenarios")
)

// playModel runs a scenario with the model of memberlist. On failure it prints what is needed to find
// the cause.
func playModel(t *testing.T, text string, seed uint64, gossip bool) {
	t.Helper()
	s, err := parseScenario(text)
	if err != nil {
		t.Fatal(err)
	}
	c := newModelCluster(seed, s.Agents, gossip)
	if err := s.Run(c); err != nil {
		t.Errorf("seed %d: %v\n\n%s\nthe last packets:\n%s", seed, err, text, c.Recent())
	}
}

// playMemberlist runs a scenario with memberlist. A seed repeats the faults, but not the order in which
// goroutines run.
func playMemberlist(t *testing.T, text string, seed uint64, gossip bool) {
	t.Helper()
	script, err := parseScenario(text)
	if err != nil {
		t.Fatal(err)
	}
	profile := "serf-lan"
	if gossip {
		profile = "lan"
	}
	synctest.Test(t, func(t *testing.T) {
		s := newMemberlistCluster(t, seed, script.Agents, profile)
		defer s.stopAll()
		if err := script.Run(s); err != nil {
			t.Errorf("seed %d, profile %s: %v\n\n%s\n%+v", seed, profile, err, text, s.net.Counters())
		}
	})
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("no scenarios", err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		file = filepath.Base(file)
		for _, gossip := range []bool{false, true} {
			name := map[bool]string{false: "serf", true: "gossip"}[gossip]
			healing := strings.HasPrefix(file, "gossip-") // Serf does not heal, nor do agents without package node
			if !healing || gossip {
				t.Run(file+"/model/"+name, func(t *testing.T) {
					t.Parallel()
					for seed := range uint64(2) {
						playModel(t, string(text), seed, gossip)
					}
				})
			}
			slow := strings.HasPrefix(file, "partition") && !gossip
			if !healing && !slow {
				t.Run(file+"/memberlist/"+name, func(t *testing.T) {
					t.Parallel()
					playMemberlist(t, string(text), 1, gossip)
				})
			}
		}
	}
}

// TestRandomScenarios: after the last fault, all agents agree within a limited time.
func TestRandomScenarios(t *testing.T) {
	t.Parallel()
	first, last := uint64(1), *seeds
	if *seed != 0 {
		first, last = *seed, *seed
	}
	for s := first; s <= last; s++ {
		playModel(t, randomScenario(s, 20, 30), s, s%2 == 0)
		if s <= 2 || *seed != 0 {
			playMemberlist(t, randomScenario(s, 20, 15), s, s%2 == 0)
		}
		if t.Failed() {
			t.Fatalf("repeat it: go test -tags long ./agent/internal/simulation/sim -run RandomScenarios -seed %d", s)
		}
	}
}
