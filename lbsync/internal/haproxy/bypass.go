package haproxy

import (
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file decides which backends can bypass a server. They give it the weight 0.

// bypassable is the last result of Bypassable. The zero value means that there is none.
type bypassable struct {
	services map[string]bool
	main     time.Time // when the main file, with its defaults, was modified
}

// Bypassable implements adapter.Bypasser. A service counts only if all its backends are suitable.
func (a *Adapter) Bypassable() map[string]bool {
	if a.socket == nil || a.Templated() {
		return nil
	}
	a.main.read()
	if a.bypassable.services != nil && a.bypassable.main.Equal(a.main.modified) {
		return a.bypassable.services
	}

	services := map[string]bool{}
	suitable := map[string]bool{} // by block; all numbered backends of routes have the same one
	for _, be := range a.cfg.HAProxy.Backends {
		block := be.Name
		if route.NumberOf(a.cfg.HAProxy.RouteBackend, be.Name) > 0 {
			block = a.cfg.HAProxy.RouteBackend
		}
		if _, known := suitable[block]; !known {
			suitable[block] = canBypass(be, a.main.defaults)
		}

		othersSuitable, hasOthers := services[be.Service]
		services[be.Service] = suitable[block] && (othersSuitable || !hasOthers)
	}
	a.bypassable = bypassable{services, a.main.modified}
	return services
}

// canBypass is false for a backend that needs a reload, or may choose its servers by a hash, which
// depends on all weights. It is also false with agent-check: programs on the servers then set their
// weights, which the end of a bypass would overwrite.
func canBypass(be config.Backend, defaults conf.Section) bool {
	section := backendOf(be)
	balance := be.Balance
	if words := section.Directive("balance"); len(words) > 0 {
		balance = words[0]
	}
	algorithm, _, _ := strings.Cut(strings.TrimSpace(balance), "(")
	hashes := !slices.Contains([]string{"roundrobin", "static-rr", "leastconn", "first", "random"}, algorithm)

	agentCheck := conf.DefaultServer(section.Inherit(defaults), strings.Fields(be.Options)...).Agent()
	return changesAtRuntime(be) && !hashes && !agentCheck
}
