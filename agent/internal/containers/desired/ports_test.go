package desired

import (
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
)

// The bindings are those of Docker's manual on port publishing, for the port 80.
func TestBindings(t *testing.T) {
	t.Parallel()
	const unusable = ":0 ! the port 80 is not published for the IP version of this member"
	for name, tt := range map[string]struct{ bindings, ipv4, ipv6 string }{
		"nat, or nat-unprotected": {"0.0.0.0:8080 :::8080", ":8080 ", ":8080 "},
		"routed for IPv6":         {"0.0.0.0:8080 :::", ":8080 ", unusable},
		"routed for IPv4":         {"0.0.0.0: :::8080", unusable, ":8080 "},
		"routed for both":         {"0.0.0.0: :::", unusable, unusable},
		"only IPv6, and routed":   {":::", unusable, unusable},
		"routed, and an address":  {"::: 192.168.1.100:8080", "192.168.1.100:8080 ", "192.168.1.100:8080 "},
		"both loopbacks":          {"127.0.0.1:8080 ::1:8080", "127.0.0.1:8080 ", "127.0.0.1:8080 "},
		"loopback and all":        {"127.0.0.1:1 0.0.0.0:8080 :::8080", ":8080 ", ":8080 "},
		"two ports of the host":   {"0.0.0.0:9 0.0.0.0:8", ":8 ", unusable},
		"the default address ::":  {":::8080", unusable, ":8080 "},
		"isolated":                {"", ":0 ! the container does not publish", ":0 ! the container does not publish"},
	} {
		var ports string
		for binding := range strings.FieldsSeq(tt.bindings) {
			ports += " 80/tcp=" + binding
		}
		for addr, want := range map[netip.Addr]string{member: tt.ipv4, member6: tt.ipv6} {
			got := describe(t, Read(running("c", "80_NAME=shop", ports), addr, nil))
			if !strings.HasPrefix(got, "80 shop "+want) {
				t.Errorf("%s on %s:\n got %s\nwant %s", name, addr, got, want)
			}
		}
	}
}

func TestTCPCheckBypassesTheProxy(t *testing.T) {
	t.Parallel()
	const (
		bridge      = `"bridge": {"IPAddress": "172.17.0.2", "Gateway": "172.17.0.1"}`
		dual        = `"dual": {"IPAddress": "172.18.0.2", "Gateway": "172.18.0.1", "GlobalIPv6Address": "fd01::2", "IPv6Gateway": "fd01::1"}`
		internal    = `"back": {"IPAddress": "172.19.0.2"}`
		oldInternal = `"back": {"IPAddress": "172.19.0.2", "Gateway": "172.19.0.1"}`
		first       = `"z": {"IPAddress": "172.20.0.2", "Gateway": "172.20.0.1", "GwPriority": 1}`
	)
	loopback := netip.MustParseAddr("127.0.0.1")
	for name, tt := range map[string]struct {
		member                        netip.Addr
		labels, ports, networks, want string
	}{
		"IPv6":                  {member6, "", onePort, bridge, "tcp 172.17.0.2:80"},
		"IPv6 in the container": {member6, "", onePort, dual, "tcp [fd01::2]:80"},
		"a loopback port":       {member, "", "80/tcp=127.0.0.1:3000", dual, "tcp 172.18.0.2:80"},
		"a member on loopback":  {loopback, "", onePort, bridge, "tcp 172.17.0.2:80"},
		"an internal network":   {member6, "", onePort, internal + "," + bridge, "tcp 172.17.0.2:80"},

		// Each network with a gateway may be internal, or be one that the host cannot reach.
		"an internal network with a gateway": {member, "", "80/tcp=127.0.0.1:3000", oldInternal + "," + bridge, "tcp 3000"},
		"a preferred network":                {member6, "", onePort, dual + "," + first, "tcp 3006"},

		"IPv4":            {member, "", onePort, bridge, "tcp 3000"},
		"host networking": {member6, "", "host", `"host": {}`, "tcp 80"},
		"only an overlay": {member6, "", onePort, internal, "tcp 3006"},
		"Podman":          {member6, "", "80/tcp=:3000", bridge, "tcp 3000"},
		"HTTP":            {member6, "CHECK_HTTP=/", onePort, bridge, "http /"},
	} {
		c := running("c", "80_NAME=shop;"+tt.labels, tt.ports)
		if err := json.Unmarshal([]byte(`{"NetworkSettings": {"Networks": {`+tt.networks+`}}}`), c); err != nil {
			t.Fatal(err)
		}
		if got := describe(t, Read(c, tt.member, nil)); !strings.HasSuffix(got, " "+tt.want+" 2s/10s") {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}
