package consulapi

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

var isolation = view.Confidence{Confidence: api.Confidence{Synced: true, Isolated: true}}

// assess sets how reliable the view of the agent is.
func (f *fixture) assess(c view.Confidence) {
	f.view.SetAssessor(assessor(func() view.Assessment { return view.Assessment{Confidence: c} }))
	f.member("n2", view.StatusFailed, nil)
}

func TestConsistentReadsOfAnIsolatedAgent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do("PUT", "kv/a", "old")
	f.do("PUT", "agent/service/register", `{"Name":"web"}`)
	survivor := isolation
	survivor.Remaining = true

	for _, tt := range []struct {
		path    string
		refused bool
	}{
		{"kv/a?consistent", true},
		{"kv/?recurse&consistent", true},
		{"catalog/services?consistent", true},
		{"health/service/web?consistent&dc=dc1", true},
		{"health/state/any?consistent=", true},
		{"query/web/execute?consistent", true},
		{"coordinate/nodes?consistent", true},
		{"kv/a", false},
		{"kv/a?stale", false},
		{"health/service/web", false},
		{"agent/services?consistent", false},
		{"agent/health/service/name/web?consistent", false},
		{"catalog/datacenters?consistent", false},
		{"status/leader?consistent", false},
	} {
		want := http.StatusOK
		if tt.refused {
			want = http.StatusInternalServerError
		}
		f.assess(isolation)
		if r := f.get(tt.path); r.code != want {
			t.Errorf("%s, isolated: got %d %s, want %d", tt.path, r.code, r.body, want)
		}
		f.assess(survivor)
		if r := f.get(tt.path); r.code != http.StatusOK {
			t.Errorf("%s, ready again: got %d %s", tt.path, r.code, r.body)
		}
	}
}

// An isolated agent that restarts has its old entries, and has not joined.
func TestConsistentReadBeforeTheJoin(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.do("PUT", "kv/a", "old")
	f.assess(view.Confidence{})
	if plain, consistent := f.get("kv/a"), f.get("kv/a?consistent"); plain.code != 200 || consistent.code != 500 {
		t.Errorf("got %d, and with ?consistent %d", plain.code, consistent.code)
	}
}

func TestIsolationDuringAConsistentQuery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.do("PUT", "kv/a", "old")
		answered := make(chan response)
		path := fmt.Sprint("kv/a?consistent&wait=10s&index=", f.get("kv/a").index)
		go func() { answered <- f.get(path) }()
		synctest.Wait()

		f.assess(isolation)
		if r := <-answered; r.code != http.StatusInternalServerError {
			t.Errorf("got %d %s", r.code, r.body)
		}
	})
}
