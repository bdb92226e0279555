package servicecmd

import (
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/filter"
	"github.com/gossip/gossip/agent/service"
)

func TestServiceTextHasKeepCritical(t *testing.T) {
	t.Parallel()
	local := api.LocalService{KeepCriticalFor: api.Duration(5 * time.Minute)}
	for _, tt := range []struct {
		instance service.Instance
		want     string
	}{
		{service.Instance{Since: time.Now()}, "keep_critical: 5m0s\n"},
		{service.Instance{Since: time.Now(), KeepCritical: true}, "keep_critical: 5m0s; until "},
		{service.Instance{Since: time.Now().Add(-time.Hour), KeepCritical: true}, "keep_critical: 5m0s\n"},
	} {
		if got := serviceText(output.Style{}, describe.MemberService{Instance: tt.instance}, local); !strings.Contains(got, tt.want) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestServiceSelectors(t *testing.T) {
	t.Parallel()
	s := describe.MemberService{Node: "n1", State: service.StateWarning, Traffic: service.TrafficBackup, Instance: service.Instance{
		ID: "web-1", Name: "web", Address: "10.0.0.1", Port: 80, Tags: []string{"v2"}, Meta: map[string]string{"env": "prod"}, Status: service.Passing,
	}}
	f, err := filter.Compile[serviceSelectors](`Node == n1 and Service == web and ID == "web-1" and Address == "10.0.0.1" and Port == 80 and ` +
		`v2 in Tags and Meta.env == prod and Status == passing and State == warning and Traffic == backup`)
	if err != nil {
		t.Fatal(err)
	}
	if ok, err := f.Match(selectorsOf(s)); !ok || err != nil {
		t.Errorf("got %v, %v", ok, err)
	}
}
