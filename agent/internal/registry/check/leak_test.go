package check

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// A server with one worker for each connection, such as gunicorn, hangs after a few open ones.
func TestChecksCloseConnectionsWithoutAnswer(t *testing.T) {
	t.Parallel()
	for name, check := range map[string]func(addr string) definition.Check{
		"http":  func(a string) definition.Check { return definition.Check{HTTP: "http://" + a} },
		"https": func(a string) definition.Check { return definition.Check{HTTP: "https://" + a} },
		"redirect to https": func(a string) definition.Check {
			return definition.Check{HTTP: "http://" + answer(t, func(conn net.Conn) {
				_, _ = io.WriteString(conn, "HTTP/1.1 301 Moved\r\nContent-Length: 0\r\nLocation: https://"+a+"\r\n\r\n")
				_, _ = io.Copy(io.Discard, conn)
			})}
		},
		"grpc":            func(a string) definition.Check { return definition.Check{GRPC: a} },
		"grpc with TLS":   func(a string) definition.Check { return definition.Check{GRPC: a, GRPCUseTLS: true} },
		"h2ping":          func(a string) definition.Check { return definition.Check{H2Ping: a} },
		"h2ping with TLS": func(a string) definition.Check { return definition.Check{H2Ping: a, H2PingUseTLS: true} },
		"tcp with TLS":    func(a string) definition.Check { return definition.Check{TCP: a, TCPUseTLS: true} },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, timeUp := context.WithCancel(t.Context())
			defer timeUp()
			closed := make(chan struct{})
			c := check(answer(t, func(conn net.Conn) {
				_, _ = conn.Read(make([]byte, 1))
				timeUp()
				_, _ = io.Copy(io.Discard, conn)
				close(closed)
			}))
			c.Interval, c.Timeout = time.Minute, time.Minute
			c.Complete()
			if out := new(Runner).run(ctx, c); out.status != service.Critical {
				t.Errorf("got %v", out)
			}
			select {
			case <-closed:
			case <-time.After(10 * time.Second):
				t.Error("the connection is still open")
			}
		})
	}
}
