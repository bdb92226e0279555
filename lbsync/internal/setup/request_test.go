package setup

import (
	"strings"
	"testing"
)

func TestCheckRefuses(t *testing.T) {
	t.Parallel()
	needUnix(t)
	cases := map[string][]Request{
		"-cert requires -host":   {{Cert: "a"}},
		"-cert-key requires":     {{CertKey: "a"}},
		"want http, tcp or grpc": {{Mode: "udp"}},
		"require HTTP":           {{Mode: modeTCP, Hosts: shop.Hosts}},
		"with -mode grpc":        {{Mode: "grpc", Hosts: shop.Hosts}, {Mode: "grpc", TrustedProxies: []string{"::1"}}},
		"systemd cleans":         {{Hosts: shop.Hosts, Cert: "/tmp/a"}, {Hosts: shop.Hosts, Cert: "/a", CertKey: "/var/tmp/a"}},
		"omit these two":         {{Remove: true, Hosts: shop.Hosts, Cert: "a"}},
		"-trusted-proxy is":      {{TrustedProxies: []string{"10.0.0.0/33"}}, {TrustedProxies: []string{"10.0.0.1 x"}}},
	}
	for _, name := range []string{"a b", `a"`, "a'", "a\nb", "a\n", "$a"} {
		cases["rename it"] = append(cases["rename it"], Request{Hosts: shop.Hosts, Cert: name})
		cases["-host is"] = append(cases["-host is"], Request{Hosts: []string{name}})
	}
	for _, name := range []string{"", "-i", "*.a", "a:80", "https://a", "a,b", "a;", "a..b", "bücher"} {
		cases["-host is"] = append(cases["-host is"], Request{Hosts: []string{name}})
	}
	for want, requests := range cases {
		for _, r := range requests {
			r.Kind, r.Service, r.Listen = "haproxy", "web", ":80"
			if err := r.Check(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", r, err, want)
			}
		}
	}
}
