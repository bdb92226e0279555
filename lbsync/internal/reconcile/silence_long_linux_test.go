//go:build long

package reconcile_test

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// silence makes a port drop all attempts to connect, by filling its queue.
func silence(t *testing.T, listener *net.TCPListener) {
	t.Helper()
	raw, err := listener.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if failure := raw.Control(func(fd uintptr) { err = syscall.Listen(int(fd), 0) }); failure != nil || err != nil {
		t.Fatal(failure, err)
	}
	lbtest.Eventually(t, func() error {
		conn, err := net.DialTimeout("tcp", listener.Addr().String(), time.Second)
		if err == nil {
			t.Cleanup(func() { conn.Close() })
			return errors.New("the port still answers")
		}
		return nil
	})
}

// Both members fail. The port of a is silent, and b has only lost its agent.
func TestOnlySessionsToASilentHostAreClosed(t *testing.T) {
	t.Parallel()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	a := registeredAt("a", listener.Addr().(*net.TCPAddr).AddrPort(), false)
	b, c := startRedis(t, "b")(service.Passing), startRedis(t, "c")(service.Passing)

	lb := startTCPBalancer(t, runtimeTarget, "named")
	lb.src.members(a)
	answered(t, lb.loop, inUse("a"))
	hanging, err := net.Dial("tcp", lb.Addr)
	if err != nil {
		t.Fatal(err)
	}
	defer hanging.Close()

	// The weights send the next session to b.
	a.Registered = []service.Instance{a.Registered[0]}
	a.Registered[0].Weight = 1
	lb.src.members(a, b, c)
	answered(t, lb.loop, inUse("b"))
	answered(t, lb.loop, inUse("c"))
	working := connectRedis(t, lb.Addr, "EXISTS b", ":1")

	silence(t, listener)
	a.Status, b.Status = api.StatusFailed, api.StatusFailed
	failed := time.Now()
	lb.src.members(a, b, c)

	_ = hanging.SetReadDeadline(failed.Add(2 * time.Minute))
	if _, err := hanging.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) || time.Since(failed) < time.Minute {
		t.Errorf("after %v: %v", time.Since(failed), err)
	}
	if _, err := askRedis(working, "PING"); err != nil {
		t.Errorf("the session to the host without an agent: %v", err)
	}
}
