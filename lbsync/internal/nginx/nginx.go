// Package nginx is the adapter for nginx. It writes upstream blocks, checks them before they are
// installed, and verifies reloads. The behaviour was tested with the real program.
package nginx

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Render returns a file of upstream blocks for nginx's http or stream section.
func Render(upstreams []config.Upstream, pools adapter.Pools) []byte {
	var b bytes.Buffer
	b.WriteString("# Managed by gossip-lbsync. What is changed here by hand is lost.\n")
	for _, up := range upstreams {
		set := pools.Services[up.Service]
		fmt.Fprintf(&b, "\nupstream %s {\n", up.Name)
		if up.Method != "" { // must be before keepalive
			fmt.Fprintf(&b, "    %s;\n", up.Method)
		}

		// nginx requires at least one server that is not a backup. If only backups can take
		// requests, they are written as ordinary servers.
		ordinary := func(s pool.Server) bool { return !s.Backup && !s.Draining() && !set.Bypasses(s.Name) }
		onlyBackups := !slices.ContainsFunc(set.Servers, ordinary)
		for _, s := range set.Servers {
			fmt.Fprintf(&b, "    server %s weight=%d", s.HostPort(), s.Weight)
			if up.Options != "" {
				b.WriteString(" " + up.Options)
			}
			switch {
			case s.Draining(): // nginx has no other way to stop new connections
				b.WriteString(" down")
			case s.Level > 1: // nginx has only one level of backups
				b.WriteString(" down")
			case s.Backup && !onlyBackups && set.Bypasses(s.Name):
				b.WriteString(" down")
			case s.Backup && !onlyBackups, set.Bypasses(s.Name): // a bypassed server remains a last resort
				b.WriteString(" " + backup(up))
			}
			fmt.Fprintf(&b, "; # %s\n", s.Name)
		}
		if len(set.Servers) == 0 {
			// nginx refuses an upstream without servers.
			b.WriteString("    server 127.0.0.1:1 down; # there are none\n")
		}

		for _, line := range up.Lines {
			fmt.Fprintf(&b, "    %s\n", line)
		}
		if up.Keepalive > 0 {
			fmt.Fprintf(&b, "    keepalive %d;\n", up.Keepalive)
		}
		b.WriteString("}\n")
	}
	return b.Bytes()
}

// backup returns the parameter of a backup server. Some methods do not support backups; then the
// server is not used.
func backup(up config.Upstream) string {
	if up.AllowsBackups() {
		return "backup"
	}
	return "down"
}
