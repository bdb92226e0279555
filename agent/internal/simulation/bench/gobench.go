//go:build linux

package bench

import (
	"cmp"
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
func (b *bench) goBench(pkg, pattern, benchtime string, args ...string) (goResults, error) {
	args = append([]string{"test", "-trimpath", pkg, "-run=^$", "-bench=" + pattern, "-benchtime=" + benchtime}, args...)
	cmd := exec.CommandContext(b.ctx, "go", args...) //nolint:gosec // constants
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // also the test binary
	cmd.WaitDelay = patience
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return goResults(out), err
}

// values returns a metric from all result lines of a benchmark.
func (r goResults) values(benchmark, metric string) (values []float64) {
	lines := regexp.MustCompile(`(?m)^Benchmark` + regexp.QuoteMeta(strings.ReplaceAll(benchmark, " ", "_")) + `(-\d+)?[ \t].*`)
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

// goRow is a row with a metric of a Go benchmark, divided by divisor.
type goRow struct {
	what, unit        string
	benchmark, metric string
	divisor           float64
}

// goRows runs the benchmark of each row once, and adds the rows.
func (b *bench) goRows(pkg, benchtime string, rows []goRow) error {
	results := map[string]goResults{}
	return inTurn(rows, func(r goRow) (err error) {
		if results[r.benchmark] == "" {
			results[r.benchmark], err = b.goBench(pkg, "^Benchmark"+strings.ReplaceAll(r.benchmark, "/", "$/^")+"$", benchtime)
		}
		return cmp.Or(err, b.putGo(gossip, r, noTarget, results[r.benchmark]))
	})
}

func (b *bench) putGo(program string, r goRow, goal target, results goResults) error {
	values := results.values(r.benchmark, r.metric)
	if len(values) == 0 {
		return fmt.Errorf("the benchmark %s has not reported %s", r.benchmark, r.metric)
	}
	for _, v := range values {
		b.put(program, r.what, r.unit, goal, v/r.divisor)
	}
	return nil
}

// testDNS returns a test that compares DNS servers under one kind of load.
func testDNS(load string, throughput bool, mixes string, args ...string) func(*bench) error {
	titles := map[string]string{"A": "one A record", "service": "20 A records", "SRV": "20 SRV records", "NXDOMAIN": "no such name"}
	return func(b *bench) error {
		results, err := b.goBench("./dnsserver/internal/bench", "Servers", "1x",
			append([]string{"-peers=nsd,knot,bind,coredns", "-burst=400ms", "-mix=" + mixes}, args...)...)
		for _, program := range []string{gossip, "NSD", "Knot", "BIND", "CoreDNS"} {
			id := strings.ToLower(program)
			if _, version, ok := strings.Cut(string(results), "version of "+id); ok {
				b.note("%s %s.", program, versionPattern.FindString(version))
			}
			for mix := range strings.SplitSeq(mixes, ",") {
				name, what := "Servers/"+mix+"/"+id, load+": "+titles[mix]
				cost := results.values(name, "µs/query")
				if len(cost) == 0 {
					b.note("**Not measured**: %s is missing or did not answer.", program)
					continue
				}
				b.put(program, what, "µs", noTarget, cost...)
				if throughput {
					b.put(program, what+", thousand queries a second", "", noTarget, median(results.values(name, "queries/s"))/1000)
				}
				if slices.Max(results.values(name, "wrong")) > 0 {
					b.note("**Wrong answers** from %s (%s).", program, what)
				}
			}
		}
		return err
	}
}

func (b *bench) testTerraform() error {
	if b.installed("terraform", "version") == "" {
		return nil
	}
	return b.goRows("./terraform-provider/internal/provider", "5x", []goRow{
		{"3 members: mean time", "s", "Plan/members=3", "ns/op", 1e9},
		{"3 members: largest process", "MiB", "Plan/members=3", "MiB/process", 1},
		{"1,000 members: mean time", "s", "Plan/members=1000", "ns/op", 1e9},
		{"1,000 members: largest process", "MiB", "Plan/members=1000", "MiB/process", 1},
	})
}

// testBalancer returns a test of what the clients of a load balancer notice.
func testBalancer(title string) func(*bench) error {
	const pkg, churn, maintenance = "./examples/internal/lbbench", "20s", "10s"
	id := strings.ToLower(title)
	columns := [][2]string{{gossip, "gossip-lbsync"}, {"template", "template and reload"}}
	if id == "haproxy" {
		columns = append(columns, [2]string{"template, `idle-close-on-response`", "template and reload, idle-close-on-response"})
	}
	return func(b *bench) error {
		if b.installed(id, "-v") == "" {
			return nil
		}
		results, err := b.goBench(pkg, "Churn/"+id, "1x", "-length="+churn)
		for _, column := range columns {
			program, name := column[0], "Churn/"+id+", "+column[1]
			err = errors.Join(err,
				b.putGo(program, goRow{title + ", members join and leave: requests", "", name, "requests", 1}, noTarget, results),
				b.putGo(program, goRow{title + ": failed requests", "", name, "failed", 1}, atMost(0), results),
				b.putGo(program, goRow{title + ": reloads", "", name, "reloads", 1}, noTarget, results),
				b.putGo(program, goRow{title + ": response time, p99", "ms", name, "p99-ms", 1}, noTarget, results),
				b.putGo(program, goRow{title + ": slowest response", "ms", name, "max-ms", 1}, noTarget, results))
		}
		name := "Services/" + id
		results, failed := b.goBench(pkg, name, "1x", "-length="+maintenance)
		return errors.Join(err, failed,
			b.putGo(gossip, goRow{title + ", instances enter maintenance in turn: requests", "", name, "requests", 1}, noTarget, results),
			b.putGo(gossip, goRow{title + ": failed requests during maintenance", "", name, "failed", 1}, atMost(0), results))
	}
}

func (b *bench) testReconcile() error {
	const pkg = "./lbsync/internal/reconcile"
	if b.installed("haproxy", "-v") == "" {
		return nil
	}
	return errors.Join(
		b.goRows(pkg, "200x", []goRow{
			{"100 members, no configured waits: a new member is in HAProxy", "ms", "EventToHAProxy", "ms-in-p50", 1},
			{"a new member, p99", "ms", "EventToHAProxy", "ms-in-p99", 1},
			{"a member that left is out of HAProxy", "ms", "EventToHAProxy", "ms-out-p50", 1},
			{"a member that left, p99", "ms", "EventToHAProxy", "ms-out-p99", 1},
		}),
		b.goRows(pkg, "1x", []goRow{
			{"1,000 members, 100 changes a second: share of a core", "%", "Churn", "cores", 0.01},
			{"HAProxy has the last change after", "ms", "Churn", "ms-behind", 1},
		}))
}

func (b *bench) testFunctions() error {
	const benchtime = "300ms"
	return errors.Join(
		b.goRows("./agent/internal/wire", benchtime, []goRow{
			{"encode a join", "ns", "Messages/encode/join", "ns/op", 1},
			{"decode a join", "ns", "Messages/decode/join", "ns/op", 1},
		}),
		b.goRows("./agent/internal/cluster/state", benchtime, []goRow{
			{"handle a new user event", "ns", "UserEvent/new", "ns/op", 1},
			{"handle a duplicate", "ns", "UserEvent/duplicate", "ns/op", 1},
			{"handle 10,000 joins", "ms", "Join10000/publish each false", "ns/op", 1e6},
		}),
		b.goRows("./agent/internal/frontend/rpc", benchtime, []goRow{
			{"a client reads 10,000 members over RPC", "ms", "ClientMembers", "ns/op", 1e6},
		}),
		b.goRows("./dnsserver", benchtime, []goRow{
			{"answer a DNS query without system calls: one A record", "ns", "FastPath/A", "ns/op", 1},
			{"20 SRV records", "ns", "FastPath/srv20", "ns/op", 1},
			{"10,000 members: a change is in the DNS answers", "µs", "UpdateToAnswer10000/own", "µs-median", 1},
			{"with three instances on each member", "µs", "UpdateToAnswer10000/3-instances", "µs-median", 1},
			{"a zone of 10,000 members, after a query for each name", "MiB", "Memory10000", "MiB-asked", 1},
		}))
}
