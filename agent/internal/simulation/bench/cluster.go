//go:build linux

package bench

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/simulation/netns"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// stepTimeout is the timeout of each step.
const stepTimeout = 2 * time.Minute

// pollEvery is the time between queries for a member's status, and so the precision, for both
// programs.
const pollEvery = 20 * time.Millisecond

const rpcPort, dnsPort = 7373, 8600

// cluster is a cluster of running agents of one kind.
type cluster struct {
	*bench
	id     int
	kind   agentKind
	agents []*agent
	net    *netns.Net // nil: all agents use the loopback interface
	first  int        // the host of the first agent in net

	seeds int // the number of further seeds, after the first agent

	invited int                  // the number of agents that have their settings
	options func(i int) []string // further flags of an agent; optional

	mu          sync.Mutex
	onUserEvent func(*agent, *api.UserEventRecord) // receives the events of streams
	failures    []failure
}

// agent is a process with an RPC connection.
type agent struct {
	name    string
	rpcAddr netip.AddrPort
	dial    func(ctx context.Context, network, addr string) (net.Conn, error) // nil: default
	cmd     *exec.Cmd
	rpc     *client.Client
	readers sync.WaitGroup // the goroutines that read streams of rpc, or answer queries
}

// withCluster returns a function that runs f with a cluster of n agents.
func (b *bench) withCluster(n int, f func(*cluster) error) func(agentKind) error {
	return func(kind agentKind) error {
		c, err := b.start(kind, n)
		if err == nil {
			defer c.stop()
			err = f(c)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", kind.label, err)
		}
		return nil
	}
}

// start launches a cluster of n agents, and waits until the messages about their joins are sent.
func (b *bench) start(kind agentKind, n int) (*cluster, error) {
	c, err := b.launch(kind, n)
	if err == nil {
		b.settle(n)
	}
	return c, err
}

// settle waits until the messages about the joins of n agents are sent.
func (b *bench) settle(n int) { b.sleep(time.Second + time.Duration(n)*50*time.Millisecond) }

// launch starts n agents, and waits until they know each other.
func (b *bench) launch(kind agentKind, n int) (_ *cluster, err error) {
	c := &cluster{bench: b, kind: kind, id: int(b.clusters.Add(1))}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	if kind.hosts {
		if c.net, err = netns.New(n); err != nil {
			return nil, err
		}
	}
	return c, c.populate(n)
}

// populate starts the n agents of an empty cluster, and waits until they know each other. It starts
// the first agent alone, and then groups. Waiting for each agent would cost more processor time,
// and a start of all at once is the subject of testMassStart. It does not wait for Consul, which
// has no RPC.
func (c *cluster) populate(n int) error {
	const group = 20
	if err := c.invite(n); err != nil {
		return err
	}

	connected := 0
	for len(c.agents) < n {
		if _, err := c.grow(); err != nil {
			return err
		}
		if c.kind.label == consul {
			c.sleep(50 * time.Millisecond)
			continue
		}

		started := len(c.agents)
		endOfGroup := started%group == 1 || started == n
		if endOfGroup {
			if err := inParallel(c.agents[connected:], c.connect); err != nil {
				return err
			}
			if err := c.awaitMembers(c.agents[0], started); err != nil {
				return err
			}
			connected = started
		}
	}
	if c.kind.label == consul {
		return nil
	}
	return c.awaitFullMembership(n)
}

// awaitFullMembership waits until each agent knows all n members.
func (c *cluster) awaitFullMembership(n int) error {
	for i, a := range c.agents {
		// A Serf agent that has missed a join would learn of it only at its next exchange of state.
		// So let it join the first agent again, which knows all members.
		if c.kind.label == serf && i > 0 {
			if _, err := a.rpc.Join(c.ctx, []string{c.bind(0)}, false /* replay */); err != nil {
				return fmt.Errorf("join of %s: %w", a.name, err)
			}
		}
		// One after the other, because polling all of them would use more CPU time than the agents.
		if err := c.awaitMembers(a, n); err != nil {
			return err
		}
	}
	return nil
}

// add adds values to the column of the cluster's program.
func (c *cluster) add(what, unit string, goal target, values ...float64) {
	c.put(c.kind.label, what, unit, goal, values...)
}

// grow starts another agent.
func (c *cluster) grow() (*agent, error) {
	a, err := c.spawn(len(c.agents))
	if err == nil {
		c.agents = append(c.agents, a)
	}
	return a, err
}

