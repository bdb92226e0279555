package reconcile

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/probe"
)

func TestConnectToEach(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	closed := pool.Server{Addr: netip.MustParseAddr("127.0.0.1")} // nothing listens on port 0
	open := pool.Server{Addr: closed.Addr, Port: listener.Addr().(*net.TCPAddr).AddrPort().Port()}
	servers := append(slices.Repeat([]pool.Server{open}, probe.AtOnce), closed, open)
	servers[probe.AtOnce].Name = "b"
	if errs := connectToEach(t.Context(), probe.New(probe.Dial), servers); len(errs) != 1 || !strings.HasPrefix(errs[0].Error(), "b: ") {
		t.Errorf("got %v, want one error for b", errs)
	}
}
