package reconcile_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// readTarget reads its load balancer in each pass, without which it would confirm nothing.
type readTarget struct{ *fakeTarget }

func (r readTarget) Apply(ctx context.Context, pools adapter.Pools, p apply.Permission) (apply.Result, error) {
	res, err := r.fakeTarget.Apply(ctx, pools, p)
	res.Seen = true
	return res, err
}

// A template that always fails stands beside a load balancer, which must still be awaited.
func TestUpdatesIgnoreOnlyTheTargetThatSaysSo(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		block   string // of the template
		ignored bool
	}{
		{"awaited", "web", false},
		{"ignored", "web", true},
		{"ignored, and spelled as the instances", "Web", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			store, err := record.Open(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = store.Close() }()

			list := config.Target{Kind: config.KindTemplate, Name: "list", Services: []string{tt.block},
				Files: []config.File{{Dest: "list"}}, IgnoredByUpdates: tt.ignored}
			cfg := &config.Config{Source: config.Source{Resync: time.Minute}, Targets: []config.Target{list, www()}}
			for _, name := range []string{"web", "Web"} {
				if name == "web" || name == tt.block {
					cfg.Services = append(cfg.Services, config.Service{Name: name,
						Spec: desired.Spec{Name: name, Published: name}, Guard: config.Guard{MinServers: 1, MaxRemoval: 1}})
				}
			}

			synctest.Test(t, func(t *testing.T) {
				src := newSource()
				targets := []reconcile.Updater{&fakeTarget{cfg: list, err: errors.New("broken")}, readTarget{&fakeTarget{cfg: www()}}}
				loop, err := reconcile.New(reconcile.Options{Config: cfg, Source: src, Store: store, Targets: targets})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan struct{})
				go func() { defer close(done); loop.Run(ctx) }()
				defer func() { cancel(); <-done }()

				for _, drains := range []bool{false, true} {
					members := []api.Member{member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive")}
					for i := range members {
						members[i].Tags = nil
						members[i].Registered = []service.Instance{{ID: "Web", Name: "Web", Port: 80, Weight: 1, Status: service.Passing}}
					}
					members[0].Registered[0].Drain = drains
					src.members(members...)
					time.Sleep(time.Minute)

					drain := api.BalancerQuestion{ID: 1, Node: "a", Service: "Web", Instances: []string{"Web"}}
					if answer := loop.Answer(drain); answer.Done != (drains && tt.ignored) {
						t.Errorf("drains %v: got %+v", drains, answer)
					}
				}
			})
		})
	}
}

// The block web uses the instances of Web, also beside some that are spelled web. A template that finds Web
// through service "*" must not confirm their drain in its place.
func TestDrainAwaitsEachSpellingThatSelectsIt(t *testing.T) {
	t.Parallel()
	for _, other := range []string{"Web", "web"} {
		t.Run(other, func(t *testing.T) {
			t.Parallel()
			guard := config.Guard{MinServers: 1, MaxRemoval: 1, AllowEmpty: true}
			list := config.Target{Kind: config.KindTemplate, Name: "list", Services: []string{"*"},
				Files: []config.File{{Dest: "list"}}}
			cfg := &config.Config{
				Source:  config.Source{Resync: time.Minute},
				Targets: []config.Target{list, www()},
				Services: []config.Service{
					{Name: "web", Spec: desired.Spec{Name: "web", Published: "web"}, Guard: guard},
					{Name: "*", Guard: guard},
				},
			}
			o := allServices(t)
			o.Config = cfg.Expand(route.Table{Known: true, Services: []string{"Web"}})

			synctest.Test(t, func(t *testing.T) {
				src := newSource()
				o.Source = src
				o.Targets = []reconcile.Updater{
					readTarget{&fakeTarget{cfg: o.Config.Targets[0]}},
					&fakeTarget{cfg: www(), err: errors.New("broken")},
				}
				loop := mustNew(t, o)
				defer inBackground(t, loop.Run)()

				for _, drains := range []bool{false, true} {
					members := []api.Member{member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive")}
					for i, name := range []string{"Web", other} {
						members[i].Tags = nil
						members[i].Registered = []service.Instance{
							{ID: name, Name: name, Port: 80, Weight: 1, Status: service.Passing, Drain: drains && i == 0},
						}
					}
					src.members(members...)
					time.Sleep(time.Minute)
				}
				drain := api.BalancerQuestion{ID: 1, Node: "a", Service: "Web", Instances: []string{"Web"}}
				if answer := loop.Answer(drain); answer.Done {
					t.Errorf("got %+v", answer)
				}
			})
		})
	}
}