// port returns the gossip port. Each cluster has its own, by which its traffic is counted.
func (c *cluster) port() uint16 { return uint16(10_000 + 100*c.subnet + c.id) } //nolint:gosec // few clusters

func agentName(i int) string { return fmt.Sprintf("n%03d", i) }

// bind returns an agent's gossip address and port.
func (c *cluster) bind(i int) string { return netip.AddrPortFrom(c.addr(i), c.port()).String() }

// dataDir returns the data directory of an agent, or the snapshot of Serf.
func (c *cluster) dataDir(i int) string { return filepath.Join(c.dir, fmt.Sprint(c.id, agentName(i))) }

// spawn starts the process of agent i. It neither connects to the agent, nor adds it to c.agents.
func (c *cluster) spawn(i int) (*agent, error) {
	if c.kind.label == consul {
		return c.spawnConsul(i)
	}
	if err := c.invite(i + 1); err != nil {
		return nil, err
	}

	a := &agent{name: agentName(i), rpcAddr: c.clientAddr(i, rpcPort)}
	if c.net != nil {
		a.dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return c.net.Dial(ctx, c.first+i, a.rpcAddr)
		}
	}

	args := append(c.args(i), "-log-level=err")
	if i > 0 && c.kind.label == serf {
		args = append(args, "-join="+c.bind(0))
	}
	a.cmd = c.command(i, args)
	a.cmd.Stderr = os.Stderr
	return a, c.startOn(i, a.cmd)
}

// args returns the command line of a gossip or Serf agent, without Serf's seeds.
func (c *cluster) args(i int) []string {
	args := []string{
		"agent",
		"-node=" + agentName(i),
		"-bind=" + c.bind(i),
		"-rpc-addr=" + c.clientAddr(i, rpcPort).String(),
	}
	args = append(args, c.kind.flags...)

	switch {
	case c.kind.label == serf:
		return append(args, "-encrypt="+peerKey)
	case c.kind.plain:
		// A plain agent has no configuration from 'gossip init' or 'gossip join'.
		args = append(args, "-data-dir="+c.dataDir(i))
	default:
		args = append(args, "-config-dir="+c.configDir(i))
	}

	// An empty address turns the server off.
	var dnsAddr, httpAddr string
	if c.kind.dns {
		dnsAddr = c.clientAddr(i, dnsPort).String()
	}
	if c.kind.http {
		httpAddr = c.clientAddr(i, httpPort).String()
	}
	return append(args, "-dns-addr="+dnsAddr, "-http-addr="+httpAddr)
}

// command returns the command of an agent, with its options.
func (c *cluster) command(i int, args []string) *exec.Cmd {
	if c.options != nil {
		args = append(args, c.options(i)...)
	}
	program := c.kind.path
	if c.kind.ownRun {
		// A mount namespace gives the agent its own /run.
		const script = `mount -n --bind "$0/run" /run; exec "$@"`
		args = append([]string{"--mount", "sh", "-ec", script, c.rootOf(i), program}, args...)
		program = "unshare"
	}
	return exec.CommandContext(c.ctx, program, args...) //nolint:gosec // the program that the user named
}

// rootOf returns the folder for the files of an agent's host.
func (b *bench) rootOf(i int) string { return filepath.Join(b.dir, agentName(i)) }

// startOn starts a program on the host of an agent.
func (c *cluster) startOn(i int, cmd *exec.Cmd) (err error) {
	if c.net != nil {
		err = c.net.Start(c.first+i, cmd)
	} else {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", cmd.Path, err)
	}
	return nil
}

// output runs a program on the host of an agent, and returns all that it prints.
func (c *cluster) output(i int, cmd *exec.Cmd) (string, error) {
	var out strings.Builder
	cmd.Stdout = &out
	cmd.Stderr = &out
	err := c.startOn(i, cmd)
	if err == nil {
		err = cmd.Wait()
	}
	return out.String(), err
}

// clientAddr returns the address of a port for the clients on an agent's host.
func (c *cluster) clientAddr(i int, port uint16) netip.AddrPort {
	if c.net != nil {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
	}
	return netip.AddrPortFrom(c.addr(i), port)
}

// A cluster of over maxMass agents needs several blocks of addresses. clusterStride is the distance
// between them in the third byte, which leaves room for other clusters.
const clusterStride = 10

