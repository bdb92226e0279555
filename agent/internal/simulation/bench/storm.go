//go:build linux

package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const consul = "Consul"

// consulServers is the number of servers, which are the first agents of a cluster.
const consulServers = 3

// In a storm, each check of each agent changes in each turn.
const (
	stormChecks = 10
	stormTurns  = 10
	stormTurn   = 2 * time.Second
	// steadyInstances is the number of instances of the service web, which the storm does not
	// affect.
	steadyInstances = 3
)

// webCluster is a cluster of gossip or of Consul. Both get the same requests over Consul's HTTP API.
type webCluster struct {
	*cluster
	client *http.Client
	all    []int // the numbers of the agents
	checks int   // of each agent, that a storm changes
}

var stormAgents = agentKind{dns: true, http: true, failures: true}

// testSmallStorm measures a bad deploy in a small cluster, of gossip and of Consul.
func (b *bench) testSmallStorm() error {
	return inTurn(b.gossipAndConsul(stormAgents), b.withWeb(b.set.small, func(c *webCluster) error {
		storm := func() error { return c.storm(relative(0.3, consul), atMost(22)) }
		return untilError(c.fill, c.oneChange, c.readCost, storm, c.killOne)
	}))
}

// testLargeStorm measures a bad deploy in a large cluster. It leaves out readCost, because the cost
// of a request does not depend on the size.
func (b *bench) testLargeStorm() error {
	return inTurn(b.gossipAndConsul(stormAgents), b.withWeb(b.set.large, func(c *webCluster) error {
		storm := func() error { return c.storm(relative(0.7, consul), relative(1, consul)) }
		return untilError(c.fill, c.oneChange, storm, c.killOne)
	}))
}

// withWeb returns a function that runs f with a cluster of n agents. Consul may have no leader yet.
func (b *bench) withWeb(n int, f func(*webCluster) error) func(agentKind) error {
	return func(kind agentKind) error {
		c, err := b.startWeb(kind, n)
		if err == nil {
			defer c.stop()
			defer c.client.CloseIdleConnections()
			err = f(c)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", kind.label, err)
		}
		return nil
	}
}

func (b *bench) startWeb(kind agentKind, n int) (*webCluster, error) {
	c, err := b.launch(kind, n)
	if err != nil {
		return nil, err
	}
	return c.web(n), nil
}

// web adds an HTTP client for the first n agents.
func (c *cluster) web(n int) *webCluster {
	transport := &http.Transport{MaxIdleConnsPerHost: 8, DisableCompression: true}
	w := &webCluster{cluster: c, checks: stormChecks, client: &http.Client{Timeout: stepTimeout, Transport: transport}}
	hosts := map[string]int{}
	for i := range n {
		w.all = append(w.all, i)
		hosts[netip.AddrPortFrom(c.addr(i), httpPort).String()] = i
	}
	if c.net != nil {
		// The address in a URL only selects the network namespace in which the client connects.
		transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return c.net.Dial(ctx, c.first+hosts[addr], c.clientAddr(hosts[addr], httpPort))
		}
	}
	return w
}

func (c *cluster) spawnConsul(i int) (*agent, error) {
	args := []string{
		"agent", "-node=" + agentName(i), "-data-dir=" + c.dataDir(i), "-log-level=err", "-encrypt=" + peerKey,
		"-bind=" + c.addr(i).String(), "-client=" + c.clientAddr(i, httpPort).Addr().String(),
		"-retry-join=" + c.addr(0).String(), "-retry-interval=1s",
		"-hcl=disable_update_check=true", "-hcl=performance{raft_multiplier=1}",
	}
	if i < consulServers {
		args = append(args, "-server", fmt.Sprint("-bootstrap-expect=", consulServers))
	}
	a := &agent{name: agentName(i), cmd: c.command(i, args)}
	a.cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1")
	return a, c.startOn(i, a.cmd)
}

// call sends a request to an agent, and returns the body and the index of the answer.
func (c *webCluster) call(i int, method, path, body string) (text, index string, err error) {
	url := fmt.Sprintf("http://%s:%d/v1/%s", c.addr(i), httpPort, path)
	req, err := http.NewRequestWithContext(c.ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", "", err
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return "", "", err
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", url, resp.Status, data)
	}
	return string(data), resp.Header.Get("X-Consul-Index"), err
}

// passing returns the number of passing instances of a service. With an index, it is a blocking query.
func (c *webCluster) passing(i int, name, index string) (n int, next string, err error) {
	text, next, err := c.call(i, http.MethodGet, "health/service/"+name+"?passing&wait=5s&index="+cmp.Or(index, "0"), "")
	return strings.Count(text, `"Service":{`), next, err
}

// await follows a service on all agents until it has so many passing instances.
func (c *webCluster) await(name string, want int) error { return c.awaitOn(c.all, name, want) }

