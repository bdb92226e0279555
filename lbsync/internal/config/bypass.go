package config

import (
	"slices"
	"strings"
	"time"
)

// defaultMinInterval is the default of Reload.MinInterval.
const defaultMinInterval = time.Second

// CanBypass reports whether the target can keep new clients away from a server of the service for a
// moment, and harms no client if that turns out to be a mistake. So the change must be quick to
// undo, and must move no client that belongs to one server.
func (t Target) CanBypass(service string) bool {
	usesService := slices.Contains(t.Services, service)
	if !usesService || slices.ContainsFunc(t.Files, func(f File) bool { return f.Template != "" }) {
		return false
	}

	switch {
	case t.HAProxy != nil:
		unsuitable := func(b Backend) bool {
			return b.Service == service && (b.Servers == ServersFileOnly || b.hashes() || b.hasAgentCheck())
		}
		return t.HAProxy.Runtime.Socket != "" && !slices.ContainsFunc(t.HAProxy.Backends, unsuitable)
	case t.Nginx != nil:
		// In the section "stream", each reload leaves old workers behind for as long as their sessions last.
		reloadsAtOnce := t.Reload.MinInterval <= defaultMinInterval && t.Reload.Group.Name == ""
		unsuitable := func(u Upstream) bool { return u.Service == service && u.bindsClients() }
		return t.Nginx.Section == SectionHTTP && reloadsAtOnce && !slices.ContainsFunc(t.Nginx.Upstreams, unsuitable)
	}
	return false
}

// hashes reports whether the backend may choose its servers by a hash, which depends on all weights.
func (b Backend) hashes() bool {
	algorithm := b.Balance
	for _, line := range b.Lines {
		if firstWord(line) == "balance" {
			algorithm = strings.TrimPrefix(strings.TrimSpace(line), "balance")
		}
	}
	return !slices.Contains([]string{"roundrobin", "static-rr", "leastconn", "first", "random"}, firstWord(algorithm))
}

// hasAgentCheck reports whether programs on the servers set their weights, which the end of a bypass
// would overwrite. The adapter for HAProxy looks for the option in the main file.
func (b Backend) hasAgentCheck() bool {
	return slices.Contains(strings.Fields(b.Options+" "+strings.Join(b.Lines, " ")), "agent-check")
}

// bindsClients reports whether the upstream sends a client to the same server each time.
func (u Upstream) bindsClients() bool {
	binds := func(line string) bool { return slices.Contains([]string{"hash", "ip_hash", "sticky"}, firstWord(line)) }
	return binds(u.Method) || slices.ContainsFunc(u.Lines, binds)
}

// firstWord returns the keyword of a directive, without its arguments.
func firstWord(directive string) string {
	directive = strings.TrimSpace(directive)
	if end := strings.IndexAny(directive, " \t(;"); end >= 0 {
		return directive[:end]
	}
	return directive
}
