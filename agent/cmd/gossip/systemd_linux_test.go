package main

import (
	"net"
	"os"
	"path/filepath"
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
