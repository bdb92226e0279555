package members

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

const (
	years   = 5 * 365 * 24 * time.Hour
	healing = 45 * time.Second // until the members of a former partition have each other's events
	stray   = eventAgents - 1  // the host that is isolated
)

func (c *eventCluster) setClock(host int, ahead time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clocks[inmemory.Name(host)] = ahead
}

// isolate separates each of the hosts from all others.
func (c *eventCluster) isolate(hosts ...int) {
	c.Net.Partition(func(addr netip.AddrPort) int {
		return slices.IndexFunc(hosts, func(i int) bool { return inmemory.Addr(i) == addr })
	})
}

// restart stops all the hosts, and then starts them.
func (c *eventCluster) restart(hosts ...int) {
	for _, i := range hosts {
		c.Stop(inmemory.Name(i))
	}
	for _, i := range hosts {
		c.StartNth(i, nil)
	}
	time.Sleep(5 * time.Second)
}

// diverge lets the isolated host send two events. A minute later, the others get one that is newer,
// although its Lamport time is lower.
func (c *eventCluster) diverge(old, newer string) {
	c.T.Helper()
	c.isolate(stray)
	for range 2 {
		c.send(stray, old)
		c.wantExcept(2*time.Second, "", stray, old)
	}
	time.Sleep(time.Minute)
	c.send(0, newer)
	c.wantExcept(2*time.Second, newer, stray, "")
}

func TestAllHostsEndOnTheEventThatWasSentLast(t *testing.T) {
	type clocks map[int]time.Duration
	for name, tt := range map[string]struct{ first, then clocks }{
		"correct clocks":                       {},
		"the isolated host is seconds ahead":   {then: clocks{stray: 5 * time.Second}},
		"the other sender is seconds behind":   {then: clocks{0: -5 * time.Second}},
		"the other sender is an hour behind":   {then: clocks{0: -time.Hour}},
		"the other sender is years behind":     {then: clocks{0: -years}},
		"the isolated host is years behind":    {then: clocks{stray: -years}},
		"a host that sends nothing is ahead":   {then: clocks{2: years}},
		"the isolated host was known as ahead": {first: clocks{stray: time.Hour}},
		"a clock was years ahead":              {first: clocks{stray: years}, then: clocks{stray: 0}},
	} {
		t.Run(name, func(t *testing.T) {
			withEventCluster(t, func(c *eventCluster) {
				for host, ahead := range tt.first {
					c.setClock(host, ahead)
				}
				c.send(stray, "v1")
				c.want(2*time.Second, "v1")
				for host, ahead := range tt.then {
					c.setClock(host, ahead)
				}

				c.diverge("v2", "v3")
				c.heal()
				c.wantExcept(healing, "", stray, "v3")
			})
		})
	}
}

func TestOrderOfEventsSurvivesRestarts(t *testing.T) {
	const newHost = eventAgents
	addHost := func(c *eventCluster) {
		c.StartNth(newHost, nil)
		time.Sleep(5 * time.Second)
	}
	for name, meanwhile := range map[string]func(*eventCluster){
		"one of the others":      func(c *eventCluster) { c.restart(1) },
		"one of them twice":      func(c *eventCluster) { c.restart(1); c.restart(1) },
		"the isolated host":      func(c *eventCluster) { c.restart(stray) },
		"a new host":             addHost,
		"a new host, restarting": func(c *eventCluster) { addHost(c); c.restart(newHost) },
	} {
		t.Run(name, func(t *testing.T) {
			withEventCluster(t, func(c *eventCluster) {
				c.diverge("v2", "v3")
				meanwhile(c)
				c.heal()
				c.wantExcept(healing, "", stray, "v3")

				c.restart(stray)
				c.want(healing, "")
			})
		})
	}
}

// No member has the newer event any more, except in its snapshot.
func TestOldEventIsSkippedAfterAllOthersHaveRestarted(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.diverge("v2", "v3")
		c.restart(0, 1, 2)
		c.heal()
		c.want(healing, "")
	})
}

