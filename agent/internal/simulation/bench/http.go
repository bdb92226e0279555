//go:build linux

package bench

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const httpPort = 8500

// webAgents starts three agents with an HTTP server. The first has 20 instances of the service web.
func (b *bench) webAgents() (c *cluster, url string, err error) {
	c, err = b.start(b.gossip(agentKind{http: true}), 3)
	if err != nil {
		return nil, "", err
	}
	for i := range 20 {
		definition := fmt.Sprintf(`{"id": "web-%d", "name": "web", "port": %d}`, i, 8000+i)
		req := api.ServiceRegisterRequest{Definition: []byte(definition)}
		if _, registerErr := c.agents[0].rpc.ServiceRegister(b.ctx, req); registerErr != nil {
			err = errors.Join(err, registerErr)
		}
	}
	if err != nil {
		c.stop()
		return nil, "", err
	}
	return c, fmt.Sprintf("http://%s:%d/v1/health/service/web", c.addr(0), httpPort), nil
}

// get requests url, discards the body, and returns the index for blocking queries.
func get(client *http.Client, url string) (index string, err error) {
	resp, err := client.Get(url) //nolint:noctx // the client has a timeout
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", url, resp.Status)
	}
	return resp.Header.Get("X-Consul-Index"), nil
}

// testRequests measures the processor time of a request, which does not depend on what else the host does.
func (b *bench) testRequests() error {
	const clients, requests = 8, 5000
	c, url, err := b.webAgents()
	if err != nil {
		return err
	}
	defer c.stop()

	client := &http.Client{Timeout: stepTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer client.CloseIdleConnections()
	// round lets all clients send n requests each.
	round := func(n int) error {
		var all sync.WaitGroup
		errs := make([]error, clients)
		for i := range clients {
			all.Go(func() {
				for range n {
					if _, err := get(client, url+"?passing"); err != nil {
						errs[i] = err
						return
					}
				}
			})
		}
		all.Wait()
		return errors.Join(errs...)
	}

	// A short round opens the connections before the measurement.
	if err := round(10); err != nil {
		return err
	}

	before, err := c.agents[0].cpu()
	if err != nil {
		return err
	}
	if err := round(requests); err != nil {
		return err
	}
	after, err := c.agents[0].cpu()
	if err != nil {
		return err
	}
	b.add("`GET /v1/health/service/web` with 20 instances: CPU time of a request",
		"µs", atMost(50), (after-before).Seconds()*1e6/clients/requests)
	return nil
}

// testBlocking measures the memory of blocking queries, and how long a change takes to reach all of them.
func (b *bench) testBlocking() error {
	const queries = 1000
	c, url, err := b.webAgents()
	if err != nil {
		return err
	}
	defer c.stop()

	client := &http.Client{Timeout: stepTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: queries}}
	defer client.CloseIdleConnections()
	index, err := get(client, url)
	if err != nil {
		return err
	}
	before, err := c.agents[0].memory("RssAnon")
	if err != nil {
		return err
	}

	// These queries block until the service changes.
	var waiting sync.WaitGroup
	errs := make([]error, queries)
	last := make([]time.Time, queries)
	for i := range queries {
		waiting.Go(func() {
			_, errs[i] = get(client, url+"?wait=1m&index="+index)
			last[i] = time.Now()
		})
	}
	b.sleep(settleTime)
	after, err := c.agents[0].memory("RssAnon")
	if err != nil {
		return err
	}
	b.add(fmt.Sprintf("%d blocking queries: memory", queries), "MiB", atMost(30), (after-before)/(1<<20))

	began := time.Now()
	change := api.ServiceMaintenanceRequest{ID: "web-0", On: true}
	if err := c.agents[0].rpc.ServiceMaintenance(b.ctx, change); err != nil {
		return err
	}
	waiting.Wait()
	var took time.Duration
	for _, at := range last {
		took = max(took, at.Sub(began))
	}
	b.add("a change reaches all of them", "ms", atMost(100), ms(took))
	return errors.Join(errs...)
}
