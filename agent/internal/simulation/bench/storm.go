//go:build linux

package bench

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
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
	// steady is the number of instances of the service web, which the storm does not affect.
	steady = 3
)

// webCluster is a cluster of gossip or of Consul. Both get the same requests over Consul's HTTP API.
type webCluster struct {
	*cluster
	client *http.Client
	all    []int // the numbers of the agents
}

// testStorm returns a test of a bad deploy in a small or a large cluster.
func testStorm(large bool) func(*bench) error {
	return func(b *bench) error {
		n, cost, end := b.set.small, relative(0.3, consul), atMost(22)
		if large {
			n, cost, end = b.set.large, relative(0.5, consul), relative(1, consul)
		}
		return inTurn(b.withConsul(agentKind{data: true, dns: true, http: true, failures: true}), func(kind agentKind) error {
			c, err := b.startWeb(kind, n)
			if err == nil {
				defer c.stop()
				defer c.client.CloseIdleConnections()
				err = inTurn([]func() error{c.fill, c.oneChange, c.readCost, func() error { return c.storm(cost, end) }},
					func(step func() error) error { return step() })
			}
			if err != nil {
				return fmt.Errorf("%s: %w", kind.label, err)
			}
			return nil
		})
	}
}

func (b *bench) startWeb(kind agentKind, n int) (w *webCluster, err error) {
	w = &webCluster{client: &http.Client{Timeout: limit, Transport: &http.Transport{MaxIdleConnsPerHost: 8, DisableCompression: true}}}
	for i := range n {
		w.all = append(w.all, i)
	}
	if kind.label == consul {
		w.cluster, err = b.startConsul(kind, n)
	} else {
		w.cluster, err = b.launch(kind, n)
	}
	return w, err
}

// startConsul starts three servers, and clients. It does not wait for them.
func (b *bench) startConsul(kind agentKind, n int) (*cluster, error) {
	c := &cluster{bench: b, kind: kind, id: int(b.clusters.Add(1))}
	for range n {
		if _, err := c.grow(); err != nil {
			c.stop()
			return nil, err
		}
		b.sleep(50 * time.Millisecond)
	}
	return c, nil
}

