//go:build unix

package check

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// scriptOf starts a script check of a service at an address. Each call of run returns a new result.
func scriptOf(t *testing.T, addr, script string) (run func() Result) {
	t.Helper()
	at := netip.MustParseAddrPort(addr)
	c := definition.Check{ID: "test", Args: []string{"sh", "-c", script}, Interval: time.Hour}
	c.Complete()
	r := New(Config{Log: hclog.NewNullLogger()})
	t.Cleanup(func() { _ = r.Stop(context.Background()) })
	r.Set([]definition.Check{c.At(definition.Service{Port: at.Port()}, at.Addr().String())})

	return func() Result {
		r.Recheck(c.ID)
		for {
			next := r.Next()
			if result := r.Result(c.ID); result.Raw != "" {
				return result
			}
			<-next
		}
	}
}

func TestScriptOfAClosedPort(t *testing.T) {
	t.Parallel()
	udp, err := net.ListenPacket("udp", loopback.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()

	closed := loopback.Addr(t)
	for _, tt := range []struct {
		name, addr, exit string
		want             service.Status
		portClosed       bool
	}{
		{"a dead server", closed, "1", service.Critical, true},
		{"a script that passes", closed, "0", service.Passing, false},
		{"a script that fails", closed, "2", service.Critical, false},
		{"a TCP server", listen(t).Addr().String(), "1", service.Warning, false},
		{"a UDP server", udp.LocalAddr().String(), "1", service.Warning, false},
		{"no port", "127.0.0.1:0", "1", service.Warning, false},
	} {
		got := scriptOf(t, tt.addr, "echo text; exit "+tt.exit)()
		if got.Status != tt.want || got.PortClosed != tt.portClosed || (tt.exit == "1" && got.Output != "text") {
			t.Errorf("%s: got %+v", tt.name, got)
		}
	}
}

// MySQL counts connections that do not log in.
func TestWarningSendsNoConnectionToAListener(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", loopback.Addr(t))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	run := scriptOf(t, l.Addr().String(), "exit 1")
	for range 3 {
		if got := run(); got.Status != service.Warning {
			t.Errorf("got %+v", got)
		}
	}
	if n := waiting(t, l); n != 0 {
		t.Errorf("the server got %d connections", n)
	}

	l.Close()
	if got := run(); !got.PortClosed {
		t.Errorf("after the end of the server: got %+v", got)
	}
}

// Without a socket in the tables, as on another host, a port gets one connection for each warning.
func TestUnlistedPortGetsOneConnection(t *testing.T) {
	t.Parallel()
	l := listen(t)

	// A connection to 0.0.0.0 reaches the listener, but no table has a socket at that address.
	c := definition.Check{ServiceHost: "0.0.0.0", ServicePort: l.Addr().(*net.TCPAddr).AddrPort().Port()}
	var p PortTest
	for _, status := range []service.Status{service.Warning, service.Warning, service.Passing, service.Warning} {
		if got := p.status(t.Context(), c, status); got != status {
			t.Errorf("got %s, want %s", got, status)
		}
	}
	if n := waiting(t, l); n != 2 {
		t.Errorf("the server got %d connections for two warnings", n)
	}
}

// waiting returns how many connections are in the queue of a listener. Its own connection marks the end.
func waiting(t *testing.T, l net.Listener) int {
	t.Helper()
	last, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer last.Close()

	for n := 0; ; n++ {
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		if conn.RemoteAddr().String() == last.LocalAddr().String() {
			return n
		}
	}
}

// A server can start between the look at the tables and the connection. Its port is not forwarded.
func TestOwnSocketIsNoForwardedPort(t *testing.T) {
	t.Parallel()
	l := listen(t)
	port := l.Addr().(*net.TCPAddr).AddrPort().Port()
	p := PortTest{accepted: true}
	if p.Closed(t.Context(), "127.0.0.1", port) {
		t.Error("the port of a listener is closed")
	}
	l.Close()
	if !p.Closed(t.Context(), "127.0.0.1", port) {
		t.Error("the port stays open after its server has stopped")
	}
}
