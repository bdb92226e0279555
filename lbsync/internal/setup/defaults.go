package setup

import (
	"fmt"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// This file has the settings of a new service. They are written out, and are not the defaults of
// package config, so that an upgrade does not change existing services.

// serviceBlock removes a dead host within 3 s after it has left DNS. The wait begins after the
// grace, and nginx then needs a reload.
func serviceBlock(name string) string {
	return fmt.Sprintf(`service %q {
  failover = true
  guard { failed_grace = "2s" }
  wait { fail = "200ms" }
}
`, name)
}

// backendBlock repeats a request only if it has not reached a server, so that one bad request does
// not hit all servers. Its check replaces that of the defaults section, which may be for a database.
func backendBlock(r Request, defaults conf.Section) (string, error) {
	reset := "default-server port 0"
	for _, o := range conf.InheritedChecks(defaults) {
		switch o.Name {
		case "port":
		case "check-ssl", "agent-check":
			reset += " no-" + o.Name
		case "observe":
			reset += " observe none"
		default:
			return "", fmt.Errorf("backend %s would inherit `default-server %s` from the last defaults section of haproxy, and cannot reset it; "+
				"move it to the backends that need it", r.Name, strings.Join(o.Words(), " "))
		}
	}
	return fmt.Sprintf(`  backend %q {
    service = %q
    options = "check inter 2s"
    lines = [
      "timeout connect 2s", "retries 3", "retry-on conn-failure",
      "option tcp-check", "tcp-check connect default",
      %q,
    ]
  }
`, r.Name, r.Service, reset), nil
}

// upstreamBlock never lets nginx mark a server as down. nginx repeats a request that fails on the
// other servers, so one bad request would mark them all.
func upstreamBlock(r Request) string {
	return fmt.Sprintf(`  upstream %q {
    service   = %q
    options   = "max_fails=0"
    keepalive = 16
  }
`, r.Name, r.Service)
}

// siteBlock returns the server block of nginx, after its listen lines.
func siteBlock(r Request, listen string) string {
	return fmt.Sprintf(`server {
%s    server_name "" ~^; # all names that no other site has, if nginx reads this file last
    location / {
        proxy_pass http://%s;
        proxy_set_header Host $host;
        proxy_connect_timeout 2s; # then a request to a dead host goes to another server
        proxy_next_upstream error timeout;
        proxy_next_upstream_tries 3;
        proxy_http_version 1.1;   # these two lines let nginx reuse connections
        proxy_set_header Connection "";
    }
}
`, listen, r.Name)
}
