package webapi

import (
	"context"
	"encoding/json"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/sites"
)

// linked is a backend with sites that counts the requests for them.
type linked struct {
	Backend
	changed, local chan struct{}

	mu               sync.Mutex
	sites            []api.Site
	active           []api.Failover
	refusal          error
	lists, ruleLists int
}

func (b *linked) SiteChanges() (sites.Changes, error) {
	return sites.Changes{Local: b.local, Sites: b.changed}, nil
}

func (b *linked) Sites(context.Context, api.SitesRequest) (api.SitesResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lists++
	return api.SitesResponse{Datacenter: "eu", Sites: b.sites}, nil
}

func (b *linked) FailoverList(context.Context, api.FailoverListRequest) (api.FailoverListResponse, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.ruleLists++
	return api.FailoverListResponse{Active: b.active}, b.refusal
}

// follow starts the stream. step makes a change, notifies the stream if it waits for that channel,
// and returns the messages of the next hour.
func (b *linked) follow(t *testing.T) (step func(notify chan struct{}, change func()) string) {
	b.changed, b.local = make(chan struct{}), make(chan struct{})
	var sent strings.Builder
	go (&session{backend: b}).sites(t.Context(), func(m message) bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return json.NewEncoder(&sent).Encode(m.data) == nil
	})
	return func(notify chan struct{}, change func()) string {
		synctest.Wait()
		b.mu.Lock()
		change()
		b.mu.Unlock()
		select {
		case notify <- struct{}{}:
		default:
		}
		time.Sleep(time.Hour)
		b.mu.Lock()
		defer b.mu.Unlock()
		defer sent.Reset()
		return sent.String()
	}
}

func TestSitesAreSentWhenTheyChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &linked{sites: []api.Site{}}
		step := b.follow(t)
		if got := step(b.local, func() {}); !strings.Contains(got, `"datacenter":"eu","sites":[]`) || b.lists != 1 {
			t.Errorf("an hour without sites: got %d lists and %s, want one empty list", b.lists, got)
		}
		stale := func(age time.Duration) func() {
			return func() { b.sites = []api.Site{{Name: "us", State: api.SiteStale, Age: new(api.Duration(age))}} }
		}
		if got := step(b.changed, stale(3*time.Second)); !strings.Contains(got, `"state":"stale","age_seconds":3`) {
			t.Errorf("a new site: got %q", got)
		}
		if got := step(b.changed, stale(time.Minute)); got != "" {
			t.Errorf("only the age has changed: got %s, want no message", got)
		}
		step(b.changed, func() { b.active = []api.Failover{{Service: "web"}} })
		if got := step(b.local, func() { b.active = []api.Failover{{Service: "web", LocalHealthy: 1}} }); !strings.Contains(got, `"local_healthy":1`) {
			t.Errorf("a local instance during a failover: got %q", got)
		}
	})
}

func TestSitesForTokenWithoutServices(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &linked{refusal: &access.DeniedError{}}
		got := b.follow(t)(b.changed, func() { b.sites = []api.Site{{Name: "us"}} })
		if !strings.Contains(got, `"name":"us"`) || !strings.Contains(got, `"rules":[],"active":[]`) || b.ruleLists != 1 {
			t.Errorf("got %s after %d refusals, want the site without rules after one", got, b.ruleLists)
		}
	})
}
