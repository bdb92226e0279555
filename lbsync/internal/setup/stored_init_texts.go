package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// This file has the texts that init of 0.5.0 and 0.6.0 wrote, and that users still have in their files.
// A text that still equals one of them may be extended or removed.

const earlierSiteMark = mark + " You may edit this file."

func (fe frontend) earlierText() string {
	lines := slices.Concat([]string{"mode http"}, fe.unrecordedBinds(fe.plain, ""), []string{"default_backend " + fe.fallback})
	return fmt.Sprintf("%s\nfrontend %s\n    %s\n", mark, fe.name, strings.Join(lines, "\n    "))
}

func (s site) earlierText() string {
	return fmt.Sprintf(`%s
server {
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
`, earlierSiteMark, listenLines(s.plain, ""), s.backend)
}

func earlierBackendBlock(r Request, reset []string) string {
	return fmt.Sprintf(`  backend %q {
    service = %q
    options = "check inter 2s"
    lines = [
      "timeout connect 2s", "retries 3", "retry-on conn-failure",
      "option tcp-check", "tcp-check connect default",
      %q,
    ]
  }
`, r.Name, r.Service, strings.Join(reset, " "))
}

// renewedBackendBlock is the block of 0.5.0 with the timeout for WebSockets.
func renewedBackendBlock(r Request, reset []string) string {
	return strings.Replace(earlierBackendBlock(r, reset), "    ]\n", "      \"timeout tunnel 1h\",\n    ]\n", 1)
}

// shortTimeoutBackendBlock is the block of 0.6.0.
func shortTimeoutBackendBlock(r Request, defaults conf.Section) (string, error) {
	if conf.DefaultServer(defaults).TLS() {
		return backendBlockWith(r, defaults, "2s", 20, nil)
	}
	return backendBlockWith(r, defaults, "300ms", 20, nil)
}

// earlierBackendBlocks returns the blocks that 0.5.0 and 0.6.0 may have written for a request.
func earlierBackendBlocks(r Request, defaults conf.Section) []string {
	reset, _ := resetChecks(r, defaults) // after this error, init would not have written a block
	blocks := []string{earlierBackendBlock(r, reset), renewedBackendBlock(r, reset)}
	for _, mode := range []string{modeHTTP, modeTCP} {
		r.Mode = mode
		if block, err := shortTimeoutBackendBlock(r, defaults); err == nil {
			blocks = append(blocks, block)
		}
	}
	return blocks
}

// earlierServiceBlock is the block of 0.5.0 and 0.6.0, for both modes.
func earlierServiceBlock(name string) string {
	return fmt.Sprintf(`service %q {
  failover = true
  guard { failed_grace = "2s" }
  wait { fail = "200ms" }
}
`, name)
}

// noteHeaders warns that the service of a frontend or site gets other headers than before.
func (p *plan) noteHeaders(backend string, next front) {
	const changed = "%s now gets X-Forwarded-For and X-Forwarded-Proto from the load balancer"
	if next.passing() == passPrivate {
		p.note("%s now gets forwarding headers only from private addresses, apart from X-Forwarded-Proto. "+
			"If a proxy with public addresses is in front of this host, repeat the command with -trusted-proxy CIDR.", backend)
		return
	}
	if len(next.trusted) > 0 {
		p.note(changed+", unless a trusted proxy sends them.", backend)
		return
	}
	p.note("Warning: "+changed+". If a CDN or the balancer of a cloud ends TLS in front of this host, "+
		"repeat the command with -trusted-proxy CIDR, or %[1]s can redirect for ever.", backend)
}
