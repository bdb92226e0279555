package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

func TestAgentNotifiesSystemd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	agent := harness.Run(t, programIn(dir, append(os.Environ(), "NOTIFY_SOCKET="+path), "gossip", "agent", "-node=a",
		"-bind="+loopback.Addr(t), "-rpc-addr=127.0.0.1:0", "-dns-addr=", "-http-addr="))
	if err := conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 64)
	if n, err := conn.Read(buf); err != nil || string(buf[:n]) != "READY=1" {
		t.Errorf("the agent sent %q, %v; want READY=1\n%s", buf[:n], err, agent.Output())
	}
}

func TestAgentStopsWhileSystemdReadsNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	addr := &net.UnixAddr{Name: filepath.Join(dir, "notify"), Net: "unixgram"}
	manager, err := net.ListenUnixgram("unixgram", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = manager.Close() }()

	// Each message has its own socket, so that the queue fills before a sender's buffer does.
	for !errors.Is(err, syscall.EAGAIN) {
		var fd int
		if fd, err = syscall.Socket(syscall.AF_UNIX, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, 0); err != nil {
			t.Fatal(err)
		}
		err = syscall.Sendto(fd, []byte("STATUS="), syscall.MSG_DONTWAIT, &syscall.SockaddrUnix{Name: addr.Name})
		_ = syscall.Close(fd)
		if err != nil && !errors.Is(err, syscall.EAGAIN) {
			t.Fatal(err)
		}
	}

	agent := harness.Run(t, programIn(dir, append(os.Environ(), "NOTIFY_SOCKET="+addr.Name), "gossip", "agent", "-node=a",
		"-bind="+loopback.Addr(t), "-rpc-addr=127.0.0.1:0", "-dns-addr=", "-http-addr="))
	if err := agent.AwaitOutput("Log data will now stream"); err != nil {
		t.Fatal(err)
	}
	if err := agent.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	agent.Wait()
}

func TestOnlyTheMainProcessUsesTheWatchdog(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the watchdog")
	}
	t.Parallel()
	for pid, want := range map[string][]string{
		"$$":    {"READY=1", "WATCHDOG_USEC=95000000", "WATCHDOG=1"},
		"$PPID": {"READY=1"},
	} {
		dir := t.TempDir()
		socket := fmt.Sprintf("@gossip-%d-%s", os.Getpid(), pid)
		conn, err := net.ListenPacket("unixgram", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		agent := harness.Run(t, programIn(dir, append(os.Environ(), "NOTIFY_SOCKET="+socket, "WATCHDOG_USEC=1"), "sh", "-c",
			"export SYSTEMD_EXEC_PID="+pid+`; exec gossip agent -node=a -bind=127.0.0.1:0 -rpc-addr=127.0.0.1:0 -dns-addr= -http-addr= `+
				`-event-handler='echo "inherited <$NOTIFY_SOCKET$WATCHDOG_USEC>"; false'`))
		got, buf := map[string]bool{}, make([]byte, 64)
		receive := func(wait time.Duration) bool {
			_ = conn.SetReadDeadline(time.Now().Add(wait))
			n, _, err := conn.ReadFrom(buf)
			if err == nil {
				for state := range strings.FieldsSeq(string(buf[:n])) {
					got[state] = true
				}
			}
			return err == nil
		}
		for _, state := range want {
			for limit := time.Now().Add(3 * time.Minute); !got[state]; {
				if !receive(time.Until(limit)) {
					t.Fatalf("%s: got %v, want %v", pid, got, want)
				}
			}
		}
		if err := agent.AwaitOutput("inherited <>"); err != nil {
			t.Error(err)
		}
		_ = agent.Signal(syscall.SIGTERM)
		agent.Wait()
		for more := true; more; {
			more = receive(time.Second)
		}
		if isMain := pid == "$$"; got["WATCHDOG_USEC=0"] != isMain || !isMain && len(got) > 1 {
			t.Errorf("%s: got %v", pid, got)
		}
	}
}
