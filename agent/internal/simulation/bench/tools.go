//go:build linux

package bench

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// tools measures the programs that read a whole cluster, with one real agent in a crowd.
type tools struct {
	*webCluster
	others *deployedCrowd
}

// testTools returns a test with 1,000 members and 5,000 instances.
func testTools(measure func(*tools) error) func(*bench) error {
	return func(b *bench) error {
		return b.withTools(1000, 100, func(t *tools) error {
			return untilError(t.rest, func() error { return measure(t) }, t.addLoad)
		})
	}
}

// withTools starts one real agent, lets it join a crowd, and runs f. The crowd is a cluster that
// this process simulates, with the given numbers of members and deployed services.
func (b *bench) withTools(members, services int, f func(*tools) error) error {
	web, err := b.startWeb(b.gossip(agentKind{plain: true, http: true}), 1)
	if err != nil {
		return err
	}

	c := &deployedCrowd{
		services: services,
		crowd: crowd{
			subnet:  byte(b.subnet), //nolint:gosec // below 200
			members: members,
			agent:   netip.AddrPortFrom(web.addr(0), web.port()),
			store:   kv.New(kv.Config{Writer: crowdName(0), Limit: 1 << 20, TombstoneTTL: time.Hour}),
		},
	}
	t := &tools{webCluster: web, others: c}

	// The members of the crowd report the same version as the agent.
	a := web.agents[0]
	versions, err := a.rpc.Versions(b.ctx, api.VersionsRequest{})
	c.version = versions.Versions[a.name]
	c.answerOther = c.answerStatus
	if err == nil {
		err = c.listen(b.ctx)
	}
	if err != nil {
		web.stop()
		return err
	}
	defer c.stop()
	defer web.stop()
	defer web.client.CloseIdleConnections()

	return untilError(c.fill, t.join, t.copyDigest, func() error { return f(t) })
}

// join lets the agent join the crowd, and waits until it has all members and instances.
func (t *tools) join() error {
	c := t.others
	a := t.agents[0]
	if _, err := a.rpc.Join(t.ctx, []string{c.addr(0).String()}, false /* replay */); err != nil {
		return err
	}
	for i := range c.services {
		if err := t.await(serviceName(i), c.members*servicesEach/c.services); err != nil {
			return err
		}
	}
	return t.awaitMembers(a, c.members+1)
}

// rest waits until the agent has finished the work of its join.
func (t *tools) rest() error {
	err := t.others.drain(t.ctx)
	t.sleep(10 * time.Second)
	return err
}

// copyDigest lets the crowd claim to have the entries of the agent.
func (t *tools) copyDigest() error {
	stats, err := agentstatus.Read(t.ctx, t.agents[0].rpc)
	if err != nil {
		return err
	}
	digest, err := strconv.ParseUint(stats.Store.Digest, 16, 64)
	t.others.digest.Store(digest)
	return err
}

// addLoad shows whether other programs have prolonged the wall times.
func (t *tools) addLoad() error {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return err
	}
	var load float64
	_, err = fmt.Sscan(string(text), &load)
	t.add("load average of the machine, after each test", "", noTarget, load)
	return err
}

