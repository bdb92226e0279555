package nginx

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// Bypassable implements adapter.Bypasser. A bypassed server becomes a backup, which costs a reload at
// each end. A service counts only if all its upstreams are suitable.
func (a *Adapter) Bypassable() map[string]bool {
	// In the section "stream", each reload leaves old workers behind for as long as their sessions last.
	reloadsAtOnce := a.cfg.Reload.MinInterval <= config.DefaultMinInterval && a.cfg.Reload.Group.Name == ""
	if !a.cfg.HasHTTPUpstreams() || !reloadsAtOnce || a.Templated() {
		return nil
	}

	services := map[string]bool{}
	for _, up := range a.cfg.Nginx.Upstreams {
		othersSuitable, hasOthers := services[up.Service]
		sticky := bindsClients(up.Method) || slices.ContainsFunc(up.Lines, bindsClients)
		services[up.Service] = !sticky && (othersSuitable || !hasOthers)
	}
	return services
}

// bindsClients reports whether a directive sends a client to the same server each time.
func bindsClients(directive string) bool {
	words := strings.Fields(strings.ReplaceAll(directive, ";", " "))
	return len(words) > 0 && slices.Contains([]string{"hash", "ip_hash", "sticky"}, words[0])
}

var _ adapter.Bypasser = (*Adapter)(nil)
