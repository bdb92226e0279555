package advertise

import (
	"net/netip"
	"strings"
	"testing"
)

func TestWatch(t *testing.T) {
	t.Parallel()
	const (
		before = "eth0=10.0.0.1 wg0=10.9.0.1"
		outage = "wg0=10.9.0.1"
		after  = "eth0=10.0.0.2 wg0=10.9.0.1"
	)
	// A restart chooses the first address of a step. The last step lasts.
	for _, tc := range []struct {
		name  string
		steps []string
		want  string
	}{
		{"no change", []string{before}, "present"},
		{"a better address appears", []string{before, "eth1=10.1.0.1 " + before}, "present"},
		{"NAT", []string{"eth0=10.5.0.1", "eth0=10.5.0.2"}, "present"},
		{"new lease", []string{before, after}, "10.0.0.2"},
		{"new lease after an outage", []string{before, outage, outage, outage, after}, "10.0.0.2"},
		{"the new address comes first", []string{before, before + " eth0=10.0.0.2", after}, "10.0.0.2"},
		{"another interface", []string{before, "ens5=10.0.0.2 wg0=10.9.0.1"}, "10.0.0.2"},
		{"outage", []string{before, outage}, "gone"},
		{"outage that ends", []string{before, "", "", "", "", before}, "present"},
		{"outage after a second network came", []string{"eth0=10.0.0.1", before, outage}, "gone"},
		{"outage with link-local addresses", []string{before, "eth0=169.254.0.9 eth0=fe80::1"}, "gone"},
		{"outage of IPv4", []string{before + " eth0=fd00::1", "eth0=fd00::1"}, "gone"},
		{"a bridge appears in an outage", []string{before, "docker0=172.17.0.1"}, "gone"},
		{"another address for a moment", []string{before, after, after, before, after, before}, "present"},
	} {
		w, got := NewWatch(netip.MustParseAddr("10.0.0.1")), ""
		for i := 0; i < len(tc.steps)+2*confirmations && got == ""; i++ {
			now, first := Addresses{}, netip.Addr{}
			for word := range strings.FieldsSeq(tc.steps[min(i, len(tc.steps)-1)]) {
				name, text, _ := strings.Cut(word, "=")
				addr := netip.MustParseAddr(text)
				if now[addr] = name; !first.IsValid() {
					first = addr
				}
			}
			if next, replaced := w.Observe(now, func() netip.Addr { return first }); replaced {
				got = next.String()
			}
		}
		if got == "" {
			got = map[bool]string{true: "gone", false: "present"}[w.Gone()]
		}
		if got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.want)
		}
	}
}
