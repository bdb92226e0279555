// Drill runs the procedures of the manual on real programs with default settings, and reports each
// one that does harm. A seed chooses a procedure and an untidy fleet. Each drill is a process with
// its own network, so many run side by side. See docs/internals/maintainers.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

const (
	// shortWatch covers the intervals of 30 s in which agents contact seeds and failed members.
	shortWatch = 35 * time.Second
	// longWatch covers heal_interval, dns_stale_limit, and the 5 minutes in which an agent waits for peers.
	longWatch = 6 * time.Minute
	// drillLimit, plus the time to watch, ends a drill that hangs.
	drillLimit = 12 * time.Minute
	// minParallel drills run side by side even on a busy machine.
	minParallel = 8
)

var maxParallel = 16 * runtime.NumCPU()

// spec determines all choices of a drill.
type spec struct {
	procedure string
	seed      uint64
	watch     time.Duration
}

func (s spec) String() string { return fmt.Sprintf("%s %d", s.procedure, s.seed) }

// weight returns for how many drills this one counts. Four twin drills keep a processor busy. But a
// backlog needs a spare one, or its requests time out in the queue of the machine.
func (s spec) weight() int {
	if !isTwin(s.procedure) {
		return 1
	}
	c, _ := parseTwinCase(s.procedure) // the drill reports the error
	if slices.ContainsFunc(c.faults, func(f fault) bool { return f.backlog }) {
		return 5
	}
	return 1
}

type options struct {
	bin, earlier         string
	modules, procedure   string
	seed                 uint64
	count, parallel      int
	duration, watch      time.Duration
	fixed, long, verbose bool
}

func main() {
	var o options
	flag.StringVar(&o.bin, "bin", "bin", "directory with gossip, gossip-lbsync and terraform-provider-gossip")
	flag.StringVar(&o.earlier, "earlier", "",
		"directory with the programs to upgrade from (default: build the last release)")
	flag.StringVar(&o.modules, "modules", "modules", "directory with the Terraform modules")
	flag.StringVar(&o.procedure, "procedure", "",
		"run only this procedure, or those that match patterns such as 'loss-*,site-*': "+
			strings.Join(procedureNames(""), ", ")+
			"; or compare with fixed addresses: twin:all, twin:load, twin:suspicions, twin:commands, "+
			"twin:pairs, twin:FAULT[+FAULT][@ROW]")
	flag.Uint64Var(&o.seed, "seed", 0, "first seed; without -count and -time, the only one (default: from the clock)")
	flag.IntVar(&o.count, "count", 0, "number of new drills")
	flag.DurationVar(&o.duration, "time", 0, "start new drills for this time (default 10m without -seed, -count and -fixed)")
	flag.DurationVar(&o.watch, "watch", shortWatch, "time to watch the fleet after the procedure")
	flag.IntVar(&o.parallel, "parallel", maxParallel, "maximum number of drills at a time")
	flag.BoolVar(&o.fixed, "fixed", false, "run the fixed seeds of each procedure")
	flag.BoolVar(&o.long, "long", false,
		"run each procedure once, and watch the fleet for "+longWatch.String()+"; cuts last "+longCut.String())
	flag.BoolVar(&o.verbose, "v", false, "also print the steps of drills that pass")
	inside := flag.String("inside", "", "internal: run one drill in this directory, in new namespaces")
	flag.Parse()

	knownProcedure := len(procedureNames(o.procedure)) > 0 || isTwin(o.procedure)
	if flag.NArg() > 0 || o.parallel < 1 || !knownProcedure {
		flag.Usage()
		os.Exit(2)
	}

	// runOne starts this program again for each drill, with -inside.
	if *inside != "" {
		runInside(&harness.Stage{Dir: *inside, Bin: o.bin}, o, spec{o.procedure, o.seed, o.watch})
		return
	}
	if err := runAll(o); err != nil {
		fmt.Fprintln(os.Stderr, "drill:", err)
		os.Exit(1)
	}
}

// specs returns the drills that the options select: first those of -long and -fixed, and then
// drills with consecutive seeds, until -count or -time is reached.
func (o options) specs() iter.Seq[spec] {
	o = o.withDefaults()
	if isTwin(o.procedure) {
		return slices.Values(twinSpecs(o.procedure, o.seed, o.count))
	}
	names := procedureNames(o.procedure)
	first := o.longAndFixedSpecs(names)

	return func(yield func(spec) bool) {
		start := time.Now()
		for _, s := range first {
			if !yield(s) {
				return
			}
		}

		for n := 0; o.wantsMore(n, start); n++ {
			seed := o.seed + uint64(n)
			name := names[seed%uint64(len(names))]
			if !yield(spec{name, seed, o.watch}) {
				return
			}
		}
	}
}

