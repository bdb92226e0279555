package advertise

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func addrs(text string) (list []netip.Addr) {
	for word := range strings.FieldsSeq(text) {
		list = append(list, netip.MustParseAddr(word))
	}
	return list
}

func TestChoose(t *testing.T) {
	t.Parallel()
	const docker = "172.17.0.1"
	// routes are the source addresses of the routes to the seeds.
	for _, tc := range []struct{ name, private, others, routes, want string }{
		{"a private address stays", "10.0.0.1", "10.0.0.1 10.1.0.1 2001:db8::1", "10.1.0.1", "10.0.0.1"},
		{"IPv6 and Docker", docker, "2001:db8::1", "::1 fe80::1 172.17.0.1 2001:db8::1", "2001:db8::1"},
		{"IPv6 alone", "", "2001:db8::1", "2001:db8::1", "2001:db8::1"},
		{"public IPv4 and Docker", docker, "203.0.113.1", "203.0.113.1", "203.0.113.1"},
		{"seeds in containers", docker, "10.0.0.1", docker, docker},
		{"no route, private IPv6", docker, "2001:db8::1 fd00::1", "", "fd00::1"},
		{"no route, public IPv6", docker, "2001:db8::1", "", "error: this host has only IPv6"},
		{"no route, public IPv4", docker, "203.0.113.1 2001:db8::1", "", "local " + docker},
		{"no network", docker, "", "", "local " + docker},
		{"no private address", "", "203.0.113.1", "127.0.0.1", "error: no private IP address found"},
	} {
		h := host{bridged: addrs(docker), others: addrs(tc.others), source: netip.AddrPort.Addr}
		h.private, _ = netip.ParseAddr(tc.private)
		var seeds []netip.AddrPort
		for _, addr := range addrs(tc.routes) {
			seeds = append(seeds, netip.AddrPortFrom(addr, 7946))
		}
		choice, err := h.choose(slices.Values(seeds))
		got := choice.Addr.String()
		if err != nil {
			got = "error: " + err.Error()
		} else if choice.Local {
			got = "local " + got
		}
		if !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.want)
		}
	}
}
