package problems

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/service"
)

func TestOverload(t *testing.T) {
	t.Parallel()
	instances := map[string]service.Instance{
		"healthy":  {Status: service.Passing},
		"crashed":  {Status: service.Critical},
		"stopping": {Status: service.Critical, Drain: true},
		"hung":     {Status: service.Critical, KeepCritical: true, TimedOut: true},
		"late":     {Status: service.Critical, KeepCritical: true, TimedOut: true, Late: true},
		"slow":     {Status: service.Critical, KeepCritical: true, TimedOut: true, Flapping: true},
	}
	for _, tt := range []struct {
		mix, code string
		overload  bool
	}{
		{"healthy slow slow", codes.ServiceDegraded, true},
		{"healthy slow", codes.ServiceDegraded, true},
		{"healthy late", codes.ServiceDegraded, true},
		{"healthy late late", codes.ServiceDegraded, true},
		{"late late", codes.ServiceDown, true},
		{"slow slow", codes.ServiceDown, true},
		{"hung hung", codes.ServiceDown, true},
		{"healthy hung", codes.ServiceDegraded, false},
		{"stopping stopping", codes.ServiceDown, false},
		{"crashed crashed", codes.ServiceDown, false},
	} {
		var f Facts
		for n, state := range strings.Fields(tt.mix) {
			i := instances[state]
			i.Name = "web"
			i.Weight = 1
			m := api.Member{Name: fmt.Sprint("n", n), Status: api.StatusAlive, Registered: []service.Instance{i}}
			f.Nodes.Members = append(f.Nodes.Members, m)
		}

		got := Find(f)
		if len(got) != 1 || got[0].Code != tt.code || strings.Contains(got[0].Remedy, overloadAdvice) != tt.overload {
			t.Errorf("%s: got %+v, want %s; with advice for an overload: %t", tt.mix, got, tt.code, tt.overload)
		}
	}
}
