package install

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
)

var sequences = flag.Int("sequences", 0, "number of seeds of TestSequences (default 100, or 10 with -short)")

// sequenceCounts show that a sequence does not pass by refusing or reporting everything.
type sequenceCounts struct{ deploys, ordinary, refused, results, drifting int }

// sequence is a trial with random steps.
type sequence struct {
	*trial
	sequenceCounts
	random   releaseGenerator
	deployed []testRelease // the last one is stable
}

func (s *sequence) stable() testRelease { return s.deployed[len(s.deployed)-1] }

func (tr *trial) order(purpose protocol.Purpose) protocol.Order {
	return protocol.Order{Purpose: purpose, Rollout: fmt.Sprint(len(tr.story))}
}

func (tr *trial) rollBack(deploy protocol.Order, to testRelease) protocol.Report {
	deploy.Purpose = protocol.ForRollback
	return tr.succeeded(tr.send(deploy, to))
}

// deploy forces half of the refused changes, and rolls a quarter of all back.
func (s *sequence) deploy() {
	next, what, ordinary := s.random.change(s.stable())
	s.story = append(s.story, what)
	order, clean := s.order(protocol.ForDeploy), len(s.report().Drift) == 0
	err := s.send(order, next)
	s.deploys++
	if ordinary && clean {
		s.ordinary++
	}
	if isRefusal(err) {
		if ordinary && clean {
			s.failf("an ordinary change was refused")
		}
		s.refused++
		if s.random.IntN(2) == 0 {
			return
		}
		order.Force = true
		err = s.send(order, next)
	}
	earlier := s.trial.results
	drift := where(s.succeeded(err).Drift, func(d api.Drift) bool { return !isKeptNetwork(d, earlier) })
	if clean && !order.Force && len(drift) > 0 {
		s.failf("a deploy without -force has left %+v", drift)
	}
	if s.random.IntN(4) == 0 {
		s.rollBack(order, s.stable())
	} else {
		s.deployed = append(s.deployed, next)
	}
}

// isKeptNetwork reports whether an earlier install has kept a changed network. Its drift pauses while
// no service uses it. A deploy that uses it again brings no change, so it only warns (seed 956).
func isKeptNetwork(d api.Drift, earlier []trialResult) bool {
	return d.Part == "web_back" && slices.ContainsFunc(earlier, func(r trialResult) bool {
		return slices.ContainsFunc(r.drift, func(known api.Drift) bool { return known.Part == d.Part })
	})
}

func (s *sequence) deployBroken() {
	next := s.random.broken(s.stable())
	s.story = append(s.story, fmt.Sprint("a broken release; its migration fails: ", next.migrationFails))
	order, app := s.order(protocol.ForDeploy), s.processes()["app"]
	order.Force = leavesOldRelease(s.stable(), next)
	switch err := s.send(order, next); {
	case isRefusal(err), err == nil && s.report().Observed.Failure() == nil:
		s.failf("the release has not failed")
	case next.migrationFails && s.processes()["app"] != app:
		s.failf("the application was stopped before its migration had succeeded")
	}
	s.rollBack(order, s.stable())
	if next.migrationFails && s.processes()["app"] != app {
		s.failf("the rollback has replaced an application that the deploy had not touched")
	}
}

func (s *sequence) undo() {
	if len(s.deployed) > 1 {
		s.deployed = s.deployed[:len(s.deployed)-1]
		s.succeeded(s.send(s.order(protocol.ForUndo), s.stable()))
	}
}

// catchUp leaves the host out of some deploys.
func (s *sequence) catchUp() {
	for range 1 + s.random.IntN(3) {
		next, what, _ := s.random.change(s.stable())
		s.story, s.deployed = append(s.story, "missed: "+what), append(s.deployed, next)
	}
	s.succeeded(s.send(protocol.Order{}, s.stable()))
}

func (s *sequence) repair() {
	names := slices.Sorted(maps.Keys(s.stable().services))
	name := names[s.random.IntN(len(names))]
	s.story = append(s.story, "stop "+name)
	for _, c := range s.containers() {
		if c.Service() == name {
			must(s.t, s.host.Run(s.t.Context(), docker("stop", c.ID)))
		}
	}
	s.succeeded(s.send(s.order(protocol.ForRepair), s.stable()))
}

// runSequence takes random steps, and then undoes each release. dir is an empty folder.
func runSequence(t *testing.T, host dockerHost, dir string, seed int) sequenceCounts {
	s := &sequence{trial: newTrial(t, host, dir)}
	s.random.Rand = rand.New(rand.NewPCG(uint64(seed), 0))
	s.deployed = []testRelease{s.random.first()}
	s.succeeded(s.send(s.order(protocol.ForDeploy), s.stable()))
	steps := []func(){s.deploy, s.deploy, s.deploy, s.deploy, s.deploy, s.deploy, s.deployBroken, s.undo, s.catchUp, s.repair}
	for range 5 {
		steps[s.random.IntN(len(steps))]()
	}
	for len(s.deployed) > 1 {
		s.undo()
	}
	s.compareWithNewHosts()
	counts := s.sequenceCounts
	counts.results = len(s.trial.results)
	counts.drifting = len(where(s.trial.results, func(r trialResult) bool { return len(r.drift) > 0 }))
	return counts
}

// firstSequences is the number of seeds that run without the build tag long.
const firstSequences = 10

func TestSequences(t *testing.T) { testSequences(t, 0, cmp.Or(*sequences, firstSequences)) }

func testSequences(t *testing.T, first, end int) {
	t.Parallel()
	needUnix(t)
	var sum sequenceCounts
	for seed := first; seed < end; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newModelHost(t)
				c := runSequence(t, m, filepath.Dir(m.folder()), seed)
				sum = sequenceCounts{sum.deploys + c.deploys, sum.ordinary + c.ordinary, sum.refused + c.refused, sum.results + c.results, sum.drifting + c.drifting}
			})
		})
	}
	t.Logf("%+v", sum)
}