// withDefaults fills in the limit and the first seed, if the user has omitted them.
func (o options) withDefaults() options {
	hasLimit := o.count != 0 || o.duration != 0 || o.fixed
	if !hasLimit {
		if o.seed != 0 {
			o.count = 1
		} else {
			o.duration = 10 * time.Minute
		}
	}
	if o.seed == 0 {
		o.seed = uint64(time.Now().UnixMilli())
	}
	return o
}

// longAndFixedSpecs returns the drills that -long and -fixed select for the named procedures.
func (o options) longAndFixedSpecs(names []string) []spec {
	var specs []spec
	for _, name := range names {
		if o.long {
			specs = append(specs, spec{name, o.seed, longWatch})
		}
		if o.fixed {
			p, _ := findProcedure(name)
			for seed := uint64(1); seed <= p.fixedSeeds(); seed++ {
				specs = append(specs, spec{name, seed, o.watch})
			}
		}
	}
	return specs
}

// wantsMore reports whether -count and -time allow another drill. If both are set, the limit that
// is reached first ends the run.
func (o options) wantsMore(drillsSoFar int, start time.Time) bool {
	if o.count == 0 {
		return time.Since(start) < o.duration
	}
	if drillsSoFar >= o.count {
		return false
	}
	return o.duration <= 0 || time.Since(start) <= o.duration
}

// supported returns why drills cannot run on this machine, or nil if they can.
func supported() error {
	attributes, err := isolated()
	if err != nil {
		return err
	}
	for _, program := range []string{"haproxy", "nginx", "ip", "unshare"} {
		if _, err := harness.LookPath(program); err != nil {
			return fmt.Errorf("%s is not installed; run `make deps`", program)
		}
	}

	program, _ := harness.LookPath("ip")
	probe := exec.Command(program, "link", "add", "name", "probe", "type", "veth")
	probe.SysProcAttr = attributes
	if out, err := probe.CombinedOutput(); err != nil {
		return fmt.Errorf("they need root and network namespaces: %w %s", err, out)
	}
	return nil
}

// missing returns an error if this machine lacks a program that only some drills need, and s is
// one.
func (o options) missing(s spec) error {
	if isTwin(s.procedure) {
		return missingForTwin(s.procedure)
	}
	p, _ := findProcedure(s.procedure)
	f := chooseFleet(newRandom(s), p, s.seed)
	needs := map[string]bool{"curl": f.way != "", "sudo": f.sudo, "setpriv": f.sudo, "nft": f.firewall}
	for program, needed := range needs {
		if _, err := harness.LookPath(program); needed && err != nil {
			return fmt.Errorf("%s is not installed; run `make deps`", program)
		}
	}

	if !f.way.usesTerraform() && !f.plans {
		return nil
	}
	_, err := harness.FindTerraform()
	return err
}

// busy watches the machine for a second, and reports whether processes queue for its processors.
// Agents that starve mark each other as failed, so no further drill may start then.
func busy() bool {
	const samples = 20
	waiting := 0
	for range samples {
		time.Sleep(time.Second / samples)
		var average float64
		var runnable int
		text, _ := os.ReadFile("/proc/loadavg")
		if _, err := fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable); err == nil {
			waiting += runnable - 1 // without this process
		}
	}
	return waiting > 4*runtime.NumCPU()*samples
}

// withPrograms checks the programs under test, and builds those of the last release if
// necessary.
func (o options) withPrograms() (options, error) {
	for _, program := range []string{"gossip", "gossip-lbsync"} {
		if _, err := os.Stat(filepath.Join(o.bin, program)); err != nil {
			return o, fmt.Errorf("%w; run `make`, or correct -bin", err)
		}
	}
	var err error
	if o.earlier == "" && slices.Contains(procedureNames(o.procedure), "invited-upgrade") {
		o.earlier, err = buildEarlier()
	}
	return o, err
}

// each calls run for the selected drills, side by side as far as the machine allows.
func (o options) each(ctx context.Context, run func(spec)) {
	var running sync.WaitGroup
	// A twin drill, which compares gossip with fixed addresses, uses little CPU at first. So
	// awaitSpareCPU alone would let too many of them start.
	if isTwin(o.procedure) {
		o.parallel = min(o.parallel, 4*runtime.NumCPU())
	}

	slots := make(chan struct{}, o.parallel)
	for s := range o.specs() {
		awaitSpareCPU(ctx, slots)
		weight := min(s.weight(), o.parallel)
		for range weight {
			slots <- struct{}{}
		}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() {
				for range weight {
					<-slots
				}
			}()
			run(s)
		})
	}
	running.Wait()
}

