//go:build linux

package bench

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"sync"
	"time"
)

const (
	// massLimit ends a mass start in which the agents do not find each other.
	massLimit = 100 * time.Second
	// massAfter is the time in which failures still count after that, until suspicions have ended.
	massAfter = 15 * time.Second
	// maxMass is the number of addresses in a cluster.
	maxMass = 250
)

// testMassStart returns a test that starts more agents at once than this host has processor time for: a
// percentage of a large cluster. Without a target, it leaves out Serf.
func testMassStart(percent int, goal target) func(*bench) error {
	return func(b *bench) error {
		kinds := b.both(agentKind{})
		if goal == noTarget {
			kinds = kinds[:1]
		}
		return inTurn(kinds, func(kind agentKind) error {
			c := &cluster{bench: b, kind: kind, id: int(b.clusters.Add(1))}
			return c.massStart("new agents", b.set.large*percent/100, goal)
		})
	}
}

// testPowerCut kills all agents of an encrypted cluster, and starts them with their saved members.
func (b *bench) testPowerCut() error {
	key := base64.StdEncoding.EncodeToString(make([]byte, 32))
	c := &cluster{bench: b, kind: b.gossip(agentKind{flags: []string{"-cluster=bench", "-encrypt=" + key}}), id: int(b.clusters.Add(1))}
	return inTurn([]string{"new agents with a name and a key", "such agents after a power cut"}, func(what string) error {
		return c.massStart(what, 2*b.set.large, noTarget)
	})
}

// massStart reads the logs of the agents. Connections to them would add load, and miss their start.
func (c *cluster) massStart(agents string, n int, goal target) error {
	n, c.agents = min(n, maxMass), nil
	defer c.stop()
	logs, began := make([]memberLog, n), time.Now()
	for i := range n {
		a := &agent{name: fmt.Sprintf("n%03d", i)}
		a.cmd = c.command(i, c.massArgs(i, a.name))
		a.cmd.Stdout, a.cmd.Stderr = &logs[i], &logs[i]
		if err := c.startOn(i, a.cmd); err != nil {
			return err
		}
		c.agents = append(c.agents, a)
	}
	what := fmt.Sprintf("%d %s: ", n, agents)
	for complete, _ := countLogs(logs); complete < n && c.ctx.Err() == nil; complete, _ = countLogs(logs) {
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
	c.add(what+fmt.Sprintf("processor time until %v later", massAfter), "s", noTarget, used.Seconds())
	return nil
}

func (c *cluster) massArgs(i int, name string) []string {
	bind := func(i int) string { return netip.AddrPortFrom(c.addr(i), c.port()).String() }
	args := []string{
		"agent", "-node=" + name, "-bind=" + bind(i), "-rpc-addr=" + c.clientAddr(i, rpcPort).String(),
		"-retry-join=" + bind(0), "-retry-join=" + bind(1), "-retry-interval=1s",
	}
	args = append(args, c.kind.flags...)
	data := filepath.Join(c.dir, fmt.Sprint(c.id, name))
	if c.kind.label != gossip {
		return append(args, "-snapshot="+data)
	}
	return append(args, "-data-dir="+data, "-dns-addr="+c.clientAddr(i, dnsPort).String(), "-http-addr="+c.clientAddr(i, httpPort).String())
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
		if failures += l.failures; l.joins-l.failures == len(logs) {
			complete++
		}
		l.mu.Unlock()
	}
	return complete, failures
}
