//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// goResults is the output of the Go benchmarks of another package.
type goResults string

// goBench runs Go benchmarks. If one fails, it also returns the results of the others.
func (b *bench) goBench(pkg, pattern string, args ...string) (goResults, error) {
	args = append([]string{"test", "-trimpath", pkg, "-run=^$", "-bench=" + pattern, "-benchtime=1x"}, args...)
	cmd := exec.CommandContext(b.ctx, "go", args...) //nolint:gosec // constants
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // also the test binary
	cmd.WaitDelay = deliveryTimeout
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return goResults(out), err
}

// values returns a metric from all result lines of a benchmark.
func (r goResults) values(benchmark, metric string) (values []float64) {
	name := regexp.QuoteMeta(strings.ReplaceAll(benchmark, " ", "_"))
	lines := regexp.MustCompile(`(?m)^Benchmark` + name + `(-\d+)?[ \t].*`)
	for _, line := range lines.FindAllString(string(r), -1) {
		fields := strings.Fields(line)
		if i := slices.Index(fields, metric); i > 0 {
			if v, err := strconv.ParseFloat(fields[i-1], 64); err == nil {
				values = append(values, v)
			}
		}
	}
	return values
}

// goRow is a row with a metric of a Go benchmark.
type goRow struct {
	what, unit        string
	benchmark, metric string
}

func (b *bench) putGo(program string, r goRow, goal target, results goResults) error {
	values := results.values(r.benchmark, r.metric)
	if len(values) == 0 {
		return fmt.Errorf("the benchmark %s has not reported %s", r.benchmark, r.metric)
	}
	b.put(program, r.what, r.unit, goal, values...)
	return nil
}

// testDNS returns a test that compares DNS servers under one kind of load. load names it in the
// table, and args are the flags of the Go benchmark that produce it. mixes lists the kinds of
// queries, separated by commas. If the benchmark fails, the test still reports the results that it
// has.
func testDNS(load, mixes string, args ...string) func(*bench) error {
	titles := map[string]string{
		"A":        "one A record",
		"service":  "20 A records",
		"zone":     "20 A records of the own zone",
		"SRV":      "20 SRV records",
		"NXDOMAIN": "no such name",
		"down":     "a service that is down",
	}

	return func(b *bench) error {
		results, err := b.goBench("./dnsserver/internal/bench", "Servers",
			append([]string{"-peers=nsd,knot,bind,coredns", "-burst=400ms", "-mix=" + mixes}, args...)...)

		for _, program := range []string{gossip, "NSD", "Knot", "BIND", "CoreDNS"} {
			id := strings.ToLower(program)
			if _, version, ok := strings.Cut(string(results), "version of "+id); ok {
				b.note("%s %s.", program, versionPattern.FindString(version))
			}

			for mix := range strings.SplitSeq(mixes, ",") {
				name := "Servers/" + mix + "/" + id
				what := load + ": " + titles[mix]
				cost := results.values(name, "µs/query")
				if len(cost) == 0 {
					b.note("**Not measured**: %s is missing or did not answer.", program)
					continue
				}
				goal := noTarget
				if mix == "zone" {
					goal = relative(1.2, gossip).inRow(load + ": " + titles["service"])
				}
				b.put(program, what, "µs", goal, cost...)
				if slices.Max(results.values(name, "wrong")) > 0 {
					b.note("**Wrong answers** from %s (%s).", program, what)
				}
			}
		}
		return err
	}
}

// testBalancer returns a test of what the clients of a load balancer notice while members join and
// leave. title is "HAProxy" or "nginx". For HAProxy, it compares gossip-lbsync with a template.
func testBalancer(title string) func(*bench) error {
	id := strings.ToLower(title)
	type column struct{ program, benchmark string }
	columns := []column{{gossip, "gossip-lbsync"}}
	if id == "haproxy" {
		columns = append(columns, column{"template", "template and reload"})
	}

	return func(b *bench) error {
		if b.installed(id, "-v") == "" {
			return nil
		}

		results, err := b.goBench("./examples/tests/internal/lbbench", "Churn/"+id, "-length=20s")
		for _, col := range columns {
			name := "Churn/" + id + ", " + col.benchmark
			put := func(what, unit, metric string, goal target) error {
				row := goRow{what: title + what, unit: unit, benchmark: name, metric: metric}
				return b.putGo(col.program, row, goal, results)
			}
			err = errors.Join(err,
				put(", members join and leave: requests", "", "requests", noTarget),
				put(": failed requests", "", "failed", atMost(0)),
				put(": reloads", "", "reloads", noTarget),
				put(": response time, p99", "ms", "p99-ms", noTarget),
				put(": slowest response", "ms", "max-ms", noTarget))
		}
		return err
	}
}
