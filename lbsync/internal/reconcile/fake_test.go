package reconcile_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// fakeTarget is a target that records updates and can fail.
type fakeTarget struct {
	cfg config.Target

	mu       sync.Mutex
	err      error
	attempts []time.Time
	pools    adapter.Pools // of the last attempt
}

func (f *fakeTarget) ID() string                { return f.cfg.ID() }
func (f *fakeTarget) Config() config.Target     { return f.cfg }
func (*fakeTarget) Traits() adapter.Traits      { return adapter.Traits{Reloads: true} }
func (*fakeTarget) Bypassable() map[string]bool { return nil }
func (*fakeTarget) Unrecorded() (bool, error)   { return false, nil }
func (*fakeTarget) Services() ([]string, error) { return nil, nil }
func (*fakeTarget) Read(context.Context) (adapter.Actual, error) {
	return adapter.Actual{Instance: "7@1"}, nil
}

func (f *fakeTarget) SetConfig(cfg config.Target) { f.cfg = cfg }

func (*fakeTarget) OnSlowDisk(func(time.Duration, apply.RuntimeUpdate)) {}

func (*fakeTarget) Plan(context.Context, adapter.Pools) (apply.Result, error) {
	return apply.Result{}, nil
}

func (f *fakeTarget) Apply(_ context.Context, pools adapter.Pools, _ apply.Permission) (apply.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.attempts, f.pools = append(f.attempts, time.Now()), pools
	if f.err == nil {
		return apply.Result{Actual: adapter.Actual{Instance: "7@1"}}, nil
	}
	return apply.Result{}, &apply.Error{Target: f.ID(), Stage: apply.StageReload,
		Err: fmt.Errorf("pid %d, .web.conf.%d.tmp: %w", len(f.attempts), 100+len(f.attempts), f.err)}
}

// servers returns which servers of the service took traffic at the last attempt: "a b".
func (f *fakeTarget) servers(service string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var names []string
	for _, s := range f.pools.Services[service].Servers {
		if !s.Draining() {
			names = append(names, s.Name)
		}
	}
	return strings.Join(names, " ")
}

// has reports whether the last update contained a server, draining or not.
func (f *fakeTarget) has(service, server string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, ok := f.pools.Services[service].Server(server)
	return ok
}

// fail sets the result of the next updates, and deletes the record of earlier ones.
func (f *fakeTarget) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err, f.attempts = err, nil
}

// pauses returns the times between updates.
func (f *fakeTarget) pauses() []time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []time.Duration
	for i := 1; i < len(f.attempts); i++ {
		out = append(out, f.attempts[i].Sub(f.attempts[i-1]))
	}
	return out
}

// www returns the configuration of a target with default settings.
func www() config.Target {
	return config.Target{Kind: config.KindNginx, Name: "www", Services: []string{"web"}, Files: []config.File{{Dest: "web.conf"}}}
}

// bubble runs a loop for the target, with the service web, in virtual time. The test may stop it
// earlier.
func bubble(t *testing.T, tgt reconcile.Updater, resync time.Duration, opts reconcile.Options,
	test func(t *testing.T, loop *reconcile.Loop, src *fakeSource, stop func())) {
	t.Helper()
	store, err := record.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() }) // the folder goes anyway
	synctest.Test(t, func(t *testing.T) {
		src := newSource()
		opts.Source, opts.Store, opts.Targets = src, store, []reconcile.Updater{tgt}
		opts.Config = &config.Config{Source: config.Source{Resync: resync}, Targets: []config.Target{tgt.Config()},
			Services: []config.Service{{Name: "web", Spec: desired.Spec{Name: "web", Published: "web"}, Guard: config.Guard{MinServers: 1, MaxRemoval: 1}}}}
		loop, err := reconcile.New(opts)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); loop.Run(ctx) }()
		stop := func() { cancel(); <-done }
		defer stop()
		test(t, loop, src, stop)
	})
}
