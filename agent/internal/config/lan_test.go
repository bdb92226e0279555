package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTaggedAddressWithoutRecordWarns(t *testing.T) {
	t.Parallel()
	service := func(address, name, tagged string) string {
		return `{"service": {"name": "web", "port": 80, "address": "` + address + `",
			"tagged_addresses": {"` + name + `": {"address": "` + tagged + `", "port": 80}}}}`
	}
	for name, tt := range map[string]struct{ file, remedy string }{
		"IPv6 beside IPv4":    {service("10.0.0.1", "lan_ipv6", "fd00::1"), `address = "fd00::1"`},
		"IPv4 beside IPv6":    {service("fd00::1", "lan_ipv4", "10.0.0.1"), `address = "10.0.0.1"`},
		"no other address":    {service("", "lan_ipv6", "fd00::1"), `address = "fd00::1"`},
		"of the host":         {`{"tagged_addresses": {"lan_ipv6": "fd00::1"}}`, `address = "fd00::1"`},
		"the same address":    {service("fd00::1", "lan_ipv6", "fd00::1"), ""},
		"for other sites":     {service("10.0.0.1", "wan_ipv6", "2001:db8::1"), ""},
		"with a port":         {`{"advertise": "[fd00::1]:7946", "tagged_addresses": {"lan_ipv6": "fd00::1"}}`, ""},
		"written in full":     {`{"advertise": "fd00:0:0:0:0:0:0:1", "tagged_addresses": {"lan_ipv6": "fd00::1"}}`, ""},
		"another with a port": {`{"advertise": "[fd00::2]:7946", "tagged_addresses": {"lan_ipv6": "fd00::1"}}`, `address = "fd00::1"`},
		"the advertised one":  {`{"advertise": "fd00::1", "tagged_addresses": {"lan_ipv6": "fd00::1"}}`, ""},
	} {
		path := filepath.Join(t.TempDir(), "consul.json")
		if err := os.WriteFile(path, []byte(tt.file), 0o600); err != nil {
			t.Fatal(err)
		}
		c := Default()
		if err := Load(&c, path); err != nil {
			t.Fatalf("%s: %v", name, err)
		}

		warnings, err := c.Complete()
		got := strings.Join(warnings, "\n")
		if err != nil || strings.Contains(got, "second instance") != (tt.remedy != "") || !strings.Contains(got, tt.remedy) {
			t.Errorf("%s: got %q, %v; want a warning with %q", name, got, err, tt.remedy)
		}
	}
}
