//go:build linux

package underload_test

import (
	"io"
	"net"
	"regexp"
	"strconv"
	"syscall"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/examples/internal/harness"
)

// 10,000 connections without a complete request neither lock out other clients nor fill the memory.
// The test runs alone, because it takes many ports and file descriptors.
func TestHalfOpenConnections(t *testing.T) {
	const connections = 10_000
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil || files.Cur < connections+500 {
		t.Skipf("the limit for open files is only %d", files.Cur)
	}
	ctx, s := within(t), stage(t)
	addr := loopback.Addr(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a", Auth: "s", Args: []string{
		"-http-addr=" + addr, "-log-level=warn", "-config-file=" + must(s.Write("auth.json", `{"rpc_auth": "s"}`))(t),
	}})
	flood := func(target string, texts ...string) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(harness.Host(addr))}}
		conns := make([]*net.TCPConn, 0, connections)
		defer func() {
			for _, conn := range conns {
				_ = conn.SetLinger(0) // frees the port at once
				_ = conn.Close()
			}
		}()
		for i := range connections {
			conns = append(conns, must(dialer.DialContext(ctx, "tcp", target))(t).(*net.TCPConn))
			_, _ = io.WriteString(conns[i], texts[i%len(texts)]) // the agent may have closed it
			if len(conns)%1000 != 0 {
				continue
			}
			must(a.Members(ctx))(t)
			metrics := must(harness.GetPath(ctx, addr, "/metrics?token=s"))(t)
			if n := must(strconv.Atoi(regexp.MustCompile(`\ngo_goroutines (\d+)`).FindStringSubmatch(metrics)[1]))(t); n > 8000 {
				t.Fatalf("%d goroutines with %d connections", n, len(conns))
			}
		}
	}
	flood(a.RPC, "\x82")
	flood(addr, "", "GET / HTTP/1.1\r\nHo", "PUT /v1/kv/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nx")
}
