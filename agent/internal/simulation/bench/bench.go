//go:build linux

// Package bench measures gossip and its peers on this host, and writes docs/internals/performance.md.
// Agents are processes with their own loopback addresses or network namespaces, observed over RPC.
package bench

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/netns"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// section is a table of the page.
type section struct {
	name  string
	tests []test
	// A long section repeats others, or needs the whole machine for most of an hour. So it runs only if
	// it is named. Its results are only printed, so that the page stays the result of one run.
	long bool
}

// test adds rows to the table of its section.
type test struct {
	name string
	run  func(*bench) error
}

// outageTest waits most of the time, so it runs beside the other tests of its section, and ends last.
const outageTest = "outage"

// sections are measured in this order. The page has the order of its template.
var sections = []section{
	{name: "idle", tests: []test{{"cost", (*bench).testIdle}}},
	{name: "storm", tests: []test{{"small", (*bench).testSmallStorm}, {"large", (*bench).testLargeStorm}}},
	{name: "power", tests: []test{{"cut", (*bench).testPowerLoss}, {"cut-nginx", (*bench).testPowerLossNginx}}},
	{
		name: "events",
		tests: []test{
			{"few", (*bench).testFewEvents},
			{"handlers", (*bench).testHandlers},
			{"event", (*bench).testEvents},
			{"rate", (*bench).testRates},
			{"missed", (*bench).testMissed},
			{"loss", (*bench).testLoss},
		},
	},
	{
		name: "members",
		tests: []test{
			{"leave", (*bench).testLeaves},
			{"kill", (*bench).testKills},
			{"silent", (*bench).testSilence},
			{"restart", (*bench).testRestarts},
			{"overlap", (*bench).testOverlap},
		},
	},
	{name: "start", tests: []test{{"many", (*bench).testMassStart}, {"most", (*bench).testPowerCut}}},
	{
		name: "dns",
		tests: []test{
			{"core", testDNS("8 sockets", "A,service,zone,SRV,NXDOMAIN,down")},
			{"sockets", testDNS("256 sockets, one open query in each", "A", "-sockets=256", "-outstanding=1")},
			{"light", testDNS("10,000 queries a second", "service", "-rate=10000")},
		},
	},
	{name: "fleet", tests: []test{{"changes", (*bench).testFleet}}},
	{name: "waves", tests: []test{{"installs", (*bench).testSlowInstalls}, {"scaling", (*bench).testScaling}}},
	{name: "containers", tests: []test{{containersTest, (*bench).testContainers}}},
	{name: "files", tests: []test{{"full", (*bench).testFiles}}},
	{name: "rpc", tests: []test{{"calls", (*bench).testCalls}}},
	{name: "http", tests: []test{{"requests", (*bench).testRequests}, {"blocking", (*bench).testBlocking}}},
	{
		name: "entries",
		tests: []test{
			{"spread", (*bench).testSpread},
			{"commands", (*bench).testWrites},
			{"return", (*bench).testReturn},
			{"new", (*bench).testNew},
			{"writes", (*bench).testWriteRate},
			{"partition", (*bench).testLossAndSplit},
			{"read", (*bench).testRead},
		},
	},
	{name: "services", tests: []test{{"crash", (*bench).testCrash}, {"checks", (*bench).testChecks}}},
	{name: "observing", tests: []test{{"installers", (*bench).testObserving}}},
	{name: "growth", tests: []test{{"host", (*bench).testHost}, {"catalog", (*bench).testCatalog}}},
	{
		name: "tools",
		tests: []test{
			{"status", testTools((*tools).status)},
			{"browser", testTools((*tools).browser)},
			{"lbsync", testTools((*tools).syncHAProxy)},
		},
	},
	{
		name: "sites",
		tests: []test{
			{"question", (*bench).testRemote},
			{"failover", (*bench).testFailover},
			{"gateway", (*bench).testGateways},
			{"copy", (*bench).testCopyCosts},
			{outageTest, (*bench).testOutage},
		},
	},
	{name: "balancers", tests: []test{{"haproxy", testBalancer("HAProxy")}, {"nginx", testBalancer("nginx")}}},
	{name: "sync", tests: []test{{"external", (*bench).testSync}}},
	{name: "routes", tests: []test{{"proxies", (*bench).testRoutes}, {"beside", (*bench).testBesideRoutes}}},
	{
		name: "versions",
		long: true,
		tests: []test{
			{"small-versions", besideLastRelease((*bench).testSmallStorm)},
			{"large-versions", besideLastRelease((*bench).testLargeStorm)},
			{"spread-versions", besideLastRelease((*bench).testSpread)},
			{"idle-versions", besideLastRelease((*bench).testIdle)},
			{"sync-versions", besideLastRelease((*bench).testSync)},
		},
	},
	{
		name: "scale",
		long: true,
		tests: []test{
			{"lan", (*bench).testLANBatches},
			{"wan", (*bench).testWANBatches},
			{"serf-wan", (*bench).testSerfBatches},
			{"join", (*bench).testJoinCost},
		},
	},
}