// awaitSpareCPU waits until the machine is not busy, fewer than minParallel drills run, or ctx
// ends. slots has the weight of the running drills.
func awaitSpareCPU(ctx context.Context, slots <-chan struct{}) {
	for {
		overloaded := busy() // takes a second
		if !overloaded || len(slots) < minParallel || ctx.Err() != nil {
			return
		}
	}
}

// runAll runs the selected drills, and prints the report of each and a summary. It returns an error
// if a drill fails or the run is interrupted. With CI=true, a skipped drill is an error, too.
func runAll(o options) error {
	if err := supported(); err != nil {
		return fmt.Errorf("drills cannot run here: %w", err)
	}
	o, err := o.withPrograms()
	if err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var mu sync.Mutex // guards results and the output
	results := summary{skipped: map[string]int{}}
	o.each(ctx, func(s spec) {
		if err := o.missing(s); err != nil {
			mu.Lock()
			defer mu.Unlock()
			fmt.Printf("skip %s: %v\n", s, err)
			results.skipped[err.Error()]++
			return
		}

		report, passed := runOne(ctx, o, s)
		if ctx.Err() != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		fmt.Print(report)
		if passed {
			results.passed++
		} else {
			line, _, _ := strings.Cut(report, "\n")
			results.failed = append(results.failed, line)
		}
	})

	fmt.Print(results)
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	return results.err(os.Getenv("CI") == "true")
}

// runOne runs a drill as a child process in new namespaces, and returns the text to print. After a
// failure, it keeps the files of the hosts. A drill that the user has interrupted is no failure.
func runOne(interrupted context.Context, o options, s spec) (report string, passed bool) {
	limit := drillLimit + s.watch
	if s.watch >= longWatch {
		limit += longCut
	}
	ctx, cancel := context.WithTimeout(interrupted, limit)
	defer cancel()

	cmd, stage, err := prepareChild(ctx, o, s)
	if err != nil {
		return fmt.Sprintf("FAIL %s: %v\n", s, err), false
	}
	var steps, verdict strings.Builder
	cmd.Stdout = &steps
	cmd.Stderr = &verdict

	// The first line of the child's standard error is its verdict.
	start := time.Now()
	err = cmd.Run()
	summary, details, _ := strings.Cut(verdict.String(), "\n")
	if err == nil || interrupted.Err() != nil {
		stage.Close()
		report = fmt.Sprintf("ok   %s (%s): %s\n%s", s, time.Since(start).Round(time.Second), summary, details)
		if o.verbose {
			report += steps.String()
		}
		return report, true
	}

	if summary == "" {
		summary = errors.Join(ctx.Err(), err).Error()
	}
	repeat := fmt.Sprintf("make drill PROCEDURE=%s SEED=%d BIN=%s", s.procedure, s.seed, stage.Bin)
	if s.watch != shortWatch {
		repeat += " ARGS=-watch=" + s.watch.String()
	}
	return fmt.Sprintf("FAIL %s: %s\n%s%s  Logs and data: %s\n  Repeat: %s\n\n",
		s, summary, &steps, details, stage.Dir, repeat), false
}

// prepareChild creates the stage of a drill, and the command that runs the drill in new namespaces.
func prepareChild(ctx context.Context, o options, s spec) (*exec.Cmd, *harness.Stage, error) {
	stage, stageErr := harness.New(o.bin)
	self, selfErr := os.Executable()
	attributes, attributesErr := isolated()
	modules, modulesErr := filepath.Abs(o.modules)
	earlier, earlierErr := filepath.Abs(o.earlier)
	if err := errors.Join(stageErr, selfErr, attributesErr, modulesErr, earlierErr); err != nil {
		return nil, nil, err
	}

	// The shell is the init process. As on a real host, it reaps the orphans of killed handlers.
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", `"$@"; exit $?`, "init", self,
		"-inside", stage.Dir, "-bin", stage.Bin, "-modules", modules, "-earlier", earlier,
		"-procedure", s.procedure, "-seed", fmt.Sprint(s.seed), "-watch", s.watch.String())
	cmd.SysProcAttr = attributes
	// A new environment keeps the caller's proxy and token from the programs. With GOMAXPROCS=1,
	// they spend no time on waking idle threads.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "GOMAXPROCS=1"}
	return cmd, stage, nil
}
