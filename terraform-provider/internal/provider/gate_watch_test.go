package provider

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

func TestWatchOfAMember(t *testing.T) {
	t.Parallel()
	const p, w, c = service.Passing, service.Warning, service.Critical
	for name, tt := range map[string]struct {
		statusOnly bool
		statuses   []service.Status // the first one is the baseline
		fault      string
	}{
		"a slow start":            {false, []service.Status{p, c, w, p}, ""},
		"a new warning":           {false, []service.Status{p, w}, "warning"},
		"an old warning":          {false, []service.Status{w, w}, ""},
		"critical before and now": {false, []service.Status{c, c}, "ignore_checks"},
		"a repair":                {false, []service.Status{c, p}, ""},
		"worse for a moment":      {false, []service.Status{p, p, w, w, p}, "during the watch"},
		"single worse runs":       {false, []service.Status{p, p, c, p, w, p}, ""},
		"only a status: warning":  {true, []service.Status{p, p, w}, "warning"},
		"only a status: restart":  {true, []service.Status{p, p, c, p}, ""},
	} {
		var m *watchedMember
		for _, status := range tt.statuses {
			member := membership.Member{Services: []service.Instance{{ID: "web", Name: "web", Status: status}}}
			checks := statusChecks(member, "web")
			if m == nil {
				m = &watchedMember{Baseline: gate.Note(checks, nil), StatusOnly: tt.statusOnly}
			} else if m.phase != broken {
				m.observe(time.Now(), m.step(false), api.GateMember{Instances: checks}, member, "web")
			}
		}
		if !strings.Contains(m.fault, tt.fault) || (m.fault == "") != (tt.fault == "") {
			t.Errorf("%s: the fault is %q, want %q", name, m.fault, tt.fault)
		}
	}
}