func (c *cluster) spawnConsul(i int, name string) (*agent, error) {
	args := []string{
		"agent", "-node=" + name, "-data-dir=" + filepath.Join(c.dir, fmt.Sprint(c.id, name)), "-log-level=err",
		"-bind=" + c.addr(i).String(), "-client=" + c.clientAddr(i, httpPort).Addr().String(), "-retry-join=" + c.addr(0).String(), "-retry-interval=1s",
		"-hcl=disable_update_check=true", "-hcl=performance{raft_multiplier=1}",
	}
	if i < consulServers {
		args = append(args, "-server", fmt.Sprint("-bootstrap-expect=", consulServers))
	}
	a := &agent{name: name, cmd: c.command(i, args)}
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
func (c *webCluster) await(name string, want int) error {
	return each(c.all, func(i int) error {
		for began, index := time.Now(), ""; ; {
			n, next, err := c.passing(i, name, index)
			switch index = next; {
			case err == nil && n == want:
				return nil
			case time.Since(began) > limit || c.ctx.Err() != nil:
				return errors.Join(err, fmt.Errorf("%s lists %d instances of %s, not %d", c.agents[i].name, n, name, want))
			case err != nil:
				c.sleep(200 * time.Millisecond)
			}
		}
	})
}

// report sets the status of a service's check: to critical in even turns, to passing in odd ones.
func (c *webCluster) report(i int, name string, turn int) error {
	_, _, err := c.call(i, http.MethodPut, "agent/check/"+[]string{"fail", "pass"}[turn%2]+"/service:"+name, "")
	return err
}

// offer registers a passing instance of a service.
func (c *webCluster) offer(i int, name string) error {
	_, _, err := c.call(i, http.MethodPut, "agent/service/register",
		fmt.Sprintf(`{"Name": %q, "Port": 80, "Check": {"TTL": "1h", "Status": "passing"}}`, name))
	return err
}

// fill registers the services, and waits until the cluster is at rest.
func (c *webCluster) fill() error {
	err := errors.Join(c.await("web", 0), inTurn(c.all, func(i int) error {
		var names []string
		for k := range stormChecks {
			names = append(names, fmt.Sprint("s", k))
		}
		if i >= len(c.all)-steady {
			names = append(names, "web")
		}
		return inTurn(names, func(name string) error { return c.offer(i, name) })
	}), c.await("web", steady), c.await(fmt.Sprint("s", stormChecks-1), len(c.all)))
	c.sleep(10 * time.Second)
	return err
}

func (c *webCluster) row(what string) string { return fmt.Sprintf("%d agents: %s", len(c.all), what) }

// oneChange measures how long a single change takes to reach a blocking query on each agent.
func (c *webCluster) oneChange() error {
	for turn := range 20 {
		seen := make(chan error, 1)
		go func() { seen <- c.await("web", steady-1+turn%2) }()
		c.sleep(400 * time.Millisecond)
		began := time.Now()
		if err := errors.Join(c.report(len(c.all)-1, "web", turn), <-seen); err != nil {
			return err
		}
		c.add(c.row("one change reaches blocking queries on all"), "ms", relative(0.5, consul), ms(time.Since(began)))
	}
	return nil
}

// used returns the processor time that all agents use while f runs.
func (c *cluster) used(f func() error) (time.Duration, error) {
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

func (c *webCluster) readCost() error {
	const clients, requests = 4, 1000
	used, err := c.used(func() error {
		return each(c.all[:clients], func(int) (err error) {
			for k := 0; k < requests && err == nil; k++ {
				_, _, err = c.passing(len(c.all)-1, "web", "")
			}
			return err
		})
	})
	c.add(c.row("a health request, processor time of all"), "µs", relative(1, consul), used.Seconds()*1e6/clients/requests)
	return err
}

// storm changes all checks again and again. The targets are for its processor time and its end.
func (c *webCluster) storm(cost, end target) error {
	const step = stormTurn / stormChecks
	var wrong atomic.Int64
	var began time.Time
	var took time.Duration
	used, err := c.used(func() error {
		began = time.Now()
		err := each(c.all, func(i int) (err error) {
			offset := step * time.Duration(i) / time.Duration(len(c.all))
			for k := 0; k < stormTurns*stormChecks && err == nil; k++ {
				c.sleep(time.Until(began.Add(time.Duration(k)*step + offset)))
				err = c.report(i, fmt.Sprint("s", k%stormChecks), k/stormChecks)
				if k%stormChecks > 0 {
					continue
				}
				if n, _, err := c.passing(i, "web", ""); err != nil || n != steady {
					wrong.Add(1)
				}
			}
			return err
		})
		err = errors.Join(err, c.await(fmt.Sprint("s", stormChecks-1), len(c.all)))
		took = time.Since(began)
		return err
	})
	if err != nil {
		return err
	}
	c.add(c.row("storm, processor time of all"), "s", cost, used.Seconds())
	c.add(c.row("wrong or failed answers about another service"), "", atMost(0), float64(wrong.Load()))
	if c.kind.failures {
		during := len(c.failuresSince(began))
		c.add(c.row("members marked as failed"), "", atMost(0), float64(during))
		c.add(c.row("the same before the storm, when all start at once"), "", target{}, float64(len(c.failuresSince(time.Time{}))-during))
	}
	c.add(c.row("all have the last change, from the start of the storm"), "s", end, took.Seconds())
	return c.allPass()
}

// allPass returns an error unless all agents have the last status of all checks.
func (c *webCluster) allPass() error {
	return each(c.all, func(i int) error {
		text, _, err := c.call(i, http.MethodGet, "health/state/critical", "")
		if n := strings.Count(text, `"CheckID"`); n > 0 {
			return fmt.Errorf("%s still lists %d critical checks", c.agents[i].name, n)
		}
		return err
	})
}
