//go:build linux

package bench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

// settleTime is the time until the exchanges of state and the gossip after a change have ended.
const settleTime = 15 * time.Second

// testIdle measures the memory, processor time and traffic of idle agents, alone and in a small
// cluster. It runs the clusters of all programs at the same time, so that other load on this host
// affects them equally.
func (b *bench) testIdle() error {
	kinds := b.gossipAndSerf(agentKind{dns: true, http: true})

	// How much of a program is resident depends on how and when its file was written. So all are
	// copied, as by an installation.
	dir, err := os.MkdirTemp("", "gossip-bench")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	for i, k := range kinds {
		kinds[i].path = filepath.Join(dir, k.label)
		install := exec.CommandContext(b.ctx, "cp", k.path, kinds[i].path) //nolint:gosec // the measured program
		if out, err := install.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
	}

	var clusters []*cluster
	for _, n := range []int{1, b.set.small} {
		for _, k := range kinds {
			c, err := b.launch(k, n)
			if err != nil {
				return fmt.Errorf("%s: %w", k.label, err)
			}
			defer c.stop()
			for _, a := range c.agents {
				a.disconnect() // an idle agent has no clients
			}
			clusters = append(clusters, c)
		}
	}

	smallClusters := clusters[len(kinds):] // without the single agents
	return b.measureIdle(clusters, smallClusters)
}

// measureIdle lets the clusters rest, and adds rows for their memory and processor time. It counts
// the traffic only for smallClusters, which are those with more than one agent.
func (b *bench) measureIdle(clusters, smallClusters []*cluster) error {
	b.sleep(settleTime)
	var err error
	before := map[*agent]time.Duration{}
	for _, c := range clusters {
		err = errors.Join(err, inTurn(c.agents, func(a *agent) (err error) {
			before[a], err = a.cpu()
			return err
		}))
	}
	if err != nil {
		return err
	}
	b.sleep(b.set.idle)

	mebibytes := func(field string) func(*agent) (float64, error) {
		return func(a *agent) (float64, error) {
			v, err := a.memory(field)
			return v / (1 << 20), err
		}
	}
	coreShare := func(a *agent) (float64, error) {
		after, err := a.cpu()
		return 100 * (after - before[a]).Seconds() / b.set.idle.Seconds(), err
	}
	resident := fmt.Sprintf("resident memory after %.0f s", (settleTime + b.set.idle).Seconds())
	return errors.Join(
		reportIdle(clusters, resident, "MiB", noTarget, mebibytes("VmRSS")),
		reportIdle(clusters, "of that not from files", "MiB", relative(1, serf), mebibytes("RssAnon")),
		reportIdle(clusters, "share of a core", "%", relative(1, serf), coreShare),
		inParallel(smallClusters, (*cluster).idleBytes), // last, because counting costs the senders processor time
	)
}

// reportIdle adds a row for each size of cluster, with a value for each agent. The goal does not
// apply to an agent that runs alone.
func reportIdle(clusters []*cluster, what, unit string, goal target, value func(*agent) (float64, error)) error {
	return inTurn(clusters, func(c *cluster) error {
		size := "one agent"
		rowGoal := noTarget
		if len(c.agents) > 1 {
			size = fmt.Sprint("each of ", len(c.agents))
			rowGoal = goal
		}

		return inTurn(c.agents, func(a *agent) error {
			v, err := value(a)
			if err == nil {
				c.add(what+", "+size, unit, rowGoal, v)
			}
			return err
		})
	})
}

// idleBytes measures the traffic of idle agents.
func (c *cluster) idleBytes() error {
	const period = 30 * time.Second // Serf exchanges state once in this time
	counter, err := netns.CountBytes(c.port())
	if errors.Is(err, os.ErrPermission) {
		c.note("**Not measured**: counting bytes needs root.")
		return nil
	} else if err != nil {
		return err
	}
	c.sleep(period)
	n := len(c.agents)
	perAgent := float64(counter.Stop()) / float64(n)
	c.add(fmt.Sprint("traffic with IP headers, each of ", n), "B/s", noTarget, perAgent/period.Seconds())
	return nil
}

// cpu returns the processor time that an agent has used. /proc/PID/stat is too coarse for an idle one.
func (a *agent) cpu() (sum time.Duration, err error) {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", a.cmd.Process.Pid))
	if len(threads) == 0 {
		return 0, fmt.Errorf("%s has no schedstat in /proc", a.name)
	}
	for _, path := range threads {
		text, err := os.ReadFile(path) //nolint:gosec // in /proc
		if err != nil {
			return 0, err
		}
		var used time.Duration
		if _, err := fmt.Sscan(string(text), &used); err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// memory returns a value of /proc/PID/status in bytes.
func (a *agent) memory(name string) (float64, error) {
	text, err := os.ReadFile(filepath.Join("/proc", fmt.Sprint(a.cmd.Process.Pid), "status"))
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(string(text), name+":")
	var kib float64
	_, err = fmt.Sscan(after, &kib)
	return kib * 1024, err
}
