//go:build linux

package bench

import (
	"bytes"
	"fmt"
	"regexp"
	"sync"
	"time"
)

const (
	// massLimit ends a mass start in which the agents do not find each other.
	massLimit = 100 * time.Second
	// massAfter is how long failures still count after a mass start, until suspicions have ended.
	massAfter = 15 * time.Second
	// maxMass is the number of addresses in one block.
	maxMass = 250
)

var massAgents = agentKind{dns: true, http: true}

// testMassStart starts more agents at once than this host has processor time for.
func (b *bench) testMassStart() error {
	return inTurn(b.gossipAndSerf(massAgents), func(kind agentKind) error {
		c := &cluster{bench: b, kind: kind, id: int(b.clusters.Add(1)), seeds: 1}
		return c.massStart("new agents", b.set.large*3/2, relative(1, serf))
	})
}

// testPowerCut starts even more agents than testMassStart, kills all, and starts them again with
// their saved members.
func (b *bench) testPowerCut() error {
	c := &cluster{bench: b, kind: b.gossip(massAgents), id: int(b.clusters.Add(1)), seeds: 1}
	return inTurn([]string{"new agents", "agents after a power cut"}, func(what string) error {
		return c.massStart(what, b.set.large*5/2, noTarget)
	})
}

// massStart starts n agents at once, measures how long they take to find each other, and kills
// them. agents describes them in the table. It follows the agents through their logs, because
// connections to them would add load, and miss their start.
func (c *cluster) massStart(agents string, n int, goal target) error {
	n = min(n, maxMass)
	c.agents = nil
	if err := c.invite(n); err != nil {
		return err
	}
	defer c.stop()

	logs := make([]memberLog, n)
	began := time.Now()
	for i := range n {
		if err := c.startLogged(&logs[i]); err != nil {
			return err
		}
	}

	what := fmt.Sprintf("%d %s: ", n, agents)
	for {
		complete, _ := countLogs(logs)
		if complete >= n || c.ctx.Err() != nil {
			break
		}
		if time.Since(began) >= massLimit {
			c.note("%s, %sonly %d knew all others after %v.", c.kind.label, what, complete, massLimit)
			break
		}
		c.sleep(pollEvery)
	}
	took := time.Since(began)

	c.sleep(massAfter)
	_, failures := countLogs(logs)
	c.killAll() // while they overload the host, reading /proc would take minutes
	var used time.Duration
	for _, a := range c.agents {
		used += a.cmd.ProcessState.UserTime() + a.cmd.ProcessState.SystemTime()
	}

	c.add(what+"false failures", "", atMost(0), float64(failures))
	c.add(what+"all know all", "s", goal, took.Seconds())
	c.add(what+fmt.Sprintf("CPU time until %v later", massAfter), "s", noTarget, used.Seconds())
	return nil
}

// startLogged starts the next agent, with its output in a log.
func (c *cluster) startLogged(log *memberLog) error {
	i := len(c.agents)
	a := &agent{name: agentName(i), cmd: c.command(i, c.massArgs(i))}
	a.cmd.Stdout = log
	a.cmd.Stderr = log
	err := c.startOn(i, a.cmd)
	if err == nil {
		c.agents = append(c.agents, a)
	}
	return err
}

func (c *cluster) massArgs(i int) []string {
	if c.kind.label == gossip {
		return c.args(i)
	}
	// By default, Serf waits 30 s if its seeds have not started yet.
	return append(c.args(i), "-retry-join="+c.bind(0), "-retry-join="+c.bind(1),
		"-retry-interval=1s", "-snapshot="+c.dataDir(i))
}

var memberLine = regexp.MustCompile(`EventMember(Join|Failed): `)

// memberLog counts the joins and failures in the log of an agent. Safe for concurrent use.
type memberLog struct {
	mu              sync.Mutex
	rest            []byte // of an incomplete line
	joins, failures int
}

func (l *memberLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rest = append(l.rest, p...)
	end := bytes.LastIndexByte(l.rest, '\n') + 1
	for _, m := range memberLine.FindAllSubmatch(l.rest[:end], -1) {
		if string(m[1]) == "Join" {
			l.joins++
		} else {
			l.failures++
		}
	}
	l.rest = l.rest[end:]
	return len(p), nil
}

// countLogs returns how many agents list all as alive, and the sum of their failures.
func countLogs(logs []memberLog) (complete, failures int) {
	for i := range logs {
		l := &logs[i]
		l.mu.Lock()
		failures += l.failures
		if l.joins-l.failures == len(logs) {
			complete++
		}
		l.mu.Unlock()
	}
	return complete, failures
}
