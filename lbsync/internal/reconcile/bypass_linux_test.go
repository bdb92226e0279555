package reconcile_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// silentPort returns a listener whose queue is full, so that it answers no packet until it accepts.
func silentPort(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	raw, err := listener.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := raw.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), 0) }); err != nil {
		t.Fatal(err)
	}

	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return listener
}

// One service is in two targets. Only the one that can bypass a server without harm may do so.
func TestBypassReachesOnlySuitableTargets(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	silent := silentPort(t)
	src := newSource()
	// A refusal is an answer, so the peers need no listener.
	src.members(member("a", silent.Addr().String(), "alive"), member("b", "127.0.0.1:1", "alive"), member("c", "127.0.0.1:2", "alive"))

	const target = `
target "nginx" %[1]q {
  precheck = "none"
  file {
    dest            = "%[1]s.conf"
    check_installed = []
  }
  reload { command = ["true"] }
  upstream "web" {
    service = "web"
    method  = %[2]q
  }
}`
	_, loop := runLoop(t, src, dir, `
state_dir = "state"
source "gossip" {}
service "web" {
  endpoint { allow_loopback = true }
}`+fmt.Sprintf(target, "plain", "least_conn")+fmt.Sprintf(target, "hashed", "ip_hash"))

	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name+".conf"))
		return string(text)
	}
	await := func(what, line string) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			if text := read("plain"); !strings.Contains(text, line) || read("hashed") == "" {
				return fmt.Errorf("waiting for %s, with the file\n%s", what, text)
			}
			return nil
		})
	}
	await("the first file", "weight=100; # a")

	src.set(func(v *client.View) { v.Suspects = []string{"a"} })
	await("the bypass", "weight=100 backup; # a")
	lbtest.Eventually(t, func() error {
		if server := loop.Status().Services[0].Servers[0]; !server.Bypassed {
			return fmt.Errorf("the status has %+v", server)
		}
		return nil
	})
	if text := read("hashed"); !strings.Contains(text, "weight=100; # a") {
		t.Errorf("the upstream with a hash is\n%s", text)
	}

	_ = silent.Close()
	await("the end of the bypass", "weight=100; # a")
}

// Without gossip-lbsync, a server with the weight 0 would stay unused even if all others fail.
func TestStopEndsTheBypass(t *testing.T) {
	t.Parallel()
	lb := lbtest.HAProxy(t)
	weight := func() int {
		replies, err := cli.New(lb.Admin, 10*time.Second).Query(t.Context(), cli.ShowState("web"))
		if err != nil {
			return -1
		}
		servers, _ := cli.ParseServersState(replies[0])
		for _, s := range servers {
			if s.Name == "a" {
				return s.Weight
			}
		}
		return -1
	}
	await := func(t *testing.T, want int) {
		t.Helper()
		lbtest.Eventually(t, func() error {
			if got := weight(); got != want {
				return fmt.Errorf("the weight is %d, want %d", got, want)
			}
			return nil
		})
	}
	silent := silentPort(t)

	t.Run("until the stop", func(t *testing.T) {
		src := newSource()
		runLoop(t, src, lb.Dir, head+runtimeTarget)
		src.members(member("a", silent.Addr().String(), "alive"), member("b", lbtest.Web(t, "b").Listener.Addr().String(), "alive"))
		await(t, 100)
		src.set(func(v *client.View) { v.Suspects = []string{"a"} })
		await(t, 0)
	})
	if got := weight(); got != 100 {
		t.Errorf("after the stop, the weight is %d", got)
	}
}

// Programs on the servers set their weights, so HAProxy gets no bypass.
func TestNoBypassIsReportedWithAnInheritedAgentCheck(t *testing.T) {
	t.Parallel()
	peer := lbtest.Web(t, "b").Listener.Addr().String()
	_, agentPort, _ := net.SplitHostPort(peer)
	lb := lbtest.HAProxyWith(t, func(*lbtest.Balancer) lbtest.HAProxyLines {
		return lbtest.HAProxyLines{Defaults: "default-server agent-check agent-inter 1h agent-port " + agentPort}
	})
	src := newSource()
	cfg, loop := runLoop(t, src, lb.Dir, head+runtimeTarget)
	src.members(member("a", silentPort(t).Addr().String(), "alive"), member("b", peer, "alive"))
	lbtest.Eventually(t, func() error {
		if why, _ := loop.Why("web", "b"); why.State != pool.Active {
			return fmt.Errorf("got %+v", why)
		}
		return loaded(t, cfg, 2)
	})

	// A bypass would begin after 50 ms.
	src.set(func(v *client.View) { v.Suspects = []string{"a"} })
	tick := time.Tick(10 * time.Millisecond)
	for range 100 {
		<-tick
		if server := loop.Status().Services[0].Servers[0]; server.Bypassed {
			t.Fatalf("the status has %+v, and the file is\n%s", server, readFile(t, lb.Dest))
		}
	}
}
