package gossip

import (
	"net"
	"net/netip"
	"testing"
)

func TestPacketsNameTheirSender(t *testing.T) {
	t.Parallel()
	cases := map[string]string{"127.0.0.1": "127.0.0.1", "0.0.0.0": "127.0.0.1"}
	if conn, err := net.ListenPacket("udp", "[::1]:0"); err == nil { // some containers have no IPv6
		_, cases["::1"] = conn.Close(), "::1"
	}
	for bind, ip := range cases {
		from, to := newTestTransport(t, bind), newTestTransport(t, bind)
		at := func(tr *transport) string {
			return netip.AddrPortFrom(netip.MustParseAddr(ip), uint16(tr.port())).String()
		}
		if _, err := from.WriteTo([]byte("hello"), at(to)); err != nil {
			t.Fatal(err)
		}
		if p := <-to.PacketCh(); string(p.Buf) != "hello" || p.From.String() != at(from) {
			t.Errorf("%s: got %q from %v, want it from %s", bind, p.Buf, p.From, at(from))
		}
		if _, err := from.WriteTo(make([]byte, 2*maxPacket), at(to)); err == nil {
			t.Errorf("%s: no error for a packet that is too long", bind)
		}
	}
}
