package cluster

import (
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// Members choose the names of events and queries, which become part of names of metrics. At most
// maxMetricNames of them are counted by name in one metricPeriod.
const (
	maxMetricNames = 1024
	metricPeriod   = 10 * time.Second
)

// metricNames limits the number of names. The zero value is ready for use.
type metricNames struct {
	mu    sync.Mutex
	since time.Time
	names map[string]bool
}

// pass returns a name without characters that could forge a line for statsd. It returns false if there
// are too many names.
func (n *metricNames) pass(name string, now time.Time) (string, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now.Sub(n.since) >= metricPeriod {
		n.since = now
		n.names = map[string]bool{}
	}
	if !n.names[name] && len(n.names) >= maxMetricNames {
		return "", false
	}
	n.names[name] = true
	return MetricName(name), true
}

// MetricName replaces the characters that could forge a line for statsd.
func MetricName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '|' || r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return '_'
		}
		return r
	}, name)
}

// record counts a metric under its Serf name (Serf reference 2.15).
func (n *metricNames) record(m state.Metric) {
	key := strings.Split(m.Name, ".")
	if m.Detail != "" {
		name, ok := n.pass(m.Detail, time.Now())
		if !ok {
			key = []string{"gossip", "telemetry"}
			name = "dropped"
		}
		key = append(key, name)
	}
	metrics.IncrCounter(key, float32(m.Value))
}
