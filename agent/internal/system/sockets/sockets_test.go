package sockets

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
)

// open returns a TCP listener or a UDP socket, with its port.
func open(t *testing.T, network, host string) (io.Closer, uint16) {
	t.Helper()
	addr := net.JoinHostPort(host, "0")
	if network == "udp" {
		conn, err := net.ListenPacket(network, addr)
		if err != nil {
			t.Fatal(err)
		}
		return conn, netip.MustParseAddrPort(conn.LocalAddr().String()).Port()
	}
	l, err := net.Listen(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	return l, netip.MustParseAddrPort(l.Addr().String()).Port()
}

func TestBound(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "[::1]:0")
	hasIPv6 := err == nil
	if hasIPv6 {
		l.Close()
	}

	for _, tt := range []struct {
		listens, asked string
		want           bool
	}{
		{"127.0.0.1", "127.0.0.1", true},
		{"127.0.0.1", "::ffff:127.0.0.1", true},
		{"127.0.0.1", "db.example", true},
		{"127.0.0.1", "192.0.2.1", false},
		{"", "192.0.2.1", true},
		{"::1", "::1", true},
	} {
		if tt.listens == "::1" && !hasIPv6 {
			continue
		}
		for _, network := range []string{"tcp", "udp"} {
			socket, port := open(t, network, tt.listens)
			if got, err := Bound(t.Context(), tt.asked, port); got != tt.want || err != nil {
				t.Errorf("%s %+v: got %t, %v", network, tt, got, err)
			}
			socket.Close()
		}
	}
}

// The connections of a server can outlast its listener.
func TestConnectionIsNoListener(t *testing.T) {
	t.Parallel()
	socket, port := open(t, "tcp", "127.0.0.1")
	l := socket.(net.Listener)
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	l.Close()
	if got, err := Bound(t.Context(), "127.0.0.1", port); got || err != nil {
		t.Errorf("got %t, %v", got, err)
	}
}

func TestParseNetstat(t *testing.T) {
	t.Parallel()
	got := parseNetstat(`Active Internet connections (including servers)
Proto Recv-Q Send-Q  Local Address          Foreign Address        (state)
tcp4       0      0  10.0.0.1.50000         10.0.0.2.443           ESTABLISHED
tcp4       0      0  127.0.0.1.6379         *.*                    LISTEN
tcp46      0      0  *.8080                 *.*                    LISTEN
tcp6       0      0  fd00:1:2:3:4:5:6.5432  *.*                    LISTEN
udp4       0      0  10.0.0.1.53            *.*
udp4       0      0  *.*                    *.*
Active LOCAL (UNIX) domain sockets
Address          Type   Recv-Q Send-Q            Inode             Conn
1f2e3d4c5b6a7988 stream      0      0                0 1f2e3d4c5b6a7989
`)
	if want := "[127.0.0.1:6379 [::]:8080 [::]:5432 10.0.0.1:53]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