func (c *webCluster) awaitOn(agents []int, name string, want int) error {
	return inParallel(agents, func(i int) error {
		began := time.Now()
		index := ""
		for {
			n, next, err := c.passing(i, name, index)
			index = next
			switch {
			case err == nil && n == want:
				return nil
			case time.Since(began) > stepTimeout || c.ctx.Err() != nil:
				return errors.Join(err,
					fmt.Errorf("%s lists %d instances of %s, not %d", c.agents[i].name, n, name, want))
			case err != nil:
				c.sleep(200 * time.Millisecond)
			}
		}
	})
}

// awaitEverywhere is await for a service that all agents have. It first follows only one agent, because
// each change would make each of them encode the whole list.
func (c *webCluster) awaitEverywhere(name string) error {
	if err := c.awaitOn(c.all[:1], name, len(c.all)); err != nil {
		return err
	}
	return c.await(name, len(c.all))
}

// checkFails and checkPasses are the turns for single calls of setCheck.
const checkFails, checkPasses = 0, 1

// setCheck sets the status of a service's check: to critical in even turns, to passing in odd ones.
func (c *webCluster) setCheck(i int, name string, turn int) error {
	action := "pass"
	if turn%2 == checkFails {
		action = "fail"
	}
	_, _, err := c.call(i, http.MethodPut, "agent/check/"+action+"/service:"+name, "")
	return err
}

// offer registers a passing instance of a service.
func (c *webCluster) offer(i int, name string) error {
	_, _, err := c.call(i, http.MethodPut, "agent/service/register",
		fmt.Sprintf(`{"Name": %q, "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}`, name))
	return err
}

// fill registers the services s0, s1 and so on with all agents, and web with the last few. Then it
// waits until the cluster is at rest.
func (c *webCluster) fill() error {
	register := func(i int) error {
		var names []string
		for k := range c.checks {
			names = append(names, fmt.Sprint("s", k))
		}
		if i >= len(c.all)-steadyInstances {
			names = append(names, "web")
		}
		return inTurn(names, func(name string) error { return c.offer(i, name) })
	}

	err := errors.Join(
		c.await("web", 0), // until all agents answer
		inParallel(c.all, register),
		c.await("web", steadyInstances),
		c.awaitEverywhere(fmt.Sprint("s", c.checks-1)),
	)
	c.sleep(10 * time.Second)
	return err
}

func (c *webCluster) row(what string) string { return fmt.Sprintf("%d agents: %s", len(c.all), what) }

// oneChange measures how long a single change takes to reach a blocking query on each agent.
func (c *webCluster) oneChange() error {
	for turn := range 20 {
		// One instance of web fails in even turns, and passes again in odd ones.
		seen := make(chan error, 1)
		go func() { seen <- c.await("web", steadyInstances-1+turn%2) }()
		c.sleep(400 * time.Millisecond)
		began := time.Now()
		if err := errors.Join(c.setCheck(len(c.all)-1, "web", turn), <-seen); err != nil {
			return err
		}
		c.add(c.row("one change reaches blocking queries on all"), "ms", relative(0.5, consul), ms(time.Since(began)))
	}
	return nil
}

// cpuDuring returns the processor time that all agents use while f runs.
func (c *cluster) cpuDuring(f func() error) (time.Duration, error) {
	total := func() (sum time.Duration, err error) {
		err = inTurn(c.agents, func(a *agent) error {
			used, err := a.cpu()
			sum += used
			return err
		})
		return sum, err
	}
	before, err1 := total()
	err := f()
	after, err2 := total()
	return after - before, errors.Join(err, err1, err2)
}

// readCost measures the processor time that the whole cluster spends on one health request.
func (c *webCluster) readCost() error {
	const clients, requests = 4, 1000
	used, err := c.cpuDuring(func() error {
		return inParallel(c.all[:clients], func(int) (err error) {
			for k := 0; k < requests && err == nil; k++ {
				_, _, err = c.passing(len(c.all)-1, "web", "")
			}
			return err
		})
	})
	if err == nil {
		c.add(c.row("a health request, CPU time of all"), "µs", relative(1, consul),
			used.Seconds()*1e6/clients/requests)
	}
	return err
}

// storm lets all checks fail and pass again and again, as in a bad deploy. cost is the target for
// the processor time of all agents, and end for the time until all agents list all checks as
// passing.
func (c *webCluster) storm(cost, end target) error {
	var took, used time.Duration
	err := c.whilePolling("storm", func() (err error) {
		began := time.Now()
		used, err = c.cpuDuring(func() error {
			err := c.flapChecks(began)
			took = time.Since(began)
			return err
		})
		return err
	})
	if err == nil {
		c.add(c.row("storm, CPU time of all"), "s", cost, used.Seconds())
		c.add(c.row("all are right again, from the start of the storm"), "s", end, took.Seconds())
	}
	return err
}