// runStatus returns the processor time of 'gossip status', which must find no fault.
func (t *tools) runStatus() (time.Duration, error) {
	args := []string{"status", "-timeout=" + stepTimeout.String(), "-rpc-addr=" + t.agents[0].rpcAddr.String()}
	cmd := exec.CommandContext(t.ctx, t.set.gossip, args...) //nolint:gosec // the program that the user named
	out, err := t.output(0, cmd)
	if err != nil {
		err = fmt.Errorf("gossip status: %w\n%s", err, out)
	}
	if cmd.ProcessState == nil {
		return 0, err
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

func (t *tools) status() error { return t.timeStatus("`gossip status`") }

// timeStatus runs 'gossip status' once for each trial, and adds rows for its duration and processor
// time. what is the beginning of their titles.
func (t *tools) timeStatus(what string) error {
	for range t.set.trials {
		if err := t.copyDigest(); err != nil {
			return err
		}
		t.others.records.Store(0)

		var command time.Duration
		began := time.Now()
		used, err := t.cpuDuring(func() (err error) {
			command, err = t.runStatus()
			return err
		})

		// A run that lacks answers of members exits with 2. That is counted, and does not end the
		// test.
		incomplete := 0.0
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 2 {
			incomplete = 1
		} else if err != nil {
			return err
		}

		t.increase(gossip, "runs of `gossip status` that lack answers", atMost(0), incomplete)
		t.add(what, "s", atMost(3), time.Since(began).Seconds())
		t.add(what+": CPU time of the agent", "s", noTarget, used.Seconds())
		t.add(what+": CPU time of the command", "s", noTarget, command.Seconds())
		t.add("states of services that it asks for, with repeats by TCP", "", noTarget, float64(t.others.records.Load()))
	}
	return nil
}

// change sets the status of the first instance of some members.
func (t *tools) change(status service.Status, members ...int) error {
	return inTurn(members, func(member int) error {
		written, err := t.others.setInstance(member, t.others.servicesOf(member)[0], status)
		if err != nil {
			return err
		}
		return t.others.push(written[0])
	})
}

// browser measures how fast the agent's web page opens in Chromium, through a Go benchmark.
func (t *tools) browser() error {
	if t.installed("chromium", "--version") == "" {
		return nil
	}

	results, err := t.goBench("./examples/tests/browser", "RunningAgent", fmt.Sprint("-count=", t.set.trials),
		fmt.Sprintf("-page=http://%s/ui/", t.clientAddr(0, httpPort)))
	if err != nil {
		return err
	}

	rows := []goRow{
		{what: "page: the overview has its verdict", metric: "ms/overview"},
		{what: "page: the list of members opens", metric: "ms/members"},
		{what: "page: the list of services opens", metric: "ms/services"},
		{what: "page: a service opens", metric: "ms/service"},
		{what: "page: its longest task", metric: "ms/longest-task"},
		{what: "page: its longest task, CPU time", metric: "cpu-ms/longest-task"},
	}
	return inTurn(rows, func(r goRow) error {
		r.unit = "ms"
		r.benchmark = "RunningAgent"
		return t.putGo(gossip, r, noTarget, results)
	})
}

// syncHAProxy puts all instances behind one HAProxy. It measures gossip-lbsync at its start, at
// rest and after a change, and then 'gossip status' with that HAProxy.
func (t *tools) syncHAProxy() error {
	began := time.Now()
	// With frequent checks, HAProxy and the crowd would use most of the machine.
	const checks = "check inter 30s fastinter 1s downinter 1s rise 1 fall 1"
	lb, err := t.startBalancerWith(0, t.others.services, "endpoint { allow_loopback = true }", checks)
	if lb == nil {
		return err // nil if HAProxy is not installed
	}
	defer lb.stop()
	if err := t.awaitServers(lb, t.others.members*servicesEach); err != nil {
		return err
	}
	t.add("`gossip-lbsync once`, until a new HAProxy has all servers", "s", noTarget, time.Since(began).Seconds())

	// Treat the process of gossip-lbsync as a cluster of one, to read its processor time and
	// memory.
	daemon := &cluster{agents: []*agent{{name: "gossip-lbsync", cmd: lb.processes[1]}}}
	t.sleep(10 * time.Second)
	idle, err := daemon.cpuDuring(func() error {
		t.sleep(t.set.idle)
		return nil
	})
	if err != nil {
		return err
	}
	t.add("`gossip-lbsync` at rest: share of a core", "%", noTarget, 100*idle.Seconds()/t.set.idle.Seconds())

	// In each trial, an instance of another member becomes critical.
	for member := range t.set.trials {
		t.sleep(2 * time.Second)
		began := time.Now()
		used, err := daemon.cpuDuring(func() error {
			changeErr := t.change(service.Critical, member)
			backend := t.others.servicesOf(member)[0]
			return errors.Join(changeErr, lb.await(t.ctx, backend, crowdName(member), absent))
		})
		if err != nil {
			return err
		}
		t.add("a critical instance leaves HAProxy", "ms", noTarget, ms(time.Since(began)))
		t.add("CPU time of `gossip-lbsync` until then", "ms", noTarget, ms(used))
	}

	memory, err := daemon.agents[0].memory("RssAnon")
	if err != nil {
		return err
	}
	t.add("memory of `gossip-lbsync`, without mapped files", "MiB", noTarget, memory/(1<<20))
	return t.timeStatus("`gossip status` with HAProxy")
}

// awaitServers waits until so many servers get requests.
func (t *tools) awaitServers(l *balancer, want int) error {
	for began := time.Now(); ; t.sleep(100 * time.Millisecond) {
		text, err := l.ask(t.ctx, "show stat -1 4 -1") // 4: servers
		up := strings.Count(text, ",UP")
		if err == nil && up == want {
			return nil
		}
		if time.Since(began) > stepTimeout || t.ctx.Err() != nil {
			return errors.Join(err, fmt.Errorf("HAProxy has %d servers that are up, not %d", up, want))
		}
	}
}
