package advertise

import (
	"net"
	"net/netip"
	"slices"
	"testing"
)

func TestLate(t *testing.T) {
	t.Parallel()
	tunnel, lan := netip.MustParseAddr("10.9.0.1"), netip.MustParseAddr("10.0.0.1")
	seed := netip.MustParseAddrPort("10.5.0.1:7946")
	// The agent has the address of wg0. Then lan appears, which a restart would choose.
	for name, tc := range map[string]struct {
		on                string
		toSeed, byDefault netip.Addr
		routeDelay        int
		joined, had, want bool
	}{
		"slow DHCP":                     {on: "eth0", toSeed: lan, want: true},
		"the route comes later":         {on: "eth0", toSeed: lan, routeDelay: 5, want: true},
		"only a default route":          {on: "eth0", byDefault: lan, want: true},
		"the cluster is in the tunnel":  {on: "eth0", toSeed: tunnel, byDefault: lan},
		"a network without the cluster": {on: "eth0"},
		"the agent has joined before":   {on: "eth0", toSeed: lan, joined: true},
		"the start has rejected it":     {on: "eth0", toSeed: lan, had: true},
		"a virtual address":             {on: "wg0", toSeed: lan},
		"a bridge":                      {on: "docker0", toSeed: lan},
	} {
		before := []net.Addr{&net.IPNet{IP: tunnel.AsSlice(), Mask: net.CIDRMask(24, 32)}}
		if tc.had {
			before = append(before, &net.IPNet{IP: lan.AsSlice(), Mask: net.CIDRMask(24, 32)})
		}
		l, routes := NewLate(tunnel, before, slices.Values([]netip.AddrPort{seed})), map[netip.AddrPort]netip.Addr{}
		l.source = func(to netip.AddrPort) netip.Addr { return routes[to] }
		choices, got := 0, false
		choose := func() netip.Addr { choices++; return lan }
		for range 100 {
			l.Observe(Addresses{tunnel: "wg0"}, tc.joined, choose)
		}
		for i := 0; i < 100 && !got; i++ {
			if i == tc.routeDelay {
				routes[seed], routes[elsewhere] = tc.toSeed, tc.byDefault
			}
			_, got = l.Observe(Addresses{tunnel: "wg0", lan: tc.on}, true, choose)
		}
		if got != tc.want || choices > 5 {
			t.Errorf("%s: got %v after %d choices, want %v", name, got, choices, tc.want)
		}
	}
}