// addr returns an agent's gossip address.
func (c *cluster) addr(i int) netip.Addr {
	if c.net != nil {
		return c.net.Addr(c.first + i)
	}
	block := c.id + i/maxMass*clusterStride
	host := 1 + i%maxMass
	return netip.AddrFrom4([4]byte{127, byte(c.subnet), byte(block), byte(host)}) //nolint:gosec // few agents
}

// newClient opens another RPC connection to the agent.
func (a *agent) newClient(ctx context.Context) (*client.Client, error) {
	return client.Dial(ctx, client.Config{Addr: a.rpcAddr.String(), Timeout: stepTimeout, Dialer: a.dial})
}

// connect waits until the agent answers over RPC, and subscribes to its events. In the background,
// it answers each query with the agent's name, and passes user events to the function set by
// listen.
func (c *cluster) connect(a *agent) error {
	var err error
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		a.rpc, err = a.newClient(c.ctx)
		if err == nil {
			break
		}
		if time.Since(began) > stepTimeout || c.ctx.Err() != nil {
			return fmt.Errorf("%s does not answer: %w", a.name, err)
		}
	}

	stream, err := a.rpc.Stream(c.ctx, "user,query")
	if err != nil {
		return fmt.Errorf("stream of %s: %w", a.name, err)
	}
	a.readers.Go(func() {
		for e := range stream.C() {
			c.mu.Lock()
			onUserEvent := c.onUserEvent
			c.mu.Unlock()
			if q, ok := e.(*api.QueryEventRecord); ok {
				a.readers.Go(func() { _ = a.rpc.Respond(c.ctx, q.ID, []byte(a.name)) }) // missing responses are counted
			}
			if u, ok := e.(*api.UserEventRecord); ok && onUserEvent != nil {
				onUserEvent(a, u)
			}
		}
	})

	if c.kind.failures {
		return c.watchFailures(a)
	}
	return nil
}

// listen sets the function that receives the user events of all agents. nil removes it.
func (c *cluster) listen(f func(*agent, *api.UserEventRecord)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.onUserEvent = f
}

// others returns all agents but one.
func (c *cluster) others(a *agent) []*agent {
	return slices.DeleteFunc(slices.Clone(c.agents), func(b *agent) bool { return a == b })
}

// awaitMembers waits until an agent is ready, and sees exactly n members, all alive. It polls the
// statistics, which take less CPU time than the list.
func (c *cluster) awaitMembers(a *agent, n int) error {
	for began := time.Now(); ; time.Sleep(pollEvery) {
		stats, err := agentstatus.Read(c.ctx, a.rpc)
		if err != nil {
			return fmt.Errorf("statistics of %s: %w", a.name, err)
		}
		seen := stats.Members
		if stats.Ready && seen == (agentstatus.Members{Total: n}) {
			return nil
		}
		if time.Since(began) > stepTimeout {
			return fmt.Errorf("%s sees %d members, %d failed and %d left, after %v; there are %d; ready: %t",
				a.name, seen.Total, seen.Failed, seen.Left, stepTimeout, n, stats.Ready)
		}
	}
}

// seenByAll waits until all agents see a member with a status. It polls one after the other, to
// save CPU time.
func (c *cluster) seenByAll(agents []*agent, name, status string) error {
	for _, a := range agents {
		for began := time.Now(); ; c.sleep(pollEvery) {
			members, err := a.rpc.MembersFiltered(c.ctx, api.MembersFilteredRequest{Name: name, Status: status})
			if err != nil {
				return fmt.Errorf("members of %s: %w", a.name, err)
			}
			if len(members) > 0 {
				break
			}
			if time.Since(began) > stepTimeout {
				return fmt.Errorf("%s does not list %s as %s after %v", a.name, name, status, stepTimeout)
			}
		}
	}
	return nil
}

// kill kills an agent and closes the connection.
func (a *agent) kill() {
	_ = a.cmd.Process.Kill() // it may have ended already
	_ = a.cmd.Wait()         // fails after a kill
	a.disconnect()
}

func (a *agent) disconnect() {
	if a.rpc != nil {
		_ = a.rpc.Close()
		a.readers.Wait()
	}
}

// killAll ends all agents at once, or the last ones would save the first ones as failed.
func (c *cluster) killAll() {
	for _, a := range c.agents {
		_ = a.cmd.Process.Kill()
	}
	for _, a := range c.agents {
		a.kill()
	}
}

func (c *cluster) stop() {
	c.killAll()
	if c.net != nil {
		c.net.Close()
	}
}
