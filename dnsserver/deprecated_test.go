package dnsserver

import (
	"errors"
	"fmt"
	"net"
	"testing"

	"github.com/miekg/dns"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestTLSListener(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Addr: "127.0.0.1:0", TLSListener: l, Source: func() *zone.Zone { return nil }}
	if _, err := New(cfg); err == nil {
		t.Error("TLS without a certificate is accepted")
	}
	cfg.TLSCert, cfg.TLSKey = writeCert(t, t.TempDir(), "first.example")
	s := start(t, cfg)
	cert, key := writeCert(t, t.TempDir(), "second.example")
	commit, err := s.Prepare(Material{TLSCert: cert, TLSKey: key})
	if err != nil {
		t.Fatal(err)
	}
	commit()
	if name := nameOf(t, l.Addr().String()); name != "second.example" {
		t.Errorf("the certificate is for %s", name)
	}
	if err := s.Close(); err != nil || !errors.Is(l.Close(), net.ErrClosed) {
		t.Errorf("the server has not closed the listener: %v", err)
	}
}

func TestDeprecatedStats(t *testing.T) {
	t.Parallel()
	server, err := New(Config{Addr: "127.0.0.1:0", Source: func() *zone.Zone { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	c := server.counters.add()
	for i, counter := range []interface{ Store(uint64) }{
		&c.udp, &c.tcp, &c.tls, &c.truncated, &c.stale, &c.silent, &c.errors, &c.slipped, &c.dropped,
		&c.cookiesGood, &c.cookiesBad, &c.tcpRefused, &c.tcpEvicted, &c.tlsFailed,
		&c.rcodes[dns.RcodeNameError], &c.types[typeIndex(dns.TypeSRV)], &c.types[typeIndex(dns.TypeMX)],
	} {
		counter.Store(uint64(i + 1))
	}
	s := server.Stats()
	got := fmt.Sprint(s.UDP, s.TCP, s.TLS, s.Truncated, s.Stale, s.Silent, s.Errors, s.Slipped, s.Dropped,
		s.CookiesGood, s.CookiesBad, s.TCPRefused, s.TCPEvicted, s.TLSFailed, s.Rcodes, s.Types)
	if want := "1 2 3 4 5 6 7 8 9 10 11 12 13 14 map[NXDOMAIN:15] map[SRV:16 other:17]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := fmt.Sprint(LatencyLimit(3), LatencyLimit(len(s.Latency)-1)); got != "8µs 0s" {
		t.Errorf("limits of buckets: %s", got)
	}
}
