package localuser

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestPeerID(t *testing.T) {
	t.Parallel()
	for _, addr := range [][2]string{{"tcp", "127.0.0.1:0"}, {"tcp", "[::1]:0"}, {"unix", filepath.Join(t.TempDir(), "s")}} {
		l, err := new(net.ListenConfig).Listen(t.Context(), addr[0], addr[1])
		if err != nil && addr[1] == "[::1]:0" {
			continue // no IPv6
		} else if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		client, err := new(net.Dialer).DialContext(t.Context(), addr[0], l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close() })
		if uid, err := peerID(server); uid != os.Geteuid() || err != nil {
			t.Errorf("%s: got %d, %v", addr, uid, err)
		}
		_ = client.Close()
		if uid, err := peerID(server); addr[0] == "tcp" && err == nil {
			t.Errorf("%s: a closed socket has the user %d", addr, uid)
		}
	}
}
