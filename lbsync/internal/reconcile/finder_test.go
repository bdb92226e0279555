package reconcile_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// allServices returns the options for a loop whose only found service is web.
func allServices(t *testing.T) reconcile.Options {
	t.Helper()
	store, err := record.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })

	target := config.Target{Kind: config.KindHAProxy, Name: "edge", Services: []string{"*"}, Files: []config.File{{Dest: "d"}},
		HAProxy: &config.HAProxy{Runtime: config.Runtime{Socket: "s"}}}
	all := config.Service{Name: "*", Guard: config.Guard{MinServers: 1, MaxRemoval: 1, AllowEmpty: true}}
	cfg := &config.Config{Source: config.Source{Resync: time.Minute}, Services: []config.Service{all}, Targets: []config.Target{target}}
	return reconcile.Options{Config: cfg.Expand(route.Table{Known: true, Services: []string{"web"}}), Store: store}
}

// inBackground runs f until stop is called.
func inBackground(t *testing.T, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func mustNew(t *testing.T, o reconcile.Options) *reconcile.Loop {
	t.Helper()
	loop, err := reconcile.New(o)
	if err != nil {
		t.Fatal(err)
	}
	return loop
}

func TestTableStaysWhileTheViewIsUnreliable(t *testing.T) {
	t.Parallel()
	without := member("a", "10.0.0.1:80", "alive")
	without.Tags = nil
	for name, c := range map[string]struct {
		members    []api.Member
		confidence api.Confidence
		stays      bool
	}{
		"reliable":  {[]api.Member{without}, api.Confidence{Synced: true}, false},
		"isolated":  {[]api.Member{without}, api.Confidence{Synced: true, Isolated: true}, true},
		"unsynced":  {[]api.Member{without}, api.Confidence{}, true},
		"forgotten": {nil, api.Confidence{Synced: true}, true},
	} {
		t.Run(name, func(t *testing.T) {
			o := allServices(t)
			synctest.Test(t, func(t *testing.T) {
				src := newSource()
				src.members(member("a", "10.0.0.1:80", "alive"))
				o.Source = src
				loop := mustNew(t, o)
				defer inBackground(t, loop.Run)()
				finder := reconcile.NewFinder(o.Config, src, o.Store, nil)
				defer inBackground(t, func(ctx context.Context) { finder.Run(ctx, loop) })()
				time.Sleep(time.Minute)

				src.set(func(v *client.View) { v.Confidence = &c.confidence })
				src.members(c.members...)
				time.Sleep(time.Minute)
				stays := slices.Contains(finder.Table().Services, "web")
				if stays != c.stays || (finder.Findings().Waits != "") != c.stays {
					t.Errorf("got %+v, %+v", finder.Table(), finder.Findings())
				}
			})
		})
	}
}

// failingTarget has one server, of whose responses so many have failed.
type failingTarget struct {
	*fakeTarget
	failed *atomic.Int64
}

func (f failingTarget) Read(context.Context) (adapter.Actual, error) {
	n := f.failed.Load()
	counters := adapter.Counters{ID: "a", Assigned: n, Attempts: n, Answered: n, Failed: n}
	return adapter.Actual{Instance: "7@1", Servers: []adapter.ActualServer{{Pool: "web", Service: "web", Name: "a", Counters: counters}}}, nil
}

func (f failingTarget) Apply(ctx context.Context, _ adapter.Pools, _ apply.Permission) (apply.Result, error) {
	actual, err := f.Read(ctx)
	return apply.Result{Actual: actual, Seen: true}, err
}

// A deploy compares the totals of its questions, so they must neither start again nor miss a response.
func TestTotalsOutlastNewTables(t *testing.T) {
	t.Parallel()
	o := allServices(t)
	synctest.Test(t, func(t *testing.T) {
		src := newSource()
		src.members(member("a", "10.0.0.1:80", "alive"))
		var failed atomic.Int64
		o.Source = src
		o.Targets = []reconcile.Updater{failingTarget{&fakeTarget{cfg: o.Config.Targets[0]}, &failed}}

		loop := mustNew(t, o)
		defer inBackground(t, loop.Run)()
		for n := range uint64(3) {
			time.Sleep(time.Second)
			failed.Add(10)

			question := api.BalancerQuestion{ID: n, Service: "web", Count: true}
			loop.Answer(question)
			synctest.Wait()
			if got := loop.Answer(question).Responses.All(); len(got) != 1 || got[0].Errors != uint64(failed.Load()) {
				t.Errorf("table %d: got %+v, want %d errors", n, got, failed.Load())
			}

			failed.Add(1)
			loop.SetTable(t.Context(), route.Table{Known: true, Services: []string{fmt.Sprint("new-", n), "web"}})
		}
	})
}
