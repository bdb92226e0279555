package main

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
	"github.com/gossip/gossip/examples/tests/internal/oracle"
)

// drill is one procedure on one fleet. It has a process of its own, which prints the steps to
// standard output and the verdict to standard error. The first failure ends the process, and with it
// all programs of the fleet. So the steps of a procedure return no errors.
type drill struct {
	stage   *harness.Stage
	network *network
	oracle  *oracle.Oracle
	began   time.Time
	// random makes all choices. A draw must never depend on timing, or a seed would not repeat.
	random *rand.Rand
	seed   uint64
	fleet  fleet
	long   bool // a loss lasts for longCut

	prod      *cluster
	edge      *host // runs the load balancer of prod
	hosts     []*host
	balancer  balancer
	authority *certificate // signs new certificates
	addresses int          // used so far
	values    int          // written so far

	modules string // the directory with rolling-deploy
	// earlierBin is the directory with the programs of the last release.
	earlierBin string
	apps       apps
	sites
	deployer

	// undoMistake undoes the mistake that the operator has made, if there is one.
	undoMistake func()
	remedies    []string // the remedies that the operator has applied so far

	output sync.Mutex
}

// newRandom returns a source of random numbers that depends only on the procedure and the seed.
func newRandom(s spec) *rand.Rand {
	name := fnv.New64a()
	_, _ = name.Write([]byte(s.procedure))
	return rand.New(rand.NewPCG(s.seed, name.Sum64()))
}

// runInside runs one drill, in the process that has its own namespaces: it chooses a fleet, sets it
// up, runs the procedure, and exits with the verdict. A twin, which compares gossip with fixed
// addresses, has other steps.
func runInside(stage *harness.Stage, o options, s spec) {
	if isTwin(s.procedure) {
		runTwin(stage, o, s)
		return
	}

	p, _ := findProcedure(s.procedure)
	d := &drill{
		stage:      stage,
		oracle:     oracle.New("prod"),
		began:      time.Now(),
		random:     newRandom(s),
		seed:       s.seed,
		modules:    o.modules,
		earlierBin: o.earlier,
		long:       s.watch >= longWatch,
	}
	d.fleet = chooseFleet(d.random, p, s.seed)
	fmt.Printf("  Procedure: %s.\n  Fleet: %s.\n", p.title, d.fleet)

	var err error
	d.network, err = newNetwork(stage)
	d.must(err)
	d.setUp()

	d.step(nil, "# the procedure begins")
	p.run(d)
	d.finish(s.watch)

	verdict := "worked"
	if len(d.remedies) > 0 {
		verdict = "stopped; remedies: " + strings.Join(d.remedies, ", ")
	}
	d.exit(0, verdict)
}

// step prints a command or an action, for a person who repeats the drill.
func (d *drill) step(h *host, format string, args ...any) {
	d.output.Lock()
	defer d.output.Unlock()
	where := ""
	if h != nil {
		where = h.id + ": "
	}
	text := strings.ReplaceAll(fmt.Sprintf(format, args...), d.stage.Dir+"/", "")
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+strings.Repeat(" ", 23))
	fmt.Printf("  %s %4.0fs  %s%s\n", time.Now().Format(time.TimeOnly), time.Since(d.began).Seconds(), where, text)
}

func (d *drill) exit(code int, verdict string) {
	d.output.Lock() // never unlocked, so that no step follows the verdict
	fmt.Fprintln(os.Stderr, verdict)
	os.Exit(code)
}

// failOn ends the drill if the oracle has found harm.
func (d *drill) failOn(f *oracle.Finding) {
	if f != nil {
		load, _ := os.ReadFile("/proc/loadavg")
		d.step(nil, "# %s\n# load of the machine: %s", f, load)
		d.exit(1, f.String())
	}
}

// failStuck ends the drill because the procedure can neither go on nor has a remedy.
func (d *drill) failStuck(h *host, format string, args ...any) {
	d.failOn(&oracle.Finding{Kind: oracle.Stuck, Host: h.id, Text: fmt.Sprintf(format, args...)})
}

// must ends the drill after an error of the drill itself, or of the machine.
func (d *drill) must(err error) {
	if err != nil {
		d.exit(2, "the drill cannot run: "+err.Error())
	}
}

// chance reports true in one of n cases.
func (d *drill) chance(n int) bool { return d.random.IntN(n) == 0 }

// chanceUnlessFixed is like chance, but false for the first seed: the fixed drill takes the hardest
// case.
func (d *drill) chanceUnlessFixed(n int) bool { return d.chance(n) && d.seed != 1 }

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func (d *drill) pick(hosts []*host) *host { return pick(d.random, hosts...) }

func (d *drill) shuffled(hosts []*host) []*host {
	hosts = slices.Clone(hosts)
	d.random.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	return hosts
}

// without returns a copy of all that lacks the others.
func without[T comparable](all []T, others ...T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return slices.Contains(others, v) })
}

// pause lets time pass as a part of the procedure.
func (d *drill) pause(t time.Duration) {
	d.step(nil, "sleep %.0f", t.Seconds())
	time.Sleep(t)
}
