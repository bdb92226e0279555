package reconcile_test

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// startRedis returns a function that makes its member, with the services web and other.
func startRedis(t *testing.T, name string) func(service.Status) api.Member {
	t.Helper()
	at := netip.MustParseAddrPort(lbtest.FreeAddr(t, "127.0.0.1"))
	lbtest.Start(t, lbtest.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", fmt.Sprint(at.Port()), "--save", "", "--dir", t.TempDir())
	connectRedis(t, at.String(), "SET "+name+" 1", "+OK")
	return func(status service.Status) api.Member {
		return api.Member{Name: name, Addr: at.Addr().AsSlice(), Port: at.Port(), Status: "alive", Registered: []service.Instance{
			{ID: "other", Name: "other", Port: at.Port(), Weight: 100, Status: service.Passing},
			{ID: "web", Name: "web", Port: at.Port(), Weight: 100, Status: status}}}
	}
}

func askRedis(conn net.Conn, command string) (string, error) {
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn, "%s\r\n", command)
	line, err := bufio.NewReader(conn).ReadString('\n')
	return strings.TrimSpace(line), err
}

// connectRedis returns the first connection that gives the reply.
func connectRedis(t *testing.T, addr, command, want string) (conn net.Conn) {
	t.Helper()
	lbtest.Eventually(t, func() (err error) {
		if conn, err = net.Dial("tcp", addr); err != nil {
			return err
		}
		if got, err := askRedis(conn, command); got != want {
			conn.Close()
			return fmt.Errorf("%s: got %q, %v", command, got, err)
		}
		return nil
	})
	t.Cleanup(func() { conn.Close() })
	return conn
}

// The old primary passes HAProxy's check all the time.
func TestNewPrimaryClosesSessions(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		servers string
		fault   func(*api.Member)
	}{
		"demoted": {"named", func(m *api.Member) { m.Registered[1].Status = service.Critical }},
		"slots":   {"slots", func(m *api.Member) { m.Registered[1].Status = service.Critical }},
		"check":   {"named", func(m *api.Member) { m.Registered[1].Status, m.Registered[1].KeepCritical = service.Critical, true }},
		"agent":   {"named", func(m *api.Member) { m.Status, m.Held = api.StatusFailed, true }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b, src, other := startRedis(t, "a"), startRedis(t, "b"), newSource(), lbtest.FreeAddr(t, "127.0.0.1")
			lb := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
				return lbtest.HAProxyLines{Global: "hard-stop-after 1h", Defaults: "mode tcp\ntimeout tunnel 1h",
					Frontend: "frontend other\nbind " + other + "\ndefault_backend other", Backend: "backend other"}
			})
			target := strings.Replace(runtimeTarget, `backend "web" {`, fmt.Sprintf(`backend "other" {
    service = "other"
    mode    = "tcp"
  }
  backend "web" {
    mode    = "tcp"
    servers = %q`, c.servers), 1)
			const settings = " {\n endpoint { allow_loopback = true }\n guard { failed_grace = \"1h\" }\n}\n"
			_, loop := runLoop(t, src, lb.Dir, "state_dir = \"state\"\nsource \"gossip\" {}\n"+
				`service "web"`+settings+`service "other"`+settings+target)
			old, promoted := a(service.Passing), b(service.Passing)
			src.members(old, b(service.Critical))
			answered(t, loop, inUse("a"))
			bystander := connectRedis(t, other, "EXISTS a", ":1")
			pooled := map[string]net.Conn{"old": connectRedis(t, lb.Addr, "EXISTS a", ":1")}
			if err := haproxy.Reload(t.Context(), lb.Socket); err != nil {
				t.Fatal(err)
			}
			pooled["current"] = connectRedis(t, lb.Addr, "EXISTS a", ":1")

			old = a(service.Passing)
			c.fault(&old)
			src.members(old, promoted)
			kept := connectRedis(t, lb.Addr, "EXISTS b", ":1")
			awaitClosed(t, pooled)

			promoted = b(service.Passing)
			promoted.Registered[1].Drain = true
			src.members(old, promoted)
			connectRedis(t, lb.Addr, "PING", "") // no server is left
			if why, _ := loop.Why("web", "a"); why.In || !strings.Contains(why.Rule, "replaced") {
				t.Errorf("the old primary: %+v", why)
			}
			for what, conn := range map[string]net.Conn{"another service": bystander, "the draining primary": kept} {
				if _, err := askRedis(conn, "PING"); err != nil {
					t.Errorf("the session of %s: %v", what, err)
				}
			}
		})
	}
}

// The instances time out one after the other, so the first must return.
func TestKeptCriticalInstancesServe(t *testing.T) {
	t.Parallel()
	for target, start := range map[string]func(testing.TB) *lbtest.Balancer{runtimeTarget: lbtest.HAProxy, nginxTarget: lbtest.Nginx} {
		lb, a, b, src := start(t), lbtest.Web(t, "a"), lbtest.Web(t, "b"), newSource()
		cfg := startLoop(t, src, lb.Dir, head+target)
		for slow, serving := range [][]string{{"a", "b"}, {"b"}, {"a", "b"}} {
			list := []api.Member{registered("a", a, false), registered("b", b, false)}
			for _, m := range list[:slow] {
				m.Registered[0].Status, m.Registered[0].KeepCritical = service.Critical, true
			}
			src.members(list...)
			lbtest.Eventually(t, func() error { return loaded(t, cfg, len(serving)) })
			for _, want := range serving {
				lbtest.Eventually(t, func() error {
					if got, err := lb.Get(); got != want {
						return fmt.Errorf("got %q, %v; want %s", got, err, want)
					}
					return nil
				})
			}
		}
	}
}

func TestRebootedPrimaryGetsNoWrites(t *testing.T) {
	t.Parallel()
	a, b, lb := startRedis(t, "a"), startRedis(t, "b"), startTCPBalancer(t, runtimeTarget, "named")
	lb.src.members(a(service.Passing), b(service.Critical))
	answered(t, lb.loop, inUse("a"))
	down := a(service.Passing)
	down.Status = api.StatusFailed
	lb.src.members(down, b(service.Passing))
	answered(t, lb.loop, inUse("b"))

	// The drain of a third member shows when the loop has followed this list.
	c := startRedis(t, "c")
	lb.src.members(a(service.Passing), b(service.Passing), drainedMember(c(service.Passing)))
	answered(t, lb.loop, drainOf("c"))
	if why, _ := lb.loop.Why("web", "a"); why.In || why.State == pool.Pending {
		t.Errorf("the rebooted primary: %+v", why)
	}
	for range 10 {
		conn := connectRedis(t, lb.Addr, "PING", "+PONG")
		if reply, err := askRedis(conn, "EXISTS b"); reply != ":1" {
			t.Fatalf("a session has not reached the new primary: %q, %v", reply, err)
		}
	}

	lb.src.members(a(service.Passing), b(service.Critical))
	connectRedis(t, lb.Addr, "EXISTS a", ":1")
}
