package haproxy

import (
	"testing"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

func TestBackendForGRPCHasNoCounters(t *testing.T) {
	t.Parallel()
	var s plan.Server
	s.Name = "web-1"
	s.Requests.HTTP = true
	s.Requests.Responses = 200
	for mode, want := range map[string]int64{config.ModeHTTP: 200, config.ModeGRPC: 0} {
		be := config.Backend{Name: "web", Mode: mode, Options: "check proto h2"}
		got := new(Adapter).describe(be, map[string]plan.Server{s.Name: s})[0].Counters
		if got.Answered != want || (got.ID == "") != (want == 0) {
			t.Errorf("mode %s: %+v", mode, got)
		}
	}
}
