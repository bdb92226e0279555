package services

import (
	"fmt"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/service"
)

// work is what this process has done. Unlike times, it does not depend on the load of the machine.
type work struct{ allocated, written int64 }

func workSoFar(t *testing.T) (w work) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	w.allocated = int64(memory.TotalAlloc)

	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Skip(err)
	}
	if _, err := fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &w.written); err != nil {
		t.Fatal(err)
	}
	return w
}

// The life of an instance costs an agent the same, however many others it has. The test is not parallel,
// because it measures the whole process.
func TestCostOfAnInstanceDoesNotGrow(t *testing.T) {
	few, many := costsOfInstance(t, 20), costsOfInstance(t, 1000)
	for protocol, want := range few {
		got := many[protocol]
		t.Logf("%s: %+v bytes beside 20 instances, and %+v beside 1000", protocol, want, got)
		if got.allocated > want.allocated*3/2 || got.written > want.written*3/2 {
			t.Errorf("%s: the cost grows", protocol)
		}
	}
}

// registrant is a client that waits for each answer.
type registrant struct{ register, deregister func(id string) }

func definitionOf(id string) string {
	return fmt.Sprintf(`{"id":%q,"name":"shop","port":80,"check":{"tcp":"80","interval":"1h"}}`, id)
}

func overRPC(c *clustertest.Cluster, rpc *client.Client) registrant {
	return registrant{
		register: func(id string) {
			_, err := rpc.ServiceRegister(c.T.Context(), api.ServiceRegisterRequest{Definition: []byte(definitionOf(id))})
			c.Must(err)
		},
		deregister: func(id string) { c.Must(rpc.ServiceDeregister(c.T.Context(), id)) },
	}
}

func overHTTP(c *clustertest.Cluster, web *http.Client) registrant {
	put := func(path, body string) {
		url := "http://" + c.Nth(0).HTTPAddr().String() + "/v1/agent/service/" + path
		req, err := http.NewRequestWithContext(c.T.Context(), http.MethodPut, url, strings.NewReader(body))
		c.Must(err)
		resp, err := web.Do(req)
		c.Must(err)
		c.Must(resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			c.T.Fatalf("%s: %s", path, resp.Status)
		}
	}
	return registrant{
		register:   func(id string) { put("register", definitionOf(id)) },
		deregister: func(id string) { put("deregister/"+id, "") },
	}
}

// costsOfInstance returns, for each protocol, the mean cost of an instance that is registered, passes, and
// is deregistered.
func costsOfInstance(t *testing.T, others int) map[string]work {
	costs := map[string]work{}
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t)
		defer c.End()
		cfg := agent.DefaultConfig()
		cfg.NodeName = inmemory.Name(0)
		cfg.DataDir = dir
		cfg.LogLevel = "err"
		sockets := new(simnet.Loopback)
		passing := func(string) service.Status { return service.Passing }
		c.Agents[cfg.NodeName] = clustertest.StartAgent(t, c.Net, inmemory.Addr(0), cfg, host.Host{Sockets: sockets, Check: passing})

		time.Sleep(20 * time.Second) // DNS has had no query since, and lets changes wait for the next one
		for n := range others {
			c.Must(c.Register(0, definitionOf(fmt.Sprint("other-", n))))
		}
		time.Sleep(41 * time.Second) // until just after a periodic save

		web := &http.Client{Transport: &http.Transport{DialContext: sockets.Dial}}
		defer web.CloseIdleConnections()
		costs["RPC"] = overRPC(c, c.Nth(0).Client()).meanCost(t)
		costs["HTTP"] = overHTTP(c, web).meanCost(t)
	})
	return costs
}

func (r registrant) meanCost(t *testing.T) work {
	const steps = 100
	before := workSoFar(t)
	for n := range steps {
		r.register(fmt.Sprint("shop-", n))
	}
	time.Sleep(time.Second) // the checks run
	for n := range steps {
		r.deregister(fmt.Sprint("shop-", n))
	}
	after := workSoFar(t)
	return work{(after.allocated - before.allocated) / steps, (after.written - before.written) / steps}
}
