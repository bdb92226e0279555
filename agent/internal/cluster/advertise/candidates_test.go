package advertise

import (
	"net"
	"strings"
	"testing"
)

func TestTemplateSkipsFloatingAddresses(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		addrs, want string
		excludes    bool
	}{
		{"10.0.0.5/24", "10.0.0.5", true},
		{"10.0.0.99/32 fd00::5/64 10.0.0.5/24 10.0.0.6/24", "10.0.0.5", true},
		{"10.0.0.5/32 10.0.0.99/32", "10.0.0.5", false}, // as in Google's cloud
		{"127.0.0.1/8 fd00::5/64", "invalid IP", false},
	} {
		var addrs []net.Addr
		for text := range strings.FieldsSeq(tt.addrs) {
			ip, network, err := net.ParseCIDR(text)
			if err != nil {
				t.Fatal(err)
			}
			addrs = append(addrs, &net.IPNet{IP: ip, Mask: network.Mask})
		}
		if own, text := template("eth0", addrs); own.String() != tt.want || strings.Contains(text, "exclude `size` `32`") != tt.excludes {
			t.Errorf("%s: got %v, %s", tt.addrs, own, text)
		}
	}
}

func TestTunnelOfMacOSHasNoTemplate(t *testing.T) {
	t.Parallel()
	addrs := []net.Addr{&net.IPNet{IP: net.IPv4(100, 64, 0, 5), Mask: net.CIDRMask(32, 32)}}
	for name, want := range map[string]bool{"utun4": false, "wg0": true, "tun0": true} {
		if own, _ := template(name, addrs); own.IsValid() != want {
			t.Errorf("%s: got %v", name, own)
		}
	}
}
