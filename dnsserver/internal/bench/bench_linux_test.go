// Package bench compares this DNS server with NSD, Knot, BIND and CoreDNS, with the same zone and
// queries.
//
// Results of one program vary more between runs than good servers differ. So all servers run at the
// same time and get short bursts of queries in turn.
// The results are processor time per answered query, as the kernel accounts it for the server's
// processes, and answered queries per second.
//
// Servers whose program is not in PATH are left out. CoreDNS is built from the Go module proxy into
// the user's cache directory if it is missing.
package bench

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

// options are the flags of the benchmark, to be given after -args.
type options struct {
	peers  string
	mixes  string
	rounds int
	burst  time.Duration
	rate   int
	free   bool

	sockets, inFlight int
}

var flags options

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "serve" {
		if err := serve(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, "bench serve:", err)
			os.Exit(1)
		}
		return
	}
	flag.StringVar(&flags.peers, "peers", "", "servers to compare with: nsd, knot, bind, coredns, separated by commas")
	flag.StringVar(&flags.mixes, "mix", "A,service,zone,SRV,NXDOMAIN,down", "kinds of queries, separated by commas")
	flag.IntVar(&flags.rounds, "rounds", 5, "number of bursts for each server")
	flag.DurationVar(&flags.burst, "burst", 1200*time.Millisecond, "length of a burst")
	flag.IntVar(&flags.rate, "rate", 0, "queries per second; 0 means as many as the server answers")
	flag.BoolVar(&flags.free, "free", false, "use two workers and two clients on all processors, instead of one of each on its own processor")
	flag.IntVar(&flags.sockets, "sockets", 8, "number of client sockets, at least 2")
	flag.IntVar(&flags.inFlight, "outstanding", 32, "queries in flight per socket, 1 to 64")
	os.Exit(m.Run())
}

// BenchmarkServers prints a result line for each burst. It takes minutes, so it runs only if
// there are servers to compare with.
func BenchmarkServers(b *testing.B) {
	if flags.peers == "" {
		b.Skip("no servers to compare with: set -peers, as 'make bench' does")
	}
	if flags.sockets < 2 || flags.inFlight < 1 || flags.inFlight > maxInFlight || flags.rounds < 1 {
		b.Fatal("-sockets, -outstanding or -rounds is out of range")
	}
	plan, err := place(flags.free)
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	if err := writeZone(dir); err != nil {
		b.Fatal(err)
	}
	servers := []server{self()}
	for _, name := range list(flags.peers) {
		s, err := findPeer(b.Context(), name, dir)
		if err != nil {
			b.Logf("without %s: %v", name, err)
			continue
		}
		fmt.Printf("version of %s: %s\n", s.name, s.version)
		servers = append(servers, s)
	}
	fmt.Printf("%s; %+v\n\n", plan, flags)
	for _, name := range list(flags.mixes) {
		m, err := mixNamed(name)
		if err != nil {
			b.Fatal(err)
		}
		compare(b, plan, dir, m, servers)
	}
}

func list(s string) []string {
	return slices.DeleteFunc(strings.Split(s, ","), func(s string) bool { return s == "" })
}

// compare measures all servers with one kind of queries.
func compare(b *testing.B, p placement, dir string, m *mix, servers []server) {
	ctx, cancel := context.WithCancel(b.Context())
	var running []*process
	defer func() {
		cancel()
		for _, r := range running {
			r.stop()
		}
	}()
	for _, s := range servers {
		r, err := s.start(ctx, p, dir, m)
		if err != nil && s.name == selfName {
			b.Fatal(err)
		}
		if err != nil {
			b.Logf("%s without %s: %v", m.name, s.name, err)
			continue
		}
		running = append(running, r)
	}
	for range flags.rounds {
		for _, r := range running {
			before, err := r.cpu()
			if err != nil {
				b.Fatalf("%s: %v", r.name, err)
			}
			got, err := load(p, r.addr, m)
			if err != nil {
				b.Fatalf("%s: %v", r.name, err)
			}
			after, err := r.cpu()
			if err != nil {
				b.Fatalf("%s: %v", r.name, err)
			}
			if got.answered > 0 {
				n := float64(got.answered)
				fmt.Printf("BenchmarkServers/%s/%s %d %.3f µs/query %.0f queries/s %.0f B/reply %d lost %d wrong\n", m.name, r.name, got.answered,
					(after-before).Seconds()*1e6/n, n/got.took.Seconds(), float64(got.octets)/n, got.lost, got.wrong)
			}
		}
	}
}
