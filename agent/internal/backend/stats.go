package backend

import (
	"maps"
	"runtime"
	"strconv"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/event/handler"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// stats returns the statistics of the agent by section and key: those of Serf (Serf reference 4.6),
// and additional ones under "gossip", "view" and "dns".
func (b *Backend) stats() api.Stats {
	handled := b.cfg.Handlers.Stats()

	// Decide this before the confidence is read. A join that begins meanwhile must not make the agent
	// appear both joined and synced.
	alone := !b.cfg.Invited && b.cfg.Cluster.Alone()
	stats := api.Stats{
		"agent": {"name": b.cfg.Self},
		"runtime": {
			"os":         runtime.GOOS,
			"arch":       runtime.GOARCH,
			"version":    runtime.Version(),
			"max_procs":  strconv.Itoa(runtime.GOMAXPROCS(0)),
			"goroutines": strconv.Itoa(runtime.NumGoroutine()),
			"cpu_count":  strconv.Itoa(runtime.NumCPU()),
		},
		"serf":           b.cfg.Cluster.SerfStats(),
		"tags":           maps.Clone(b.cfg.Cluster.Tags().Current()),
		"event_handlers": handler.Describe(b.cfg.Handlers.Specs()),
		"gossip": {
			"version":          b.cfg.Version,
			"cluster":          b.cfg.ClusterName,
			"revision":         strconv.FormatUint(b.cfg.View.Load().Rev, 10),
			api.StatWatch:      "1",
			api.StatExternal:   "1",
			api.StatAlone:      strconv.FormatBool(alone),
			api.StatSites:      b.Datacenter(),
			"mass_start":       strconv.FormatBool(b.cfg.Cluster.InMassStart()),
			"handlers_run":     strconv.FormatUint(handled.Run, 10),
			"handlers_failed":  strconv.FormatUint(handled.Failed, 10),
			"handlers_dropped": strconv.FormatUint(handled.Dropped+handled.Lost, 10),
		},
	}
	stats["view"] = b.cfg.View.Stats()

	// List what keeps the agent from being ready. That includes a hang, in which a part of the agent
	// is blocked. If a hang made this request fail, clients that watch the agent would conclude that
	// it runs Serf.
	waits := b.cfg.View.Load().Confidence.Waits()
	if err := b.cfg.Hang(); err != nil {
		waits = append(waits, view.Waiting{Name: view.WaitHang, Reason: err.Error()})
	}
	stats["view"][api.StatReady] = strconv.FormatBool(len(waits) == 0)
	if len(waits) > 0 {
		stats[api.StatsWaits] = map[string]string{}
	}
	for _, w := range waits {
		stats[api.StatsWaits][w.Name] = w.Reason
	}

	stats["kv"] = b.cfg.Entries.Info()
	if dns := b.dns.Load(); dns != nil {
		stats["dns"] = dns.Stats()
	}
	return stats
}

// visibleStats removes what the caller may not read. Totals stay.
func (s Session) visibleStats(stats api.Stats) api.Stats {
	if s.caller.Scope != nil {
		stats["tags"] = view.OnlyTags(stats["tags"], s.seesService)
		stats[api.StatsScope] = s.caller.Scope.Limits()
		clear(stats["event_handlers"]) // has the names of all events
	}
	if s.caller.DiscoverOnly {
		stats["gossip"][agentstatus.StatLevel] = access.Discover
	}
	if !s.sees(access.Handlers, "") {
		for event := range stats["event_handlers"] {
			stats["event_handlers"][event] = hidden
		}
	}
	return stats
}
