package reconcile

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/record"
)

func TestDeprecatedMetrics(t *testing.T) {
	t.Parallel()
	l, err := New(Options{Config: &config.Config{Services: []config.Service{{Name: "web"}}}, Store: record.Peek(t.TempDir())})
	if err != nil {
		t.Fatal(err)
	}
	l.countDeprecated(client.View{Updated: time.Unix(7, 0)}, []decide.Status{{DrainTimeouts: 2}})
	m := l.metrics.deprecated
	m.pass("t", apply.Result{}, apply.StageRender, false)
	m.pass("t", apply.Result{Hash: "old", Wrote: true, RolledBack: true}, apply.StageCheck, false)
	m.pass("t", apply.Result{Hash: "0123456789abcdef", Wrote: true, Commands: make([]apply.Done, 3), Took: time.Second, Seen: true,
		Actual: adapter.Actual{Servers: []adapter.ActualServer{{Service: "web"}, {Service: "web", Out: true}}}}, "", true)
	page := httptest.NewRecorder()
	promhttp.HandlerFor(l.metrics.Registry, promhttp.HandlerOpts{}).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
	for _, want := range []string{
		`source_last_event_seconds 7`, `drain_timeouts_total{service="web"} 2`, `flap_suppressed{service="web"} 0`,
		`render_errors_total{target="t"} 1`, `check_failures_total{target="t"} 1`, `rollbacks_total{target="t"} 1`,
		`drift_total{kind="file",target="t"} 1`, `drift_total{kind="runtime",target="t"} 3`,
		`config_hash_info{hash="0123456789ab",target="t"} 1`, `actual_servers{service="web",target="t"} 1`,
		`pass_duration_seconds_sum{target="t"} 1`,
	} {
		if !strings.Contains(page.Body.String(), "lbsync_"+want+"\n") {
			t.Errorf("no %s in:\n%s", want, page.Body)
		}
	}
}