func TestEventsAtTheSizeLimitAreOrdered(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		newer := strings.Repeat("3", 474)
		c.diverge(strings.Repeat("2", 474), newer)
		c.heal()
		c.wantExcept(healing, "", stray, newer)
	})
}

func TestReturningMemberRunsTheEventsOfBothSidesInOrder(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.isolate(2, stray)
		c.send(stray, "v1 v2")
		time.Sleep(time.Minute)
		c.send(0, "v3")
		c.isolate(2)
		time.Sleep(healing)
		c.mu.Lock()
		clear(c.ran)
		c.mu.Unlock()

		c.heal()
		c.wantExcept(healing, "", 2, "v1 v2 v3")
	})
}

// The two events v2 have the same Lamport time, name and payload.
func TestBothSidesOfAPartitionSendTheSameEvent(t *testing.T) {
	withEventCluster(t, func(c *eventCluster) {
		c.isolate(stray)
		c.send(stray, "v2 v1")
		time.Sleep(time.Minute)
		c.send(0, "v2")
		c.wantExcept(2*time.Second, "v2", stray, "v2 v1")
		c.heal()
		c.wantExcept(healing, "", stray, "v2")
	})
}

// The price of one order: the isolated host skips all events of the name that are older than its own.
func TestOnlyEventsWithoutCoalescingRunAfterANewerOne(t *testing.T) {
	for coalesce, want := range map[bool]string{true: "", false: "a b c"} {
		withEventCluster(t, func(c *eventCluster) {
			send := func(from int, payloads ...string) {
				for _, payload := range payloads {
					c.Must(c.Nth(from).Session().UserEvent("purge", []byte(payload), coalesce))
					time.Sleep(time.Second)
				}
			}
			c.isolate(stray)
			send(0, "a", "b", "c")
			time.Sleep(time.Minute)
			send(stray, "z")
			c.wantExcept(time.Second, "a b c", stray, "z")
			c.heal()
			c.wantExcept(healing, "z", stray, want)
		})
	}
}

func TestNoClockSkipsAnEventWhoseSenderHadSeenTheEarlierOnes(t *testing.T) {
	for _, ahead := range []time.Duration{5 * time.Second, time.Hour, -time.Hour, years, -years} {
		t.Run(fmt.Sprint(ahead), func(t *testing.T) {
			withEventCluster(t, func(c *eventCluster) {
				deploy := func(from int, payload string) {
					c.T.Helper()
					request := api.EventReceiptsRequest{Name: "purge", Payload: []byte(payload), Coalesce: true}
					resp, err := c.Nth(from).Session().EventReceipts(c.T.Context(), request)
					if err != nil || !resp.OK {
						c.T.Errorf("%s: got %+v, %v", payload, resp, err)
					}
					c.want(time.Second, payload)
				}
				c.setClock(stray, ahead)
				deploy(0, "first")
				deploy(stray, "wrong")
				deploy(1, "after-the-wrong-one")
				c.setClock(stray, 0)
				deploy(stray, "corrected")

				c.restart(0, 1, 2, stray)
				deploy(2, "after-a-restart")
				c.restart(0, 1, 2, stray)
				c.StartNth(eventAgents, nil)
				time.Sleep(5 * time.Second)
				deploy(eventAgents, "new-host")
			})
		})
	}
}

// An agent that has never had an event must tell old events from those that it has missed.
func TestWrongClockDoesNotHideTheFirstEventOfACluster(t *testing.T) {
	for host, ahead := range map[int]time.Duration{0: -time.Hour, eventAgents: time.Hour} {
		withEventCluster(t, func(c *eventCluster) {
			c.setClock(host, ahead)
			c.StartNth(eventAgents, nil)
			time.Sleep(5 * time.Second)

			c.isolate(eventAgents)
			time.Sleep(time.Minute)
			c.send(0, "v1")
			time.Sleep(time.Minute)
			c.heal()
			c.want(healing, "v1")
		})
	}
}
