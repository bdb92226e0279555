package members

import (
	"net/netip"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

func TestWaitForMembersThatTakeTurns(t *testing.T) {
	const (
		turn  = 76 * time.Second
		limit = 5 * time.Minute
		hung  = 1000 * time.Hour
	)
	inTurn := []time.Duration{turn, 2 * turn, 3 * turn, 4 * turn}
	renewed := api.EventReceiptsRequest{Wait: limit, RenewWait: true}
	for name, tt := range map[string]struct {
		ends    []time.Duration // of the handler of each member
		request api.EventReceiptsRequest
		ok      bool
		took    time.Duration
	}{
		"each result renews the wait": {inTurn, renewed, true, 4 * turn},
		"a hung handler":              {[]time.Duration{turn, hung}, renewed, false, turn + limit},
		"a fixed time":                {inTurn, api.EventReceiptsRequest{Wait: limit}, false, limit},
		"a time of hours":             {[]time.Duration{0, 11 * time.Minute}, api.EventReceiptsRequest{Wait: 3 * time.Hour}, true, 11 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowHandlers(t, tt.ends, func(t *testing.T, sender *clustertest.Agent) {
				tt.request.Name = "update"
				resp, err := sender.Session().EventReceipts(t.Context(), tt.request)
				offBy := (time.Duration(resp.Took) - tt.took).Abs()
				if err != nil || resp.OK != tt.ok || resp.Stopped || offBy > 5*time.Second {
					t.Errorf("got %+v, %v; want the success %t after %v", resp, err, tt.ok, tt.took)
				}
			})
		})
	}
}

// With a renewed wait, the time alone does not show a client that the agent has ended it early.
func TestAgentReportsThatItStopsDuringAWait(t *testing.T) {
	withSlowHandlers(t, []time.Duration{0, time.Hour}, func(t *testing.T, sender *clustertest.Agent) {
		done := make(chan api.EventReceiptsResponse)
		go func() {
			resp, _ := sender.Session().EventReceipts(t.Context(), api.EventReceiptsRequest{Name: "update", Wait: time.Minute})
			done <- resp
		}()
		time.Sleep(10 * time.Second)
		if err := sender.Stop(t.Context()); err != nil {
			t.Error(err)
		}
		if resp := <-done; resp.OK || !resp.Stopped {
			t.Errorf("got %+v", resp)
		}
	})
}

// withSlowHandlers runs a test with one member for each time, whose handler takes that long.
func withSlowHandlers(t *testing.T, times []time.Duration, test func(_ *testing.T, first *clustertest.Agent)) {
	byMember := map[string]time.Duration{}
	for i, d := range times {
		byMember[inmemory.Name(i)] = d
	}

	clustertest.Simulate(t, func(t *testing.T) {
		ended := make(chan struct{})
		network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})
		launch := func(addr netip.AddrPort, cfg agent.Config) *clustertest.Agent {
			cfg.EventHandlers = []string{"user=update"}
			return clustertest.StartAgent(t, network, addr, cfg, host.Host{Shell: func(string, []string, []byte) error {
				select {
				case <-time.After(byMember[cfg.NodeName]):
				case <-ended:
				}
				return nil
			}})
		}
		c := &clustertest.Cluster{Cluster: inmemory.New(t, network, launch)}
		defer c.End()
		defer close(ended)
		c.Form(len(times), nil)
		test(t, c.Agents[inmemory.Name(0)])
	})
}
