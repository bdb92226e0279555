// Command simulate measures simulated clusters for "make simulate": how long messages take to reach
// all members, and the traffic, with Serf's timing and with that of gossip agents. See
// docs/internals/scale.md.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/sim"
)

func main() {
	if err := simulate(os.Args[1:], os.Stdout, os.Stderr); err != nil {
		if !errors.Is(err, flag.ErrHelp) {
			fmt.Fprintln(os.Stderr, "simulate:", err)
		}
		os.Exit(1)
	}
}

// simulate measures each cluster size that args select, with Serf's timing and with gossip's. It
// prints the table of results to out, and what it is doing to progress.
func simulate(args []string, out, progress io.Writer) error {
	flags := flag.NewFlagSet("simulate", flag.ContinueOnError)
	flags.SetOutput(progress)
	sizes := flags.String("n", "10,30,100,300,1000", "cluster sizes, comma-separated")
	seed := flags.Uint64("seed", 1, "seed; the same seed repeats the results")
	loss := flags.Float64("loss", 0, "percentage of lost packets")
	delay := flags.Duration("delay", 0, "one-way latency, a fifth of it random; 0 means that of a local network")
	const override = "value for gossip agents, instead of their profile's"
	probeInterval := flags.Duration("probe-interval", 0, override)
	probeTimeout := flags.Duration("probe-timeout", 0, override)
	gossipInterval := flags.Duration("gossip-interval", 0, override)
	pushPullInterval := flags.Duration("push-pull-interval", 0, override)
	suspicion := flags.Int("suspicion-mult", 0, override)
	gossipNodes := flags.Int("gossip-nodes", 0, override)
	if err := flags.Parse(args); err != nil {
		return err
	}

	network := sim.LAN()
	network.Loss = *loss / 100
	if *delay > 0 {
		network.DelayMin = *delay * 4 / 5
		network.DelayJitter = *delay / 5
	}

	gossip := sim.GossipLAN()
	gossip.ProbeInterval = cmp.Or(*probeInterval, gossip.ProbeInterval)
	gossip.ProbeTimeout = cmp.Or(*probeTimeout, gossip.ProbeTimeout)
	gossip.GossipInterval = cmp.Or(*gossipInterval, gossip.GossipInterval)
	gossip.PushPullInterval = cmp.Or(*pushPullInterval, gossip.PushPullInterval)
	gossip.SuspicionMult = cmp.Or(*suspicion, gossip.SuspicionMult)
	gossip.GossipNodes = cmp.Or(*gossipNodes, gossip.GossipNodes)

	var counts []int
	for text := range strings.SplitSeq(*sizes, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil || n < 5 || n > 20000 {
			return fmt.Errorf("%q is not a size between 5 and 20000 (-n)", text)
		}
		counts = append(counts, n)
	}

	debug.SetGCPercent(40) // collect garbage earlier, because the large tables stay in use
	var results []result
	for _, n := range counts {
		for _, p := range []profile{{stockProfile, sim.SerfLAN()}, {gossipProfile, gossip}} {
			began := time.Now()
			r := sim.Measure(n, *seed, p.timing, network, func(what string) {
				fmt.Fprintf(progress, "%d agents, %s: %s\n", n, p.name, what)
			})
			results = append(results, result{Profile: p.name, Report: r})
			fmt.Fprintf(progress, "%d agents, %s: %v of virtual time and %d steps took %v\n",
				n, p.name, r.Virtual.Round(time.Second), r.Steps, time.Since(began).Round(100*time.Millisecond))
		}
	}
	return table(out, results)
}

type profile struct {
	name   string
	timing sim.Timing
}

// Names of the two profiles.
const (
	stockProfile  = "serf-lan"
	gossipProfile = "lan"
)

type result struct {
	Profile string
	sim.Report
}

// cold returns the time of a cold start in milliseconds.
func cold(r sim.Report) string {
	if r.Cold.Of == 0 {
		return "-"
	}
	return strconv.FormatInt(r.Cold.All.Milliseconds(), 10)
}

// table prints a line for each size and profile. Times are in milliseconds.
func table(w io.Writer, results []result) error {
	var b strings.Builder
	row := func(cells ...any) {
		format := "%-7v %-9v %7v %7v %7v  %9v  %7v %7v  %8v  %7v %7v %8v  %6v  %8v %8v\n"
		fmt.Fprintf(&b, format, cells...)
	}

	row("agents", "profile", "event", "99 %", "all", "B/event",
		"join", "leave", "crash", "silent", "false", "cold", "pkt/s", "B/s", "push/pull")
	for _, r := range results {
		ms := func(d time.Duration) int64 { return d.Milliseconds() }
		all := func(s sim.Spread) string {
			text := strconv.FormatInt(ms(s.All), 10)
			if !s.Complete() {
				text += "!"
			}
			return text
		}
		row(r.Nodes, r.Profile, ms(r.Event.Half), ms(r.Event.Most), all(r.Event), int(r.EventBytes),
			all(r.Join), all(r.Leave), all(r.Crash), all(r.Silent), r.False, cold(r.Report),
			fmt.Sprintf("%.1f", r.Idle.PacketsPerSecond), int(r.Idle.BytesPerSecond),
			fmt.Sprintf("%.0f %%", 100*r.Idle.StreamShare))
	}

	b.WriteString(`
Times are in milliseconds of virtual time, and medians of five runs.
event    until half, 99 % and all agents have received a user event; B/event: bytes that an agent sends for it
join     until all agents see a join; leave: until all see a leave
crash    until all agents mark a killed agent as failed; silent: the same for a host without power
!        in one of the runs, an agent had to wait for a push/pull
false    false failures in a minute with 5 % packet loss and one agent frozen for 3 s
cold     agents start together and join the first: until all know all
The last three columns are for an idle agent: packets and bytes a second, with headers, and the share of push/pulls.
`)
	_, err := io.WriteString(w, b.String())
	return err
}
