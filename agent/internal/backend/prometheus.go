package backend

import (
	"errors"
	"maps"
	"runtime"
	"slices"

	"github.com/gossip/gossip/agent/internal/backend/monitoring"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// This file has the content of /metrics and /readyz. monitoring/page_test.go tests the responses,
// and agent/internal/frontend/tokens_test.go the tokens for /metrics.

// Ready returns nil, or the first reason why the agent is not ready, and in a second line all that it
// waits for. Every client may know that.
func (b *Backend) Ready() error {
	if err := b.cfg.Hang(); err != nil {
		return errors.New(err.Error() + "\nwaits for: " + view.WaitHang)
	}
	c := &b.cfg.View.Load().Confidence
	waits := c.Waits()
	if len(waits) == 0 {
		return nil
	}

	why := waits[0].Reason
	if c.MayBeOutdated() {
		why = c.Distrust()
	}
	return errors.New(why + "\n" + c.Unready())
}

// collect adds the metrics that docs/reference/agent/monitoring.md lists.
func (s Session) collect(p *monitoring.Page) {
	b := s.b
	sample := func(value float64, labels ...string) monitoring.Sample {
		return monitoring.Sample{Value: value, Labels: labels}
	}

	snap := s.view().Load()
	p.Gauge("gossip_build_info", "Version of the agent.", sample(1, "version", b.cfg.Version, "go", runtime.Version()))
	hiddenFromCaller := func(name string) bool { return !s.seesService(name) }
	released := slices.DeleteFunc(b.cfg.Deploys.Deployed(), hiddenFromCaller)
	collectMembers(p, snap, released)
	unserved := slices.DeleteFunc(b.cfg.Balancers.Unserved(), hiddenFromCaller)
	p.Traffic(snap, slices.Concat(released, unserved)...)
	p.Gauge("gossip_view_synced", "1 if the agent has joined its cluster.", monitoring.Bool(snap.Confidence.Synced))
	p.Gauge("gossip_view_isolated", "1 if the agent appears isolated, so that failures may be wrong.",
		monitoring.Bool(snap.Confidence.Isolated))

	network := b.cfg.Cluster.Status()
	if last := network.LastPacket; !last.IsZero() {
		p.Gauge("gossip_last_contact_timestamp_seconds", "When the last packet from another member arrived.",
			monitoring.Value(float64(last.UnixMilli())/1000))
	}
	p.Gauge("gossip_health_score", "How slow the agent considers itself; 0 is healthy.", monitoring.Value(network.Score))
	p.Counter("gossip_malformed_messages_total",
		"Packets and connections that were dropped for malformed encryption or compression.",
		monitoring.Value(float64(network.Malformed)))
	p.Gauge("gossip_mass_start", "1 while many members join and the agent is late.",
		monitoring.Bool(b.cfg.Cluster.InMassStart()))
	p.Gauge("gossip_queue_messages", "Messages that wait to be sent.",
		sample(float64(network.Intents), "queue", "intents"),
		sample(float64(network.Events), "queue", "events"),
		sample(float64(network.Queries), "queue", "queries"))

	handlers := b.cfg.Handlers.Stats()
	p.Counter("gossip_handler_runs_total", "Runs of event handlers.", monitoring.Value(handlers.Run))
	p.Counter("gossip_handler_failures_total", "Runs of event handlers that failed.", monitoring.Value(handlers.Failed))
	p.Counter("gossip_handler_dropped_total", "Events for which a handler did not run.",
		monitoring.Value(handlers.Dropped+handlers.Lost))
	p.Gauge("gossip_handler_waiting", "Events that wait for a handler.", monitoring.Value(handlers.Waiting))

	entries := b.cfg.Entries.Stats()
	p.Gauge("gossip_entries", "Entries of the key-value store.", monitoring.Value(entries.Entries))
	p.Gauge("gossip_entries_size_bytes", "Size of the key-value store.", monitoring.Value(entries.Size))
	p.Gauge("gossip_entries_limit_bytes", "Maximum size of the key-value store.", monitoring.Value(entries.Limit))
	p.Counter("gossip_entries_conflicts_total", "Entries that were overwritten by an agent that did not know them.",
		monitoring.Value(entries.Conflicts))
	p.Gauge("gossip_entries_store_conflict", "1 if the seeds of the agent have another store.",
		monitoring.Bool(b.cfg.Entries.Conflict() != nil))
	if synced := b.cfg.Entries.Presence().Synced; !synced.IsZero() {
		p.Gauge("gossip_entries_synced_timestamp_seconds", "When the store last had all entries of another agent.",
			monitoring.Value(float64(synced.Unix())))
	}
	if persistent, err := b.cfg.Entries.Saved(); persistent {
		p.Gauge("gossip_entries_saved", "1 if the latest entries are on the disk.", monitoring.Bool(err == nil))
	}

	b.cfg.Deploys.AddMetrics(s, p)
	s.collectSites(p)
	s.collectCredentials(p)

	checks := map[service.Status]int{}
	for _, c := range s.visibleChecks() {
		checks[c.Result.Status]++
	}
	var samples []monitoring.Sample
	for _, status := range slices.Sorted(maps.Keys(checks)) {
		samples = append(samples, sample(float64(checks[status]), "status", string(status)))
	}
	p.Gauge("gossip_checks", "Health checks of this agent.", samples...)
	p.Counter("gossip_check_runs_total", "Runs of health checks.", monitoring.Value(b.cfg.CheckRuns()))

	if dns := b.dns.Load(); dns != nil {
		counts, gauges := dns.Metrics()
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			p.Counter("gossip_dns_"+name+"_total", "See 'gossip info', section dns.", monitoring.Value(counts[name]))
		}
		for _, name := range slices.Sorted(maps.Keys(gauges)) {
			p.Gauge("gossip_dns_"+name, "See 'gossip info', section dns.", monitoring.Value(gauges[name]))
		}
	}

	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	p.Gauge("go_goroutines", "Goroutines.", monitoring.Value(runtime.NumGoroutine()))
	p.Gauge("go_memstats_heap_inuse_bytes", "Memory in use.", monitoring.Value(memory.HeapInuse))
}