// flapChecks lets all checks of all agents fail and pass alternately, for stormTurns turns from the
// time began. Each check changes once in a turn, and the changes are spread evenly over the turn.
// After the last turn all checks pass, and flapChecks waits until all agents show that.
func (c *webCluster) flapChecks(began time.Time) error {
	step := stormTurn / time.Duration(c.checks) // between two changes on one agent
	err := inParallel(c.all, func(i int) error {
		offset := step * time.Duration(i) / time.Duration(len(c.all))
		for k := range stormTurns * c.checks {
			c.sleep(time.Until(began.Add(time.Duration(k)*step + offset)))
			name := fmt.Sprint("s", k%c.checks)
			turn := k / c.checks
			if err := c.setCheck(i, name, turn); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}

	if err := c.awaitEverywhere(fmt.Sprint("s", c.checks-1)); err != nil {
		return err
	}
	return c.allPass()
}

// whilePolling runs f, and meanwhile asks each agent about the service web every stormTurn. It
// adds rows with the wrong answers, and with the members that were marked as failed.
func (c *webCluster) whilePolling(what string, f func() error) error {
	var asked, wrong atomic.Int64
	began := time.Now()
	done := make(chan struct{})

	// The questions get their own HTTP client. If they shared that of f, two requests at once could
	// open a spare connection. The agent closes that after 10 s without a request, and a client
	// that lacks processor time would still use it.
	c = c.web(len(c.all))
	defer c.client.CloseIdleConnections()

	var asking sync.WaitGroup
	for _, i := range c.all {
		asking.Go(func() {
			offset := stormTurn * time.Duration(i) / time.Duration(len(c.all)) // spreads the agents over a turn
			for due := began.Add(offset); ; due = due.Add(stormTurn) {
				select {
				case <-done:
					return
				case <-time.After(time.Until(due)):
				}

				asked.Add(1)
				text, _, err := c.call(i, http.MethodGet, "health/service/web?passing", "")
				if c.ctx.Err() != nil {
					return
				}
				err = cmp.Or(err, checkSteady(text, len(c.all)))
				if err == nil {
					continue
				}
				if count := wrong.Add(1); count <= 10 {
					fmt.Fprintf(os.Stderr, "bench: %s: %s after %v: %v\n",
						c.kind.label, agentName(i), time.Since(began), err)
				}
			}
		})
	}

	err := f()
	close(done)
	asking.Wait()
	if c.ctx.Err() != nil {
		return c.ctx.Err() // the agents were stopped, so the counts mean nothing
	}

	c.add(c.row(what+", answers about another service"), "", noTarget, float64(asked.Load()))
	c.add(c.row(what+", wrong ones"), "", atMost(0), float64(wrong.Load()))
	if c.kind.failures {
		c.add(c.row(what+", members marked as failed"), "", atMost(0), float64(c.failedSince(began)))
	}
	return err
}

// checkSteady returns an error unless an answer lists exactly the instances of web in a cluster of n agents.
func checkSteady(answer string, n int) error {
	var instances []struct{ Node struct{ Node string } }
	if err := json.Unmarshal([]byte(answer), &instances); err != nil {
		return err
	}
	var got, want []string
	for _, instance := range instances {
		got = append(got, instance.Node.Node)
	}
	for i := n - steadyInstances; i < n; i++ {
		want = append(want, agentName(i))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		return fmt.Errorf("web is on %v, not on %v", got, want)
	}
	return nil
}

// allPass waits until no agent lists a critical check.
func (c *webCluster) allPass() error {
	return inParallel(c.all, func(i int) error {
		for began := time.Now(); ; c.sleep(200 * time.Millisecond) {
			text, _, err := c.call(i, http.MethodGet, "health/state/critical", "")
			n := strings.Count(text, `"CheckID"`)
			if err == nil && n == 0 {
				return nil
			}
			if time.Since(began) > stepTimeout || c.ctx.Err() != nil {
				return errors.Join(err, fmt.Errorf("%s still lists %d critical checks", c.agents[i].name, n))
			}
		}
	})
}

// killOne measures how long the instance of a killed agent stays in the answers of the others.
func (c *webCluster) killOne() error {
	last := len(c.all) - 1
	if err := c.await("web", steadyInstances); err != nil {
		return err
	}
	seen := make(chan error, 1)
	go func() { seen <- c.awaitOn(c.all[:last], "web", steadyInstances-1) }()
	c.sleep(500 * time.Millisecond)
	began := time.Now()
	c.agents[last].kill()
	if err := <-seen; err != nil {
		return err
	}
	c.add(c.row("an agent is killed right after that: no other lists its instance"),
		"s", atMost(3), time.Since(began).Seconds())
	return nil
}
