package members

import (
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

const eventAgents = 4

// eventCluster records the payloads for which each agent has run its handler.
type eventCluster struct {
	*clustertest.Cluster
	mu     sync.Mutex
	ran    map[string][]string      // by member
	clocks map[string]time.Duration // by member: how far its wall clock is ahead
}

func withEventCluster(t *testing.T, test func(*eventCluster)) {
	clustertest.Simulate(t, func(t *testing.T) {
		c := &eventCluster{ran: map[string][]string{}, clocks: map[string]time.Duration{}}
		dir := t.TempDir()
		network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond, Jitter: time.Millisecond})
		launch := func(addr netip.AddrPort, cfg agent.Config) *clustertest.Agent {
			cfg.EventHandlers = []string{"user=record"}
			cfg.DataDir = dir
			clock := func() time.Duration {
				c.mu.Lock()
				defer c.mu.Unlock()
				return c.clocks[cfg.NodeName]
			}
			return clustertest.StartAgent(t, network, addr, cfg, host.Host{ClockJump: clock, Shell: func(_ string, _ []string, input []byte) error {
				c.mu.Lock()
				defer c.mu.Unlock()
				c.ran[cfg.NodeName] = append(c.ran[cfg.NodeName], strings.TrimSpace(string(input)))
				return nil
			}})
		}
		c.Cluster = &clustertest.Cluster{Cluster: inmemory.New(t, network, launch)}
		defer c.End()
		c.Form(eventAgents, nil)
		test(c)
	})
}

func (c *eventCluster) send(from int, payloads string) {
	c.T.Helper()
	for payload := range strings.FieldsSeq(payloads) {
		c.Must(c.Nth(from).Session().UserEvent("purge", []byte(payload), true))
	}
}

func (c *eventCluster) heal() { c.Net.Partition(func(netip.AddrPort) int { return 0 }) }

// want lets virtual time pass, and then compares what each agent has run.
func (c *eventCluster) want(after time.Duration, payloads string) {
	c.T.Helper()
	c.wantExcept(after, payloads, -1, "")
}

// wantExcept is want with other payloads for one host.
func (c *eventCluster) wantExcept(after time.Duration, payloads string, exception int, itsPayloads string) {
	c.T.Helper()
	time.Sleep(after)
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.Agents {
		want := payloads
		if name == inmemory.Name(exception) {
			want = itsPayloads
		}
		if got := strings.Join(c.ran[name], " "); got != want {
			c.T.Errorf("%s has run %q, want %q", name, got, want)
		}
	}
	clear(c.ran)
}

func TestEventsWithDifferentPayloadsAllRun(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.send(0, "e d c b a")
		c.want(90*time.Millisecond, "")
		c.want(60*time.Millisecond, "e d c b a")
	})
}

func TestRepeatedEventsMerge(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.send(0, "v1 v2 v1 v1")
		c.want(900*time.Millisecond, "")
		c.want(200*time.Millisecond, "v2 v1")

		// Endless repeats delay no handler by more than 3 s.
		for range 6 {
			c.send(0, "v3 v3")
			c.want(450*time.Millisecond, "")
		}
		c.want(400*time.Millisecond, "v3")
	})
}

func TestTwoSendersAtOnce(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		for round := range 30 {
			c.send(round%eventAgents, fmt.Sprint("b", round))
			c.send((round+1)%eventAgents, fmt.Sprint("a", round))
			c.want(time.Second, fmt.Sprintf("a%d b%[1]d", round))
		}
	})
}

func TestHostThatMissesAnEventEndsOnTheNewest(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.send(0, "v1")
		c.want(time.Second, "v1")

		c.IsolateLast()
		c.send(0, "v2")
		time.Sleep(150 * time.Millisecond)
		c.heal()
		c.send(0, "v3")
		c.want(time.Minute, "v2 v3")
	})
}

func TestReturningMemberRunsAllThatItMissed(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.IsolateLast()
		time.Sleep(time.Minute)
		c.send(0, "v3 v1 v2")
		time.Sleep(time.Minute)
		c.heal()
		c.want(2*time.Minute, "v3 v1 v2")
	})
}

func TestWaitForAnEventThatANewerOneFollows(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		time.AfterFunc(20*time.Millisecond, func() { _ = c.Nth(1).Session().UserEvent("purge", []byte("b"), true) })
		request := api.EventReceiptsRequest{Name: "purge", Payload: []byte("a"), Coalesce: true}
		resp, err := c.Nth(0).Session().EventReceipts(c.T.Context(), request)
		c.Must(err)
		for _, r := range resp.Receipts {
			if r.Status != api.ReceiptOK {
				c.T.Errorf("%s: %s", r.Node, r.Status)
			}
		}
		c.want(time.Second, "a b")
	})
}