// collectMembers adds the numbers of members and of instances by status. released names the
// services that have a release. Each gets a series also if it has no instance.
func collectMembers(p *monitoring.Page, snap *view.Snapshot, released []string) {
	members := map[view.Status]int{}
	services := map[[2]string]int{} // by name and status
	for _, name := range released {
		services[[2]string{name, string(service.Passing)}] = 0
	}
	for _, m := range snap.Nodes() {
		if m.External == nil {
			members[m.Status]++
		}
		if m.Status != view.StatusAlive {
			continue
		}
		instances, _ := m.Instances() // the DNS server logs tags that cannot be read
		for _, i := range instances {
			services[[2]string{i.Name, string(i.Status)}]++
		}
	}

	var samples []monitoring.Sample
	for _, status := range []view.Status{view.StatusAlive, view.StatusLeaving, view.StatusLeft, view.StatusFailed} {
		samples = append(samples, monitoring.Sample{
			Value:  float64(members[status]),
			Labels: []string{"status", status.String()},
		})
	}
	p.Gauge("gossip_members", "Members by status.", samples...)
	p.Gauge("gossip_members_flapping", "Members that are alive, but fail too often.",
		monitoring.Value(len(snap.Marks.Suppressed())))

	var instanceSamples []monitoring.Sample
	byLabels := func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }
	for _, key := range slices.SortedFunc(maps.Keys(services), byLabels) {
		instanceSamples = append(instanceSamples, monitoring.Sample{
			Value:  float64(services[key]),
			Labels: []string{"service", key[0], "status", key[1]},
		})
	}
	p.Gauge("gossip_service_instances", "Instances on members that are alive.", instanceSamples...)
}
