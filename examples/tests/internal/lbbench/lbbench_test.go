// Package lbbench measures what clients of HAProxy and nginx notice while members join and leave every
// second: with gossip-lbsync, and with an event handler that renders a file and reloads at each change.
// Agents, balancers and clients are real. `make bench ARGS=balancers` runs it.
package lbbench

import (
	"cmp"
	"context"
	"embed"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

//go:embed haproxy nginx
var files embed.FS

const (
	steady   = 4               // members that stay
	lifetime = 5 * time.Second // of the others, from their join to their leave
	startup  = 500 * time.Millisecond
	grace    = 5 * time.Second // how long a web server runs on after its agent has left
)

// trial is one measurement.
type trial struct {
	name     string
	balancer string // haproxy or nginx
	handler  bool   // an event handler in place of gossip-lbsync
	advice   bool   // HAProxy with the option for reloads that gossip-lbsync advises
	kept     bool   // half of the clients keep their connections
	often    bool   // nginx reloads once a second
}

var trials = []trial{
	{name: "haproxy, gossip-lbsync", balancer: "haproxy", kept: true},
	{name: "haproxy, template and reload", balancer: "haproxy", handler: true, kept: true},
	{name: "nginx, gossip-lbsync", balancer: "nginx"},
}

var (
	bin    = flag.String("bin", cmp.Or(os.Getenv("GOSSIP_BIN"), "../../../../bin"), "directory with the programs that `make build` builds")
	length = flag.Duration("length", 0, "how long members join and leave, such as 1m; 0 skips the benchmark")
	rate   = flag.Int("rate", 500, "requests per second")
)

// BenchmarkChurn reports the requests that failed, the reloads, and the response times of clients.
func BenchmarkChurn(b *testing.B) {
	if *length == 0 {
		b.Skip("set -length to run this benchmark")
	}
	for _, t := range trials {
		b.Run(t.name, func(b *testing.B) {
			for b.Loop() {
				if err := t.run(b); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func (t trial) run(b *testing.B) error {
	ctx, cancel := context.WithTimeout(b.Context(), *length+2*time.Minute)
	defer cancel()
	stage, err := harness.New(*bin)
	if err != nil {
		return err
	}
	defer stage.Close()
	balancer, err := t.start(ctx, stage)
	if err != nil {
		return err
	}
	for i := range steady {
		if _, _, err := balancer.member(ctx, fmt.Sprintf("steady-%d", i), 0); err != nil {
			return err
		}
	}
	if err := balancer.settled(ctx); err != nil {
		return err
	}
	before, err := balancer.reloads()
	if err != nil {
		return err
	}
	endLoad := startLoad(balancer.addr, *rate, t.kept)
	joins, err := balancer.churn(ctx, *length)
	s := endLoad()
	if err != nil {
		return err
	}
	after, err := balancer.reloads()
	if err != nil {
		return err
	}
	b.ReportMetric(float64(after-before), "reloads")
	b.ReportMetric(float64(joins), "joins")
	s.report(b)
	return nil
}

func (s seen) report(b *testing.B) {
	b.ReportMetric(float64(s.requests), "requests")
	b.ReportMetric(float64(s.failed), "failed")
	b.ReportMetric(s.p99.Seconds()*1000, "p99-ms")
	b.ReportMetric(s.worst.Seconds()*1000, "max-ms")
	b.ReportMetric(0, "ns/op")
	for cause, n := range s.causes {
		b.Logf("%d failed with:%s", n, cause)
	}
}

// start starts an agent, a load balancer, and the program that keeps it in sync.
func (t trial) start(ctx context.Context, stage *harness.Stage) (*balancer, error) {
	program, err := harness.LookPath(t.balancer)
	if err != nil {
		return nil, err
	}
	addr, err := loopback.FreeAddr(harness.Loopback(1))
	if err != nil {
		return nil, err
	}
	rpc, err := loopback.FreeAddr(harness.Loopback(1))
	if err != nil {
		return nil, err
	}
	replace := map[string]string{"127.0.0.1:8080": addr, "127.0.0.1:7373": rpc}
	if t.often {
		replace["13s"] = "1s"
	}
	if t.balancer == "haproxy" {
		replace["/run/lb"], replace["$GOSSIP"] = stage.Dir, stage.Program("gossip")
		if t.advice {
			replace["# advice"] = "option idle-close-on-response"
		}
	}
	own, err := fs.Sub(files, t.balancer)
	if err != nil {
		return nil, err
	}
	if err := stage.Unpack(own, replace); err != nil {
		return nil, err
	}
	b := &balancer{Stage: stage, kind: t.balancer, addr: addr}
	first, argv := "backend.cfg", []string{"-W", "-S", stage.Path("master.sock"), "-p", stage.Path("haproxy.pid"), "-f", "haproxy.cfg", "-f", "backend.cfg"}
	empty := "backend web\n"
	if t.balancer == "nginx" {
		first, argv, empty = "upstream.conf", []string{"-p", stage.Dir, "-c", "nginx.conf"}, "upstream web { server 127.0.0.1:1 down; }\n"
	}
	if _, err := stage.Write(first, empty); err != nil {
		return nil, err
	}
	if _, err := stage.Start(t.balancer, program, argv...); err != nil {
		return nil, err
	}
	lb := harness.AgentConfig{Name: "lb", RPC: rpc}
	if t.handler {
		lb.Args = []string{"-event-handler=member-join,member-leave,member-failed,member-update=sh " + stage.Path("handler")}
	}
	if b.lb, err = stage.StartAgent(ctx, lb); err != nil {
		return nil, err
	}
	if !t.handler {
		if _, err := stage.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", "lbsync.hcl"); err != nil {
			return nil, err
		}
	}
	return b, nil
}
