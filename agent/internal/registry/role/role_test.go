package role

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// newGuard returns the Guard of a host on which all ports are closed, and what it has published by ID.
func newGuard(cfg Config, tags map[string]string, ports ...uint16) (*Guard, map[string]service.Instance) {
	published := map[string]service.Instance{}
	cfg.Tags = func() map[string]string { return tags }
	cfg.Ports = func(string) []uint16 { return ports }
	cfg.NewTest = func([]uint16) func(context.Context) bool { return func(context.Context) bool { return true } }
	cfg.Publish = func(changed []service.Instance, removed []string) {
		for _, i := range changed {
			published[i.ID] = i
		}
		for _, id := range removed {
			delete(published, id)
		}
	}
	return New(cfg), published
}

func TestOnlyARoleWithoutAPortIsTested(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		tags     map[string]string
		critical bool
	}{
		{map[string]string{"role": "web"}, true},
		{map[string]string{"role": "web", "svc:db": "5432"}, true},
		{map[string]string{"role": "web", "port": "81"}, false},
		{map[string]string{"role": "web", "svc:web": "81"}, false},
		{map[string]string{"role": "web,db"}, false},
		{nil, false},
	} {
		g, published := newGuard(Config{}, tt.tags, 80)
		g.Publish(nil, nil)
		if (len(published) == 1) != tt.critical || g.Critical() != tt.critical {
			t.Errorf("%v: got %+v", tt.tags, published)
		}
	}
}

func TestIDPassesBetweenTheRoleAndTheRegistry(t *testing.T) {
	t.Parallel()
	g, published := newGuard(Config{}, map[string]string{"role": "web"}, 80)
	one := func(id, name string) []service.Instance { return []service.Instance{{ID: id, Name: name}} }
	for n, step := range []struct {
		changed []service.Instance
		removed []string
		want    string // whether each ID stands for the role
	}{
		{nil, nil, "map[web:true]"},
		{one("web", "web"), nil, "map[web:false]"},
		{nil, []string{"web"}, "map[web:true]"},
		{one("web", "api"), nil, "map[svc:web:true web:false]"},
		{nil, []string{"web"}, "map[web:true]"},
		{one("web-1", "Web"), nil, "map[web-1:false]"},
	} {
		g.Publish(step.changed, step.removed)
		got := map[string]bool{}
		for id, i := range published {
			got[id] = i.StandsForRole()
		}
		if fmt.Sprint(got) != step.want {
			t.Errorf("step %d: got %v, want %s", n, got, step.want)
		}
	}
}

func TestNewHostWaitsOnlyForALimitedTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g, _ := newGuard(Config{View: view.NewStore("a"), NewHost: true}, map[string]string{"role": "web"})
		g.Publish(nil, nil)
		go g.Run(t.Context())

		time.Sleep(newHostWait - time.Second)
		waits := g.Critical()
		time.Sleep(2 * time.Second)
		if !waits || g.Critical() {
			t.Errorf("critical before the limit: %t; after it: %t", waits, g.Critical())
		}
	})
}
