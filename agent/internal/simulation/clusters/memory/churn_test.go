//go:build !race

package memory

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// retention replaces the hours and days for which agents keep former members.
const retention = 10 * time.Second

// churn has one lasting agent, whose members, instances, events and watches come and go. No name
// or address is used twice.
type churn struct {
	*clustertest.Cluster
	lasting *clustertest.Agent
	sockets *simnet.Loopback
	rounds  int
}

func startChurn(t *testing.T) *churn {
	c := &churn{Cluster: clustertest.New(t), sockets: new(simnet.Loopback)}
	cfg := agent.DefaultConfig()
	cfg.NodeName = inmemory.Name(0)
	cfg.ReconnectTimeout = retention
	cfg.TombstoneTimeout = retention
	cfg.KVTombstoneTTL = time.Hour // the minimum
	c.lasting = clustertest.StartAgent(t, c.Net, inmemory.Addr(0), cfg, host.Host{Sockets: c.sockets})
	c.Agents[cfg.NodeName] = c.lasting
	return c
}

// run makes some rounds, and waits until the agent has removed their members and instances.
func (c *churn) run(rounds int) {
	for range rounds {
		c.rounds++
		c.round(c.rounds)
	}

	// An agent that is alone deletes no instances of former members. The members of a round stay so
	// briefly that a sweep meets one only by chance, so a last one stays for several sweeps.
	c.rounds++
	c.StartNth(c.rounds, nil)
	time.Sleep(5 * time.Minute)
	c.Must(c.Nth(c.rounds).Leave(c.T.Context()))
	c.Stop(inmemory.Name(c.rounds))

	time.Sleep(80 * time.Minute)
	if members := c.lasting.View().Load().Members; len(members) != 1 {
		c.T.Fatalf("the agent still lists %d members", len(members))
	}
}

// round lets member n join, work, and then leave or crash, while clients watch the lasting agent.
func (c *churn) round(n int) {
	ctx := c.T.Context()
	name := fmt.Sprint("job-", n)
	c.StartNth(n, func(cfg *agent.Config) { cfg.Tags = map[string]string{"job": name} })
	c.Sees(2, inmemory.Everyone, time.Minute)
	stopWatching := c.watch(name)

	definition := fmt.Sprintf(`{"name": %q, "port": 80, "check": {"ttl": "1h", "status": "passing"}}`, name)
	c.Must(c.Register(0, definition))
	c.Must(c.Register(n, definition))
	for i := range 8 {
		coalesce := i%2 == 0
		c.Must(c.Nth(n).Session().UserEvent(fmt.Sprint(name, "-", i), []byte("payload"), coalesce))
	}
	_, err := c.Nth(n).Session().Query(ctx, api.QueryRequest{Name: name, Timeout: time.Second})
	c.Must(err)
	time.Sleep(2 * time.Second)
	if m, ok := c.lasting.View().Load().Member(inmemory.Name(n)); !ok || len(m.Registered) != 1 {
		c.T.Fatalf("the instance of %s has not arrived", name)
	}

	stopWatching()
	_, err = c.lasting.Session().ServiceDeregister(ctx, api.ServiceDeregisterRequest{ID: name})
	c.Must(err)
	if n%2 == 0 {
		c.Must(c.Nth(n).Leave(ctx))
	}
	c.Stop(inmemory.Name(n))
	c.Sees(1, inmemory.Everyone, time.Minute)
}

// watch starts each kind of watch for a name. stop cuts their connections.
func (c *churn) watch(name string) (stop func()) {
	ctx, cancel := context.WithCancel(c.T.Context())
	cfg := client.Config{Addr: c.lasting.RPCAddr(), Dialer: c.sockets.Dial}
	cl, err := client.Dial(ctx, cfg)
	c.Must(err)
	_, err = cl.Stream(ctx, "*")
	c.Must(err)
	_, err = cl.Monitor(ctx, "debug")
	c.Must(err)

	var watching sync.WaitGroup
	keep := func(follow func() error) {
		watching.Go(func() {
			if err := follow(); ctx.Err() == nil {
				c.T.Errorf("a watch of %s has ended early: %v", name, err)
			}
		})
	}
	keep(func() error {
		return client.NewWatcher(client.WatcherConfig{Client: cfg, Services: []string{name}}).Run(ctx)
	})
	keep(func() error { return cl.KVWatch(ctx, name, func([]api.Entry, bool) error { return nil }) })
	keep(func() error { return c.followHTTP(ctx, "/v1/health/service/"+name) })
	keep(func() error { return c.followHTTP(ctx, "/v1/kv/"+name) })

	return func() {
		cancel()
		_ = cl.Close()
		watching.Wait()
	}
}

// followHTTP repeats a blocking query of Consul's API until it fails.
func (c *churn) followHTTP(ctx context.Context, path string) error {
	web := http.Client{Transport: &http.Transport{DialContext: c.sockets.Dial, DisableKeepAlives: true}}
	index := "0"
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.lasting.HTTPAddr().String()+path+"?index="+index, nil)
		if err != nil {
			return err
		}
		resp, err := web.Do(req)
		if err != nil {
			return err
		}
		_ = resp.Body.Close()

		index = resp.Header.Get("X-Consul-Index")
		if index == "" {
			return fmt.Errorf("%s: %s without an index", path, resp.Status)
		}
	}
}
