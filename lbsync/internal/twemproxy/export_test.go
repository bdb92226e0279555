package twemproxy

import (
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
)

// Render returns the configuration file.
func Render(pools []config.Pool, services adapter.Pools) []byte {
	return renderPools(pools, services, ringNames{})
}
