package check

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

// probe runs a check once.
func probe(t *testing.T, c definition.Check) outcome {
	t.Helper()
	c.Interval = 10 * time.Second
	c.ID = "test"
	if c.Timeout == 0 {
		c.Timeout = 10 * time.Second
	}
	c.Complete()
	r := New(Config{Log: hclog.NewNullLogger(), NodeName: "n1"})
	out := r.run(t.Context(), c)
	out.output = clean(out.output)
	return out
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// answer returns the address of a server that calls f for each connection.
func answer(t *testing.T, f func(net.Conn)) string {
	t.Helper()
	l := listen(t)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				f(conn)
			}()
		}
	}()
	return l.Addr().String()
}

func TestDatagramThatWindowsCuts(t *testing.T) {
	t.Parallel()
	for cause, passes := range map[error]bool{errno.MsgSize: true, errno.ConnRefused: false} {
		err := awaitDatagram(iotest.ErrReader(&net.OpError{Op: "read", Err: os.NewSyscallError("wsarecv", cause)}))
		if (err == nil) != passes {
			t.Errorf("%v: got %v", cause, err)
		}
	}
}

func TestTCP(t *testing.T) {
	t.Parallel()
	secure := httptest.NewTLSServer(nil)
	t.Cleanup(secure.Close)
	plain := listen(t).Addr().String()
	for _, tt := range []struct {
		check definition.Check
		want  service.Status
		part  string
	}{
		{definition.Check{TCP: plain}, service.Passing, "TCP connect " + plain + ": Success"},
		{definition.Check{TCP: loopback.Addr(t)}, service.Critical, errno.ConnRefused.Error()},
		{definition.Check{TCP: secure.Listener.Addr().String(), TCPUseTLS: true, TLSSkipVerify: true}, service.Passing, "Success"},
		{definition.Check{TCP: plain, TCPUseTLS: true, Timeout: 100 * time.Millisecond}, service.Critical, "no complete answer within"},
	} {
		if got := probe(t, tt.check); got.status != tt.want || !strings.Contains(got.output, tt.part) {
			t.Errorf("got %+v, want %s with %q", got, tt.want, tt.part)
		}
	}
}

func TestUDP(t *testing.T) {
	t.Parallel()
	// The service uses IPv4 only; "localhost" can also be ::1.
	echo, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = echo.Close() })
	go func() {
		buf := make([]byte, 100)
		for {
			n, from, err := echo.ReadFrom(buf)
			if err != nil {
				return
			}
			_, _ = echo.WriteTo(buf[:n], from)
		}
	}()
	silent, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = silent.Close() })
	_, port, _ := net.SplitHostPort(echo.LocalAddr().String())
	if got := probe(t, definition.Check{UDP: "localhost:" + port}); got.status != service.Passing {
		t.Errorf("got %+v, want passing", got)
	}
	got := probe(t, definition.Check{UDP: silent.LocalAddr().String(), Timeout: 100 * time.Millisecond})
	if got.status != service.Critical || !strings.Contains(got.output, "no complete answer within 100ms") {
		t.Errorf("got %+v, want critical without an answer", got)
	}
}

// TestServerName verifies a certificate for another name than that of the host.
func TestServerName(t *testing.T) {
	t.Parallel()
	s := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(s.Close)
	c := definition.Check{TCP: s.Listener.Addr().String(), TLSServerName: "example.com"}
	cfg := tlsFor(c, true)
	cfg.RootCAs = s.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	conn, err := dial(t.Context(), "tcp", c.TCP, 0, cfg)
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}

// TestCancel ends a probe that hangs at once when its check is removed.
func TestCancel(t *testing.T) {
	t.Parallel()
	silent := listen(t).Addr().String()
	for _, c := range []definition.Check{
		{Type: "http", HTTP: "http://" + silent}, {Type: "tcp", TCP: silent, TCPUseTLS: true}, {Type: "h2ping", H2Ping: silent}, {Type: "grpc", GRPC: silent},
	} {
		c.Timeout = time.Hour
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if got := New(Config{}).run(ctx, c); got.status != service.Critical {
			t.Errorf("%s: got %+v, want critical", c.Type, got)
		}
		cancel()
	}
}
