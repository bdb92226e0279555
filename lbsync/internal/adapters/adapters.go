// Package adapters selects the adapter for each kind of target.
package adapters

import (
	"fmt"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/generic"
	"github.com/gossip/gossip/lbsync/internal/haproxy"
	"github.com/gossip/gossip/lbsync/internal/nginx"
	"github.com/gossip/gossip/lbsync/internal/twemproxy"
)

// New returns the adapter of the target. The only things it reads are templates and the memory.
func New(cfg config.Target, memory adapter.Memory) (adapter.Adapter, error) {
	switch cfg.Kind {
	case config.KindHAProxy:
		return haproxy.New(cfg, memory)
	case config.KindNginx:
		return nginx.New(cfg)
	case config.KindTwemproxy:
		return twemproxy.New(cfg, memory)
	case config.KindTemplate:
		return generic.New(cfg, nil)
	default:
		return nil, fmt.Errorf("target %s: there is no adapter of kind %q", cfg.ID(), cfg.Kind)
	}
}
