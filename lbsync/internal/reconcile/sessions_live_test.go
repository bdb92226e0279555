package reconcile_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// tcpBalancer is an HAProxy in TCP mode, with a loop that follows the service web.
type tcpBalancer struct {
	*lbtest.Balancer
	src  *fakeSource
	loop *reconcile.Loop
}

func startTCPBalancer(t *testing.T, target, servers string) tcpBalancer {
	t.Helper()
	b := tcpBalancer{src: newSource()}
	b.Balancer = lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
		return lbtest.HAProxyLines{Global: "hard-stop-after 1h", Defaults: "mode tcp\ntimeout tunnel 1h"}
	})
	if servers != "" {
		servers = fmt.Sprintf("servers = %q\n", servers)
	}
	target = strings.Replace(target, `backend "web" {`, "backend \"web\" {\nmode = \"tcp\"\n"+servers, 1)
	_, b.loop = runLoop(t, b.src, b.Dir, strings.Replace(head, `timeout = "0s"`, `timeout = "1s"`, 1)+target)
	return b
}

// connectBothWorkers returns a session to the Redis a in an old worker, and one in the current worker.
func (b tcpBalancer) connectBothWorkers(t *testing.T) map[string]net.Conn {
	t.Helper()
	pooled := map[string]net.Conn{"old": connectRedis(t, b.Addr, "EXISTS a", ":1")}
	if err := haproxy.Reload(t.Context(), b.Socket); err != nil {
		t.Fatal(err)
	}
	pooled["current"] = connectRedis(t, b.Addr, "EXISTS a", ":1")
	return pooled
}

func awaitClosed(t *testing.T, pooled map[string]net.Conn) {
	t.Helper()
	for worker, conn := range pooled {
		lbtest.Eventually(t, func() error {
			if _, err := askRedis(conn, "PING"); err == nil {
				return errors.New("the session in the " + worker + " worker is open")
			}
			return nil
		})
	}
}

func drainedMember(m api.Member) api.Member {
	m.Registered[1].Drain = true
	return m
}

func TestConfirmedDrainTakesNoWrites(t *testing.T) {
	t.Parallel()
	for _, servers := range []string{"named", "slots"} {
		t.Run(servers, func(t *testing.T) {
			t.Parallel()
			a, b, lb := startRedis(t, "a"), startRedis(t, "b"), startTCPBalancer(t, runtimeTarget, servers)
			lb.src.members(a(service.Passing), b(service.Passing))
			answered(t, lb.loop, inUse("a"))
			pooled := lb.connectBothWorkers(t)
			other := connectRedis(t, lb.Addr, "EXISTS b", ":1")

			lb.src.members(drainedMember(a(service.Passing)), b(service.Passing))
			answered(t, lb.loop, drainOf("a"))
			for worker, conn := range pooled {
				if reply, err := askRedis(conn, "SET late 1"); err == nil {
					t.Errorf("a write through the %s worker got %q", worker, reply)
				}
			}
			if _, err := askRedis(other, "PING"); err != nil {
				t.Errorf("the session to the other server: %v", err)
			}

			lb.src.members(a(service.Passing), b(service.Passing))
			connectRedis(t, lb.Addr, "EXISTS a", ":1")
		})
	}
}

func TestOnlyInstanceLosesItsSessionsOnlyToAManualDrain(t *testing.T) {
	t.Parallel()
	a, lb := startRedis(t, "a"), startTCPBalancer(t, runtimeTarget, "named")
	lb.src.members(a(service.Passing))
	answered(t, lb.loop, inUse("a"))
	pooled := connectRedis(t, lb.Addr, "EXISTS a", ":1")

	updating, update := drainedMember(a(service.Passing)), drainOf("a")
	updating.Registered[1].Updating, update.Temporary = true, true
	lb.src.members(updating)
	if answer := answered(t, lb.loop, update); answer.Text == "" {
		t.Error("the update gets no warning")
	}
	if _, err := askRedis(pooled, "PING"); err != nil {
		t.Fatalf("the update has ended the session: %v", err)
	}

	lb.src.members(drainedMember(a(service.Passing)))
	answered(t, lb.loop, drainOf("a"))
	if reply, err := askRedis(pooled, "SET late 1"); err == nil {
		t.Errorf("a write after the drain got %q", reply)
	}
}

// Without the Runtime API, a reload leaves the session in an old worker.
func TestSessionsThatCannotBeClosedDelayOnlyAManualDrain(t *testing.T) {
	t.Parallel()
	a, b, lb := startRedis(t, "a"), startRedis(t, "b"), startTCPBalancer(t, haproxyTarget, "")
	lb.src.members(a(service.Passing), b(service.Passing))
	answered(t, lb.loop, inUse("a"))
	pooled := connectRedis(t, lb.Addr, "EXISTS a", ":1")

	lb.src.members(drainedMember(a(service.Passing)), b(service.Passing))
	update := drainOf("a")
	update.Temporary = true
	if answer := answered(t, lb.loop, update); answer.Text == "" {
		t.Error("the update gets no warning")
	}
	lbtest.Eventually(t, func() error {
		answer := lb.loop.Answer(drainOf("a"))
		if answer.Done {
			t.Fatalf("confirmed with an open session: %+v", answer)
		}
		if !strings.Contains(answer.Text, "cannot close") {
			return errors.New(answer.Text)
		}
		return nil
	})

	pooled.Close()
	answered(t, lb.loop, drainOf("a"))
}

// Both servers have passed from the start, so neither is known as a primary.
func TestRejectedServerLosesItsSessions(t *testing.T) {
	t.Parallel()
	a, b, lb := startRedis(t, "a"), startRedis(t, "b"), startTCPBalancer(t, runtimeTarget, "named")
	lb.src.members(a(service.Passing), b(service.Passing))
	answered(t, lb.loop, inUse("a"))
	pooled := lb.connectBothWorkers(t)
	other := connectRedis(t, lb.Addr, "EXISTS b", ":1")

	lb.src.members(a(service.Critical), b(service.Passing))
	awaitClosed(t, pooled)
	if _, err := askRedis(other, "PING"); err != nil {
		t.Errorf("the session to the other server: %v", err)
	}
}

func drainOf(node string) api.BalancerQuestion {
	return api.BalancerQuestion{ID: 1, Node: node, Service: "web", Instances: []string{"web"}}
}
