//go:build linux

package bench

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// testHost compares the processor time for 500 checked services on one host with that for 50.
func (b *bench) testHost() error {
	const few, many = 50, 500
	for _, kind := range []string{"tcp", "alias"} {
		small, err1 := b.hostCosts(few, kind)
		large, err2 := b.hostCosts(many, kind)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		for i, step := range []string{"`agent -check`", "start", "all checks fail"} {
			b.add(fmt.Sprintf("%d services with %s checks, %s: CPU time", many, kind, step),
				"ms", noTarget, ms(large[i]))
			b.add(fmt.Sprintf("%s checks, %s: relative to %d services", kind, step, few),
				"", atMost(12), float64(large[i])/float64(small[i]))
		}
	}
	return nil
}

// hostCosts returns the processor time that an agent with n services needs for three things:
//
//   - costs[0] for 'agent -check';
//   - costs[1] for its start, until all services pass;
//   - costs[2] for the failure of all services.
//
// With the kind "tcp", each service has a TCP check that runs every second. With "alias", only the
// first service has one, and the checks of the others follow it.
func (b *bench) hostCosts(n int, kind string) (costs [3]time.Duration, err error) {
	const settle = 3 * time.Second // an alias follows a second later
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return costs, err
	}
	web := serveHTTP(listener, "good")
	defer func() { _ = web.Close() }()

	var text strings.Builder
	for i := range n {
		check := fmt.Sprintf("tcp = %q\ninterval = \"1s\"", listener.Addr())
		if kind == "alias" && i > 0 {
			check = `alias_service = "s0"`
		}
		fmt.Fprintf(&text, "service {\nname = \"s%d\"\nport = %d\ncheck {\n%s\n}\n}\n", i, 1000+i, check)
	}
	config := filepath.Join(b.dir, "host.hcl")
	if err := os.WriteFile(config, []byte(text.String()), 0o600); err != nil {
		return costs, err
	}

	args := []string{"agent", "-check", "-bind=127.0.0.1", "-config-file=" + config}
	verify := exec.CommandContext(b.ctx, b.set.gossip, args...) //nolint:gosec // the program that the user named
	if out, err := verify.CombinedOutput(); err != nil {
		return costs, fmt.Errorf("%s: %w: %s", verify, err, out)
	}
	costs[0] = verify.ProcessState.UserTime() + verify.ProcessState.SystemTime()

	c, err := b.launch(b.gossip(agentKind{flags: []string{"-config-file=" + config}, dns: true, http: true}), 1)
	if err != nil {
		return costs, err
	}
	defer c.stop()
	w := c.web(1)
	defer w.client.CloseIdleConnections()
	expect := func(critical int) error {
		text, _, err := w.call(0, http.MethodGet, "health/state/critical", "")
		if got := strings.Count(text, `"CheckID"`); err == nil && got != critical {
			return fmt.Errorf("after %v, %d of %d %s checks are critical, not %d", settle, got, n, kind, critical)
		}
		return err
	}

	b.sleep(settle)
	costs[1], err = c.agents[0].cpu()
	if err := errors.Join(err, expect(0)); err != nil {
		return costs, err
	}

	// Without the server, all checks fail.
	costs[2], err = c.cpuDuring(func() error {
		err := web.Close()
		b.sleep(settle)
		return err
	})
	return costs, errors.Join(err, expect(n))
}

// perMember is the number of instances on each member of a crowd, and perService that of a service.
const perMember, perService = 17, 170

// testCatalog lets one agent join 10,000 members with 170,000 instances, and compares the cost of a
// change with that among 1,000 instances.
func (b *bench) testCatalog() error {
	const few, many = 59, 10_000 // members
	what := fmt.Sprintf("%d instances on %d members: ", many*perMember, many)
	var costs []float64 // microseconds for a change, with few and with many members
	err := inTurn([]int{few, many}, func(members int) error {
		l := &largeCatalog{crowd: crowd{subnet: byte(b.subnet), members: members}} //nolint:gosec // below 200
		if err := l.start(b); err != nil {
			return err
		}
		defer l.stop()

		ready, err := l.join()
		if err != nil {
			return err
		}
		cost, err := l.changeCost()
		costs = append(costs, cost.Seconds()*1e6)
		if err != nil || members == few {
			return err
		}

		// Only the large catalog has rows for the join and for memory.
		b.add(what+"a new agent is ready, from its join", "s", noTarget, ready.Seconds())
		memory, err := l.web.agents[0].memory("RssAnon")
		b.add("its memory, without mapped files", "MiB", atMost(250), memory/(1<<20))
		return err
	})
	if err != nil {
		return err
	}

	b.add("a change: CPU time", "µs", noTarget, costs[1])
	b.add(fmt.Sprintf("relative to %d instances", few*perMember), "", atMost(2), costs[1]/costs[0])
	return nil
}

