package agent

import (
	"maps"
	"runtime"
	"strconv"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/handler"
)

// Stats returns the statistics of the agent by section and key: those of Serf (Serf reference 4.6),
// and additional ones under "gossip", "view" and "dns".
func (a *Agent) Stats() api.Stats {
	handled := a.handlers.Stats()
	stats := api.Stats{
		"agent": {"name": a.cfg.NodeName},
		"runtime": {
			"os":         runtime.GOOS,
			"arch":       runtime.GOARCH,
			"version":    runtime.Version(),
			"max_procs":  strconv.Itoa(runtime.GOMAXPROCS(0)),
			"goroutines": strconv.Itoa(runtime.NumGoroutine()),
			"cpu_count":  strconv.Itoa(runtime.NumCPU()),
		},
		"serf":           a.cluster.SerfStats(),
		"tags":           maps.Clone(a.Tags()),
		"event_handlers": handler.Describe(a.handlers.Specs()),
		"gossip": {
			"version":          a.opts.Version,
			"cluster":          a.cfg.Cluster,
			"revision":         strconv.FormatUint(a.View().Load().Rev, 10),
			"handlers_run":     strconv.FormatUint(handled.Run, 10),
			"handlers_failed":  strconv.FormatUint(handled.Failed, 10),
			"handlers_dropped": strconv.FormatUint(handled.Dropped+handled.Lost, 10),
		},
	}
	stats["view"] = a.cluster.ViewStats()
	stats["kv"] = a.kv.Info()
	if a.dns != nil {
		stats["dns"] = a.dns.Stats()
	}
	return stats
}