// partOf maps the name of a measurement without a test of its own to the test that includes it.
var partOf = map[string]string{"query": "few", "bytes": "cost", "pause": "overlap", "change": "question"}

const defaultPage = "docs/internals/performance.md"

// settings are the options of the command line.
type settings struct {
	gossip, packages, page   string
	peers                    bool
	large, small             int
	events, trials, repeated int
	silences                 int
	idle, outage, timeout    time.Duration
}

// bench is the environment of a test.
type bench struct {
	*table
	ctx context.Context
	set settings
	dir string // removed after the test
	// alone is closed when no other test runs.
	alone <-chan struct{}

	// Agents have the addresses 127.subnet.cluster.agent.
	subnet   int
	clusters atomic.Int64
}

// Run measures what the command line selects, and prints the results to out.
func Run(ctx context.Context, args []string, out io.Writer) error {
	return run(ctx, sections, args, out)
}

// run measures the sections and tests that args name. Without names, it measures all sections but
// the long ones. It prints all results, and also writes those of whole sections to the page, except
// for long sections. It continues after a failed test.
func run(ctx context.Context, all []section, args []string, out io.Writer) error {
	set, names, err := parse(all, args)
	if err != nil {
		return err
	}

	measured := stamp(ctx)
	if options := args[:len(args)-len(names)]; len(options) > 0 {
		measured += " Options: `" + strings.Join(options, " ") + "`."
	}

	var failures []error
	for _, s := range all {
		byDefault := len(names) == 0 && !s.long
		whole := byDefault || slices.Contains(names, s.name)
		if !whole {
			// Drop the tests that the command line does not name.
			unnamed := func(t test) bool { return !slices.Contains(names, t.name) }
			s.tests = slices.DeleteFunc(slices.Clone(s.tests), unnamed)
		}

		results := &table{}
		failures = append(failures, s.measure(ctx, set, results))
		fmt.Fprint(out, results)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}

		if whole && set.page != "" && !s.long {
			failures = append(failures, publish(set.page, s.name, results.page(), measured))
		}
	}
	return errors.Join(failures...)
}

// measure runs the tests of the section. It continues after a failed one.
func (s section) measure(ctx context.Context, set settings, results *table) error {
	if s.long {
		set.timeout *= 3
	}

	failures := make([]error, len(s.tests))
	alone := make(chan struct{}) // closed when only the outage test is left
	run := func(i int, set settings) {
		t := s.tests[i]
		progress("%s: %s", s.name, t.name)
		err := t.measure(ctx, set, results, alone)
		switch {
		case err == nil, ctx.Err() != nil:
			// The test has passed, or the whole run was interrupted.
		case errors.Is(err, netns.ErrNotAllowed):
			results.note("**Not measured**: the test `%s` %v.", t.name, netns.ErrNotAllowed)
		default:
			results.note("**Failed**: the test `%s`. Its rows are missing or incomplete.", t.name)
			fmt.Fprintf(os.Stderr, "bench: %s: %v\n", t.name, err)
			failures[i] = fmt.Errorf("the test %s failed", t.name)
		}
	}

	// The outage test runs in the background and ends last, so its timeout must cover all others.
	var beside sync.WaitGroup
	outage := slices.IndexFunc(s.tests, func(t test) bool { return t.name == outageTest })
	if outage >= 0 {
		extended := set
		extended.timeout = set.outage + time.Duration(len(s.tests))*set.timeout
		beside.Go(func() { run(outage, extended) })
	}

	for i := range s.tests {
		if i != outage && ctx.Err() == nil {
			run(i, set)
		}
	}
	close(alone)
	beside.Wait()
	return errors.Join(failures...)
}

