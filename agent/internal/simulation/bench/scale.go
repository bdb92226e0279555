//go:build linux

package bench

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	// batchLimit is the time in which all agents must know those of a batch.
	batchLimit = 4 * time.Minute
	// memoryFloor is the available memory, in KiB, below which a start ends.
	memoryFloor = 2 << 20
	// joinWindow is long enough for the gossip about one join.
	joinWindow = 10 * time.Second
)

var errStalled = errors.New("the start has stalled")

// growing is a cluster that starts in batches of the size of a large cluster. As in massStart, it is
// observed by its logs.
type growing struct {
	*cluster
	logs []memberLog
}

// prepare writes the files of n agents with some instances each. Call stop.
func (b *bench) prepare(kind agentKind, profile string, n, instances int) (*growing, error) {
	kind.flags = []string{"-profile=" + profile}
	g := &growing{
		cluster: &cluster{bench: b, kind: kind, id: int(b.clusters.Add(1)), seeds: 2},
		logs:    make([]memberLog, n),
	}

	err := g.invite(n)
	for i := 0; i < n && instances > 0 && err == nil; i++ {
		var text []byte
		for k := range instances {
			text = fmt.Appendf(text, "service {\n name = \"service-%d\"\n port = %d\n}\n", (i*instances+k)%100, 9000+k)
		}
		err = os.WriteFile(filepath.Join(g.configDir(i), "services.hcl"), text, 0o600)
	}
	return g, err
}

// growTo starts agents, one batch at a time, until n agents know each other.
func (g *growing) growTo(n int) error {
	for len(g.agents) < n {
		began := time.Now()
		for range min(g.set.large, n-len(g.agents)) {
			if err := g.startLogged(&g.logs[len(g.agents)]); err != nil {
				return err
			}
		}
		err := g.awaitOrStall("they do not know each other", func() bool {
			complete, _ := countLogs(g.logs[:len(g.agents)])
			return complete == len(g.agents)
		})
		if err != nil {
			return err
		}
		progress("scale: %d agents of %s after another %.1f s", len(g.agents), g.kind.label, time.Since(began).Seconds())
	}
	return nil
}

// awaitOrStall waits until done returns true. If memory runs out or batchLimit passes first, it
// adds a note to the table, and returns errStalled. otherwise describes the state after a timeout.
func (g *growing) awaitOrStall(otherwise string, done func() bool) error {
	for began := time.Now(); !done() && g.ctx.Err() == nil; g.sleep(time.Second / 4) {
		if memoryIsLow() {
			g.note("%s with %d agents: the memory of the machine is used up.", g.kind.label, len(g.agents))
			return errStalled
		}
		if time.Since(began) > batchLimit {
			g.note("%s with %d agents: %s after %.0f s.", g.kind.label, len(g.agents), otherwise, batchLimit.Seconds())
			return errStalled
		}
	}
	return g.ctx.Err()
}

func memoryIsLow() bool {
	text, _ := os.ReadFile("/proc/meminfo")
	_, after, _ := strings.Cut(string(text), "MemAvailable:")
	var kib int
	_, err := fmt.Sscan(after, &kib)
	return err == nil && kib < memoryFloor
}

// awaitReady waits until /readyz succeeds, on one agent after the other. Serf has no readiness.
func (g *growing) awaitReady() error {
	web := http.Client{Timeout: stepTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	next := 0
	return g.awaitOrStall("some are not ready", func() bool {
		for ; g.kind.label == gossip && next < len(g.agents); next++ {
			resp, err := web.Get(fmt.Sprintf("http://%s/readyz", g.clientAddr(next, httpPort)))
			if err != nil {
				return false
			}
			if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
				return false
			}
		}
		return true
	})
}

func (b *bench) testLANBatches() error {
	return b.startInBatches(b.gossip(massAgents), "lan", 3*b.set.large, 5, atMost(150))
}

func (b *bench) testWANBatches() error {
	return b.startWAN(b.gossip(massAgents))
}

func (b *bench) testSerfBatches() error { return inTurn(b.serf(massAgents), b.startWAN) }

func (b *bench) startWAN(kind agentKind) error {
	return b.startInBatches(kind, "wan", 10*b.set.large, 0, atMost(1200))
}

// startInBatches measures how long n agents, with some instances each, take until all know each
// other and are ready. It also counts the false failures meanwhile.
func (b *bench) startInBatches(kind agentKind, profile string, n, instances int, goal target) error {
	g, err := b.prepare(kind, profile, n, instances)
	if err != nil {
		return err
	}
	defer g.stop()

	what := fmt.Sprintf("%d agents, `%s`, %d instances each: ", n, profile, instances)
	began := time.Now()
	if err = untilError(func() error { return g.growTo(n) }, g.awaitReady); err == nil {
		g.add(what+"all know all, and are ready", "s", goal, time.Since(began).Seconds())
		g.sleep(massAfter)
	} else if errors.Is(err, errStalled) && kind.label != gossip {
		// If another program stalls, that is a result of the comparison, and the test has not failed.
		err = nil
	}

	_, failures := countLogs(g.logs)
	g.add(what+"false failures", "", atMost(0), float64(failures))
	return err
}

// testJoinCost compares the processor time of each agent during a join with that just before it.
// The medians leave out the periodic collections of garbage. The agents have the profile wan,
// because with lan their idle work would hide the cost of a join.
func (b *bench) testJoinCost() error {
	const joins = 3
	g, err := b.prepare(b.gossip(massAgents), "wan", 5*b.set.large+joins, 0)
	if err != nil {
		return err
	}
	defer g.stop()

	for _, n := range []int{b.set.large, 5 * b.set.large} {
		if err := untilError(func() error { return g.growTo(n) }, g.awaitReady); err != nil {
			return err
		}
		g.sleep(2 * settleTime)

		for range joins {
			idle, idleErr := g.timeDuring(0) // without a join
			busy, busyErr := g.timeDuring(1) // with one join
			if err := errors.Join(idleErr, busyErr); err != nil {
				return err
			}
			g.add(fmt.Sprintf("CPU time of each of %d agents for one join", n), "ms", noTarget, busy-idle)
		}
	}
	return nil
}

// timeDuring returns the median milliseconds of processor time in a joinWindow that begins with some joins.
func (g *growing) timeDuring(joins int) (_ float64, err error) {
	agents := slices.Clone(g.agents)
	used := make([]float64, len(g.agents))
	began := time.Now()
	// The first read stores the processor time of each agent. The second leaves the difference.
	read := func() {
		for i, a := range agents {
			cpu, readErr := a.cpu()
			used[i] = ms(cpu) - used[i]
			err = errors.Join(err, readErr)
		}
	}

	read()
	err = errors.Join(err, g.growTo(len(agents)+joins))
	g.sleep(joinWindow - time.Since(began))
	read()
	return median(used), err
}