// largeCatalog is an agent with default settings in a crowd, which cannot encrypt.
type largeCatalog struct {
	crowd
	web *webCluster
}

// instance returns instance k of a member. It has an HTTP check.
func (l *largeCatalog) instance(member, k int, status service.Status) kv.Write {
	services := max(perMember, l.members*perMember/perService)
	name := fmt.Sprint("app-", (member*perMember+k)%services)
	i := service.Instance{
		ID:     name,
		Name:   name,
		Port:   8080,
		Tags:   []string{"v1"},
		Weight: service.DefaultWeight,
		Status: status,
		Since:  time.Now().UTC().Truncate(time.Second).Add(-time.Duration(member) * time.Second),
		Detail: &service.Detail{Checks: []service.Check{{Type: definition.TypeHTTP}}},
	}
	if status != service.Passing {
		i.Output = service.DefaultCheck(name, name).Name +
			": HTTP GET http://localhost:8080/health: 503 Service Unavailable"
	}
	w, _ := catalog.Write(crowdName(member), i) // the time is valid
	return w
}

// start fills the crowd's store with instances, and starts the agent and the crowd. Call stop.
func (l *largeCatalog) start(b *bench) (err error) {
	l.store = kv.New(kv.Config{Writer: crowdName(0), TombstoneTTL: time.Hour})
	for member := range l.members {
		var writes []kv.Write
		for k := range perMember {
			writes = append(writes, l.instance(member, k, service.Passing))
		}
		if _, err := l.write(member, writes...); err != nil {
			return err
		}
	}

	if l.web, err = b.startWeb(b.gossip(agentKind{plain: true, dns: true, http: true}), 1); err != nil {
		return err
	}
	l.agent = netip.AddrPortFrom(l.web.addr(0), l.web.port())
	if err = l.listen(b.ctx); err != nil {
		l.web.stop()
	}
	return err
}

func (l *largeCatalog) stop() {
	l.web.client.CloseIdleConnections()
	l.web.stop()
	l.crowd.stop()
}

// join lets the agent join the crowd, and returns the time until HTTP and DNS have the instances.
func (l *largeCatalog) join() (time.Duration, error) {
	began := time.Now()
	if _, err := l.web.agents[0].rpc.Join(l.web.ctx, []string{l.addr(0).String()}, false /* replay */); err != nil {
		return 0, err
	}
	if err := l.web.await("app-0", min(l.members, perService)); err != nil {
		return 0, err
	}

	question := dnsclient.Question{
		Server: netip.AddrPortFrom(l.agent.Addr(), dnsPort).String(),
		Name:   "app-0.service.gossip.",
	}
	for ; l.web.ctx.Err() == nil; l.web.sleep(pollEvery) {
		if answer, err := dnsclient.Ask(l.web.ctx, question); err == nil && len(answer.Records) > 0 {
			break
		}
	}
	return time.Since(began), l.web.ctx.Err()
}

// changeCost returns the processor time for a single change, beyond that of the agent at rest.
func (l *largeCatalog) changeCost() (time.Duration, error) {
	const changes, pause = 300, 50 * time.Millisecond
	w := l.web

	// Measure the agent at rest, after it has sent all gossip about its join.
	drainErr := l.drain(w.ctx)
	w.sleep(10 * time.Second)
	idle, idleErr := w.cpuDuring(func() error {
		w.sleep(changes * pause)
		return nil
	})

	busy, busyErr := w.cpuDuring(func() error { return l.flapInstances(changes/2, pause) })

	// One instance of app-0 has stayed critical. If the agent knows that, the changes have arrived.
	arrivalErr := w.await("app-0", min(l.members, perService)-1)
	return (busy - idle) / changes, errors.Join(drainErr, idleErr, busyErr, arrivalErr)
}

// flapInstances sends pairs of changes to the agent, with a pause after each change. In each pair, an
// instance fails and passes again. The last pair instead leaves an instance of app-0 critical.
func (l *largeCatalog) flapInstances(pairs int, pause time.Duration) error {
	for pair := pairs - 1; pair >= 0; pair-- {
		member := pair * 61 % l.members // spreads the pairs over the members
		statuses := []service.Status{service.Critical, service.Passing}
		if pair == 0 { // the instance of member 0 belongs to app-0
			statuses = []service.Status{service.Critical, service.Critical}
		}

		for _, status := range statuses {
			entries, err := l.write(member, l.instance(member, 0, status))
			if err != nil {
				return err
			}
			if err := l.push(entries[0]); err != nil {
				return err
			}
			l.web.sleep(pause)
		}
	}
	return nil
}
