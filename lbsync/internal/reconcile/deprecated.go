package reconcile

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// preview logs what a pass would do, for the deprecated flag -dry-run.
func (w *worker) preview(ctx context.Context, o desiredState) {
	res, err := w.Plan(ctx, o.pools())
	w.instance = res.Actual.Instance

	text := Outcome{Files: w.Config().Files, Result: res, Planned: true}.String()
	if err != nil {
		text = "fail: " + err.Error()
	} else if res.Idle() {
		text = "do nothing"
	}

	w.changes.log("dry run", text+res.Hash, func() { w.log.Info("dry run", "would", text) })
	w.set(func(s *TargetStatus) {
		s.enter(Waiting)
		s.Waits = "dry run: would " + text
	})
}

// deprecatedMetrics exist for the alerts and dashboards that use them.
type deprecatedMetrics struct {
	lastEvent, suppressed, actual, hash                   *prometheus.GaugeVec
	renderErrors, checkFailures, rollbacks, drift, drains *prometheus.CounterVec
	passTime, reloadTime                                  *prometheus.HistogramVec
}

func newDeprecatedMetrics(m *Metrics) deprecatedMetrics {
	return deprecatedMetrics{
		lastEvent:     m.gauge("lbsync_source_last_event_seconds", "Deprecated. Unix time of the last list of members."),
		suppressed:    m.gauge("lbsync_flap_suppressed", "Deprecated. Servers that are suppressed because they flap.", "service"),
		actual:        m.gauge("lbsync_actual_servers", "Deprecated. Servers of the running load balancer.", "target", "service"),
		hash:          m.gauge("lbsync_config_hash_info", "Deprecated. Hash of the generated files.", "target", "hash"),
		renderErrors:  m.counter("lbsync_render_errors_total", "Deprecated. Templates that failed.", "target"),
		checkFailures: m.counter("lbsync_check_failures_total", "Deprecated. Files that failed their check.", "target"),
		rollbacks:     m.counter("lbsync_rollbacks_total", "Deprecated. Passes that restored the old files.", "target"),
		drift:         m.counter("lbsync_drift_total", "Deprecated. Reverted changes of other programs.", "target", "kind"),
		drains:        m.counter("lbsync_drain_timeouts_total", "Deprecated. Servers that were removed with sessions.", "service"),
		passTime:      m.seconds("lbsync_pass_duration_seconds", "Deprecated. Duration of passes.", "target"),
		reloadTime:    m.seconds("lbsync_reload_duration_seconds", "Deprecated. Duration of reloads.", "target"),
	}
}

// countDeprecated updates the metrics after a decision. The caller holds mu.
func (l *Loop) countDeprecated(view client.View, statuses []decide.Status) {
	m := l.metrics.deprecated
	m.lastEvent.WithLabelValues().Set(float64(view.Updated.UnixMilli()) / 1000)
	for i, s := range l.cfg.Services {
		if statuses[i].Repeated {
			continue
		}
		m.drains.WithLabelValues(s.Name).Add(float64(statuses[i].DrainTimeouts))
		m.suppressed.WithLabelValues(s.Name).Set(float64(l.decider.Suppressed(s.Name)))
	}
}

// pass counts one update of the target id. stage is the step at which it failed, or empty after a
// success. applied means that the target already had the same input. If the update still had to
// write a file or send commands, it has undone a change by another program, which counts as drift.
func (m deprecatedMetrics) pass(id string, res apply.Result, stage apply.Stage, applied bool) {
	target := prometheus.Labels{"target": id}
	m.passTime.With(target).Observe(res.Took.Seconds())
	m.renderErrors.With(target).Add(boolToFloat(stage == apply.StageRender))
	m.checkFailures.With(target).Add(boolToFloat(stage == apply.StageCheck))
	m.rollbacks.With(target).Add(boolToFloat(res.RolledBack))
	m.drift.WithLabelValues(id, "file").Add(boolToFloat(applied && res.Wrote))
	m.drift.WithLabelValues(id, "runtime").Add(boolToFloat(applied) * float64(len(res.Commands)))

	if res.Hash != "" {
		replaceGauges(m.hash, target, "hash", map[string]int{fmt.Sprintf("%.12s", res.Hash): 1})
	}
	if res.Seen { // the load balancer could be read: count its servers that are not in maintenance
		servers := map[string]int{}
		for _, s := range res.Actual.Servers {
			if !s.Out {
				servers[s.Service]++
			}
		}
		replaceGauges(m.actual, target, "service", servers)
	}
}
