package consulapi

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestIsolatedAgentDeniesNoService(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.view.SetAssessor(assessor(func() view.Assessment {
		return view.Assessment{Confidence: view.Confidence{Confidence: api.Confidence{Synced: true, Isolated: true}}}
	}))
	f.member("n2", view.StatusFailed, map[string]string{"svc:lost": "80", "svc:web": "80", "svc:db": "5432"})
	f.member("n1", view.StatusAlive, map[string]string{"svc:web": "80"})
	f.view.Register(map[string][]service.Instance{"n1": {{ID: "db", Name: "db", Status: service.Critical}}})
	for path, want := range map[string]int{
		"health/service/lost?passing": 500, "health/service/unknown": 500,
		"catalog/service/unknown": 500, "health/service/web?tag=unknown": 500,
		"health/service/web?passing": 200, "health/service/db?passing": 200, "health/service/lost": 200,
	} {
		if r := f.get(path); r.code != want {
			t.Errorf("%s: got %d %s, want %d", path, r.code, r.body, want)
		}
	}
}
