package containers

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/service"
)

// BenchmarkCost measures what it costs an agent to get many instances, and to lose them again. The agent is
// the program in $GOSSIP_BIN, so its figures include neither the watcher nor Docker. The benchmark fails if
// ten times the instances cost more than twelve times as much.
func BenchmarkCost(b *testing.B) {
	for _, source := range []struct {
		name    string
		few     int
		connect func(*meteredAgent) (add, remove func(n int))
	}{
		{"containers", 20, throughWatcher},
		{"consul", 100, throughConsulAPI},
	} {
		costs := map[int]map[string]float64{} // by the number of instances, and by unit
		for _, size := range []int{source.few, 10 * source.few} {
			b.Run(fmt.Sprintf("%s=%d", source.name, size), func(b *testing.B) {
				sums := map[string]float64{}
				for b.Loop() {
					a := startMeteredAgent(b)
					add, remove := source.connect(a)
					a.measure(sums, "add", size, add, size)
					a.measure(sums, "remove", size, remove, 0)
					a.stop()
				}

				for unit := range sums {
					sums[unit] /= float64(b.N)
					b.ReportMetric(sums[unit], unit)
				}
				b.ReportMetric(0, "ns/op")
				costs[size] = sums
			})
		}

		for unit, few := range costs[source.few] {
			if growth := costs[10*source.few][unit] / few; growth > 12 {
				b.Errorf("%s: %s grows %.1f-fold", source.name, unit, growth)
			}
		}
	}
}

// throughWatcher starts and removes containers.
func throughWatcher(a *meteredAgent) (add, remove func(n int)) {
	d := newFakeDocker(a.b)
	ctx, cancel := context.WithCancel(a.b.Context())
	ready := make(chan struct{})
	ended := make(chan error, 1)
	go func() {
		ended <- Watch(ctx, Config{Agent: a.rpc, Docker: d.dial, Log: hclog.NewNullLogger(), Ready: func() { close(ready) }})
	}()
	select {
	case <-ready:
	case err := <-ended:
		a.b.Fatal(err)
	}
	a.stopClient = func() {
		cancel()
		a.must(<-ended)
	}

	var started []*fakeContainer
	add = func(n int) { started = append(started, d.run(fmt.Sprint("shop-", n), "NAME=shop")) }
	remove = func(n int) {
		d.stop(started[n])
		d.remove(started[n])
	}
	return add, remove
}

// throughConsulAPI registers and deregisters instances, and waits for each answer.
func throughConsulAPI(a *meteredAgent) (add, remove func(n int)) {
	put := func(path, body string) {
		url := "http://" + a.httpAddr + "/v1/agent/service/" + path
		req, err := http.NewRequestWithContext(a.b.Context(), http.MethodPut, url, strings.NewReader(body))
		a.must(err)
		resp, err := http.DefaultClient.Do(req)
		a.must(err)
		defer resp.Body.Close()
		if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK {
			a.b.Fatalf("%s: %s", path, text)
		}
	}

	target := listen(a.b, 0).Addr()
	add = func(n int) {
		put("register", fmt.Sprintf(`{"ID":"shop-%d","Name":"shop","Port":%d,"Check":{"TCP":"%s","Interval":"1m"}}`, n, 1000+n, target))
	}
	remove = func(n int) { put(fmt.Sprint("deregister/shop-", n), "") }
	return add, remove
}

// meteredAgent is an agent in its own process, with DNS and a data directory.
type meteredAgent struct {
	b           *testing.B
	process     *harness.Process
	rpc         client.Config
	client      *client.Client
	httpAddr    string
	stopClient  func()
	stopQueries func()
}

func startMeteredAgent(b *testing.B) *meteredAgent {
	program := harness.Program(b, filepath.Join(os.Getenv("GOSSIP_BIN"), "gossip"))
	a := &meteredAgent{b: b, rpc: client.Config{Addr: loopback.Addr(b)}, httpAddr: loopback.Addr(b), stopClient: func() {}}
	dnsAddr := loopback.Addr(b)
	cmd := exec.Command(program, "agent", "-node=web-1", "-bind=127.0.0.1:0", "-data-dir="+b.TempDir(),
		"-rpc-addr="+a.rpc.Addr, "-http-addr="+a.httpAddr, "-dns-addr="+dnsAddr)
	cmd.Env = []string{} // GOGC would change the costs
	a.process = harness.Run(b, cmd)

	harness.Eventually(b, func() (err error) {
		a.client, err = client.Dial(b.Context(), a.rpc)
		return err
	})
	ctx, cancel := context.WithCancel(b.Context())
	a.stopQueries = cancel
	go keepAsking(ctx, dnsAddr)
	a.awaitRest()
	return a
}

// keepAsking sends a DNS query each second. Without queries, the agent would not update its zone.
func keepAsking(ctx context.Context, addr string) {
	resolver := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}}
	for life.Sleep(ctx, time.Second) == nil {
		_, _ = resolver.LookupNetIP(ctx, "ip4", "web-1.node.gossip.")
	}
}

func (a *meteredAgent) stop() {
	a.stopClient()
	a.stopQueries()
	a.must(a.client.Close())
	a.process.Kill()
}

func (a *meteredAgent) must(err error) {
	a.b.Helper()
	if err != nil {
		a.b.Fatal(err)
	}
}

// measure takes a number of steps, and adds their costs to sums. The costs include the first results of
// checks, and the saves that follow later. Then the agent must have a number of passing instances.
func (a *meteredAgent) measure(sums map[string]float64, name string, steps int, step func(n int), want int) {
	before := a.usage()
	for n := range steps {
		step(n)
	}
	after := a.awaitRest() // asking the agent would add to its costs
	sums[name+"-cpu-ms"] += (after.cpu - before.cpu).Seconds() * 1000
	sums[name+"-written-kB"] += float64(after.written-before.written) / 1000

	services, err := a.client.Services(a.b.Context())
	a.must(err)
	passing := 0
	for _, s := range services {
		if s.Status == service.Passing {
			passing++
		}
	}
	if len(services) != want || passing != want {
		a.b.Fatalf("%s: %d of %d instances pass, want %d", name, passing, len(services), want)
	}
}

// awaitRest waits until the agent has written next to nothing for longer than the store delays a save. It
// returns the usage at the start of that rest.
func (a *meteredAgent) awaitRest() usage {
	const rest, idleBytes = 6500 * time.Millisecond, 1000
	last := a.usage()
	lastActive := last
	a.must(harness.Poll(5*time.Minute, 100*time.Millisecond, harness.That("a resting agent", func() bool {
		now := a.usage()
		if now.written-last.written > idleBytes {
			lastActive = now
		}
		last = now
		return time.Since(lastActive.at) > rest
	})))
	return lastActive
}

// usage is what a process has used since its start.
type usage struct {
	at      time.Time
	cpu     time.Duration
	written int64 // bytes to files, sockets and the log
}

func (a *meteredAgent) usage() usage {
	clock := int32(^a.process.Pid()<<3 | 2) // as in clock_getcpuclockid(3)
	var cpu unix.Timespec
	a.must(unix.ClockGettime(clock, &cpu))
	u := usage{at: time.Now(), cpu: time.Duration(cpu.Nano())}

	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", a.process.Pid()))
	a.must(err)
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &u.written)
	a.must(err)
	return u
}
