//go:build linux

package netns

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"
)

func TestNet(t *testing.T) {
	t.Parallel()
	n, err := New(3)
	if errors.Is(err, ErrNotAllowed) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	var conns []*net.UDPConn
	for i := range 3 {
		c, err := n.Listen(i)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		conns = append(conns, c)
	}
	to := conns[2].LocalAddr().(*net.UDPAddr).AddrPort()
	send := func(text string) {
		if _, err := conns[0].WriteToUDPAddrPort([]byte(text), to); err != nil {
			t.Fatal(err)
		}
	}
	buf := make([]byte, 100)
	n.Lose(1)
	send("lost")
	for lost := uint64(0); lost == 0; _, lost = n.Counts() {
		time.Sleep(time.Millisecond)
	}
	n.Lose(0)
	send("hello")
	_ = conns[2].SetReadDeadline(time.Now().Add(time.Minute))
	size, from, err := conns[2].ReadFromUDPAddrPort(buf)
	if err != nil || string(buf[:size]) != "hello" || netip.AddrPortFrom(n.Addr(0), from.Port()) != from {
		t.Errorf("%q from %v, %v", buf[:size], from, err)
	}
}

// TestSites: only packets between sites are delayed and cut, and each is counted once for its hosts.
func TestSites(t *testing.T) {
	t.Parallel()
	const roundTrip, headers = 60 * time.Millisecond, 28
	n, err := New(4)
	if errors.Is(err, ErrNotAllowed) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	n.Sites(2, roundTrip)
	var conns [3]*net.UDPConn
	for i := range conns {
		if conns[i], err = n.Listen(i); err != nil {
			t.Fatal(err)
		}
		defer conns[i].Close()
		_ = conns[i].SetDeadline(time.Now().Add(time.Minute))
	}
	send := func(to int, text string) {
		if _, err := conns[0].WriteTo([]byte(text), conns[to].LocalAddr()); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(at int, text string) {
		buf := make([]byte, 100)
		if size, err := conns[at].Read(buf); string(buf[:size]) != text {
			t.Fatalf("host %d got %q, not %q: %v", at, buf[:size], text, err)
		}
	}
	n.Cut(0)
	send(2, "lost")
	send(1, "near")
	expect(1, "near")
	n.Cut(-1)
	began := time.Now()
	send(2, "far")
	expect(2, "far")
	if took := time.Since(began); took < roundTrip/2 {
		t.Errorf("the packet took only %v", took)
	}
	if local, remote := n.Traffic(0); local != headers+4 || remote != headers+3 {
		t.Errorf("%d local and %d remote bytes", local, remote)
	}
}