// progress prints what begins now.
func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "bench: %s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// measure runs the test with its own timeout, temporary folder and loopback subnet. The caller
// closes alone when no other test runs.
func (t test) measure(ctx context.Context, set settings, results *table, alone <-chan struct{}) error {
	if t.name == containersTest {
		set.timeout *= 2
	}
	ctx, cancel := context.WithTimeout(ctx, set.timeout)
	defer cancel()

	// Prefer a folder in memory. All agents share this host's disk, whose speed would distort the results.
	dir, err := os.MkdirTemp("/dev/shm", "gossip-bench")
	if err != nil {
		if dir, err = os.MkdirTemp("", "gossip-bench"); err != nil {
			return err
		}
	}
	defer func() { _ = os.RemoveAll(dir) }()

	subnet, reservation, err := reserveSubnet()
	if err != nil {
		return err
	}
	err = t.run(&bench{table: results, ctx: ctx, set: set, dir: dir, alone: alone, subnet: subnet})
	return cmp.Or(err, ctx.Err(), reservation.Close())
}

// reserveSubnet finds a loopback subnet that no other test uses, also in other processes. It stays
// reserved until the listener is closed.
func reserveSubnet() (subnet int, reservation net.Listener, err error) {
	for subnet = 100; subnet < 200; subnet++ {
		reservation, err = net.Listen("tcp", fmt.Sprintf("127.%d.0.1:%d", subnet, rpcPort+1))
		if err == nil {
			return subnet, reservation, nil
		}
	}
	return 0, nil, err
}

// parse reads the command line. names are the sections and tests that it selects, if any.
func parse(all []section, args []string) (s settings, names []string, err error) {
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.StringVar(&s.gossip, "gossip", "bin/gossip", "the agent to measure")
	f.StringVar(&s.packages, "packages", "",
		"the folder of the packages for the section containers; by default, they are built")
	f.StringVar(&s.page, "page", defaultPage, "the page for the results of whole sections; empty: only print them")
	f.BoolVar(&s.peers, "peers", true, "also measure Serf, etcd and Consul")
	f.IntVar(&s.large, "n", 100, "agents of a large cluster")
	f.IntVar(&s.small, "small", 30, "agents of a small cluster")
	f.IntVar(&s.events, "events", 25, "number of events")
	f.IntVar(&s.trials, "trials", 5,
		"number of killed agents, of power losses in each cluster, and of runs of each tool")
	f.IntVar(&s.silences, "silences", 24, "number of silent hosts")
	f.IntVar(&s.repeated, "repeat", 20, "number of restarts")
	f.DurationVar(&s.idle, "idle", 30*time.Second, "how long to measure idle agents")
	f.DurationVar(&s.outage, "outage", time.Minute, "minimum time without a link between two sites")
	f.DurationVar(&s.timeout, "timeout", 20*time.Minute, "time limit of a test")

	var known []string
	var list strings.Builder
	for _, section := range all {
		known = append(known, section.name)
		fmt.Fprintf(&list, "\n  %s:", section.name)
		for _, t := range section.tests {
			known = append(known, t.name)
			fmt.Fprint(&list, " ", t.name)
		}
	}
	f.Usage = func() {
		fmt.Fprintf(f.Output(),
			"Usage: make bench ARGS='[options] [section or test ...]'\n\nSections and their tests:%s\n\nOptions:\n", &list)
		f.PrintDefaults()
	}

	if err := f.Parse(args); err != nil {
		return s, nil, err
	}
	if min(s.large, s.small) < 8 || max(s.large, s.small) > 240 || s.events < 1 {
		return s, nil, errors.New("-n and -small must be 8 to 240, and -events at least 1")
	}
	for _, name := range f.Args() {
		name = cmp.Or(partOf[name], name) // a measurement without its own test selects the test that has it
		names = append(names, name)
		if !slices.Contains(known, name) {
			return s, nil, fmt.Errorf("unknown section or test %q; choose from:%s", name, &list)
		}
	}
	return s, names, nil
}

// sleep returns early if the test is interrupted.
func (b *bench) sleep(d time.Duration) { _ = life.Sleep(b.ctx, d) }

// inParallel runs f for all items at the same time.
func inParallel[T any](items []T, f func(T) error) error {
	errs := make([]error, len(items))
	var all sync.WaitGroup
	for i, item := range items {
		all.Go(func() { errs[i] = f(item) })
	}
	all.Wait()
	return errors.Join(errs...)
}

// untilError runs one step after the other, and none after a failed one.
func untilError(steps ...func() error) error {
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// inTurn runs f for one item after the other, also after an error, and returns all errors.
func inTurn[T any](items []T, f func(T) error) (err error) {
	for _, item := range items {
		err = errors.Join(err, f(item))
	}
	return err
}
