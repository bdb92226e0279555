package consulapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func TestLevelOfEachEndpoint(t *testing.T) {
	t.Parallel()
	for path, methods := range endpoints {
		for method := range methods {
			want := access.Write
			if strings.HasPrefix(path, "event/fire") || strings.Contains("agent/reload agent/leave agent/join/ agent/force-leave/", path) {
				want = access.Operate
			} else if method == http.MethodGet {
				want = access.Read
			}
			if got := new(Server).Level(httptest.NewRequestWithContext(t.Context(), method, Prefix+path, http.NoBody)); got != want {
				t.Errorf("%s %s: got level %v, want %v", method, path, got, want)
			}
		}
	}
}

// An agent that starts or stops must not report that services or entries do not exist.
func TestNoWrongEmptyAnswers(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	stopped, stop := context.WithCancel(t.Context())
	stop()
	w := httptest.NewRecorder()
	f.ServeHTTP(w, httptest.NewRequestWithContext(stopped, http.MethodGet, "/v1/kv/a?raw&index=1", http.NoBody))
	if w.Code != http.StatusServiceUnavailable {
		t.Errorf("blocking query of an agent that stops: got %d, want 503", w.Code)
	}
	f.synced(false)
	f.member("n1", view.StatusAlive, nil)
	f.do(http.MethodPut, "kv/saved", "x")
	for path, want := range map[string]int{
		"health/service/web": 500, "catalog/services": 500, "kv/a": 500, "kv/a?recurse": 500, "kv/saved": 200, "agent/self": 200,
	} {
		if r := f.get(path); r.code != want || r.body == "" {
			t.Errorf("%s before the join: got %d %s, want %d", path, r.code, r.body, want)
		}
	}
	for _, path := range []string{"kv/a", "kv/?recurse"} {
		if r := f.do(http.MethodDelete, path, ""); r.code != http.StatusInternalServerError {
			t.Errorf("DELETE %s before the join: got %d %s, want 500", path, r.code, r.body)
		}
	}
}

func TestIndexRisesWithLateEntry(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	late, err := kv.New(kv.Config{Writer: "n2", Limit: 1 << 20}).Write(time.Now().Add(-time.Minute), kv.Write{Key: "app/a"})
	if err != nil {
		t.Fatal(err)
	}
	f.do(http.MethodPut, "kv/app/b", "x")
	before := f.get("kv/app?recurse").index
	f.entries.Receive(late[0].AppendBound(nil, kv.ID{Name: f.entries.Own().ID}, "n2", 1000))
	if after, again := f.get(fmt.Sprint("kv/app?recurse&wait=1m&index=", before)).index, f.get("kv/app?recurse").index; after <= before || again != after {
		t.Errorf("got the indexes %d, %d, %d; want one rise", before, after, again)
	}
}

func TestIndexOfNodeRisesWithRemoval(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.view.Register(map[string][]service.Instance{"n1": {{ID: "web", Name: "web", Status: service.Passing}}})
	before := f.get("health/node/n1").index
	f.view.Register(map[string][]service.Instance{"n1": nil})
	if after := f.get("health/node/n1").index; after <= before {
		t.Errorf("got index %d after %d", after, before)
	}
}

func TestManyBlockingQueries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		path, start := fmt.Sprint("health/service/web?index=", f.get("health/service/web").index), time.Now()
		var queries sync.WaitGroup
		for range 1000 {
			queries.Go(func() {
				if r := f.get(path); !strings.Contains(r.body, `"n2"`) || time.Since(start) > 0 {
					t.Errorf("got %s after %v, want n2 at once", r.body, time.Since(start))
				}
			})
		}
		synctest.Wait()
		f.member("n2", view.StatusAlive, map[string]string{"role": "web"})
		queries.Wait()
	})
}
