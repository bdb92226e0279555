package webapi

import (
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/view"
)

// releases is a backend whose members all run one version.
type releases struct {
	backend
	mu      sync.Mutex
	version string
	asked   int
}

func (b *releases) open(access.Caller) Backend { return b }

func (b *releases) Versions(_ context.Context, req api.VersionsRequest) (api.VersionsResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	resp := api.VersionsResponse{Versions: map[string]string{}}
	for _, m := range b.members.Load().Members {
		if len(req.Nodes) == 0 || slices.Contains(req.Nodes, m.Name) {
			resp.Versions[m.Name] = b.version
			b.asked++
		}
	}
	return resp, nil
}

func TestVersionsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	b := &releases{backend: fixture(), version: "v1"}
	b.members.Publish([]*view.Member{testMember("n1", view.StatusAlive)})
	for path, want := range map[string]bool{"view": false, "view?versions": true} {
		w := httptest.NewRecorder()
		New(b.open).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, Prefix+path, http.NoBody))
		if strings.Contains(w.Body.String(), `"version":"v1"`) != want {
			t.Errorf("%s: got %s", path, w.Body)
		}
	}
	if b.asked != 1 {
		t.Errorf("asked %d times, want once", b.asked)
	}
}

func TestStreamFollowsVersions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &releases{backend: fixture(), version: "v1"}
		n1 := testMember("n1", view.StatusAlive)
		b.members.Publish([]*view.Member{n1})
		shown := map[string]string{}
		members := new(feeds).members(feedKey{store: b.members, withVersions: true}, b)
		go members(t.Context(), func(m message) bool {
			b.mu.Lock()
			defer b.mu.Unlock()
			v, _ := m.data.(View)
			for _, m := range v.Members {
				shown[m.Name] = m.Version
			}
			return true
		})
		expect := func(after time.Duration, want map[string]string, next string) {
			t.Helper()
			time.Sleep(after)
			b.mu.Lock()
			defer b.mu.Unlock()
			if !maps.Equal(shown, want) {
				t.Errorf("got %v, want %v", shown, want)
			}
			b.version = next
		}
		expect(time.Second, map[string]string{"n1": "v1"}, "v2")
		b.members.Publish([]*view.Member{n1, testMember("n2", view.StatusAlive)})
		expect(time.Second, map[string]string{"n1": "v1", "n2": "v2"}, "v2")
		expect(versionsPeriod, map[string]string{"n1": "v2", "n2": "v2"}, "v2") // a restart without an event
		b.members.Publish([]*view.Member{n1, testMember("n2", view.StatusFailed)})
		expect(time.Second, map[string]string{"n1": "v2", "n2": ""}, "")
	})
}
