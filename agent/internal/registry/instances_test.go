package registry

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// timedRig is a running registry with one service, in virtual time.
type timedRig struct {
	rig
	latest atomic.Pointer[service.Instance]
}

func newTimedRig(t *testing.T, cfg Config, s definition.Service) *timedRig {
	t.Helper()
	r := &timedRig{rig: rig{checks: &fakeChecks{results: map[string]check.Result{}}}}
	cfg.Log, cfg.FlapHalfLife = hclog.NewNullLogger(), 2*time.Minute
	cfg.Publish = asList(func(list []service.Instance) { r.latest.Store(&list[0]) })
	r.Registry = New(cfg)
	if err := r.Configure([]definition.Service{s}, nil); err != nil {
		t.Fatal(err)
	}
	r.Start(r.checks)
	go r.Run(t.Context())
	synctest.Wait()
	return r
}

// after returns the published instance after a time.
func (r *timedRig) after(d time.Duration) *service.Instance {
	time.Sleep(d)
	synctest.Wait()
	return r.latest.Load()
}

func (r *timedRig) fail(times int) {
	for range times {
		r.result("a", service.Critical)
		r.after(3 * time.Second)
		r.result("a", service.Passing)
		r.after(3 * time.Second)
	}
}

func TestKeepCritical(t *testing.T) {
	t.Parallel()
	for _, limit := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			s := web("w", "a")
			s.KeepCritical = limit
			r := newTimedRig(t, Config{}, s)
			expect := func(when string, wait time.Duration, want bool) {
				if got := r.after(wait); got.Status != service.Critical || got.KeepCritical != want {
					t.Errorf("limit %v, %s: got %+v, want critical and kept %t", limit, when, got, want)
				}
			}
			r.result("a", service.Critical)
			expect("never passed", 0, false)
			r.result("a", service.Passing)
			r.result("a", service.Critical)
			r.result("a", service.Critical)
			expect("before the limit", time.Minute-1, limit > 0)
			expect("at the limit", 1, false)
		})
	}
}

func TestLargeWeights(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := web("w", "a")
		s.Weights = definition.Weights{Passing: 9000}
		r := newTimedRig(t, Config{}, s)
		for status, want := range map[service.Status]uint32{service.Passing: 9000 * service.DefaultWeight, service.Warning: 0} {
			if r.result("a", status); r.after(0).Share() != want {
				t.Errorf("%s: share %d, want %d", status, r.after(0).Share(), want)
			}
		}
	})
}

// The services of tags exist until the member has left, so they must stay out of traffic.
func TestCloseKeepsMaintenance(t *testing.T) {
	onNode(t, "leave", func(n *node) {
		n.must(n.register(unchecked))
		n.must(n.Maintenance("", true, ""))
		n.Close()
		n.lock.Lock()
		defer n.lock.Unlock()
		if len(n.instances) != 1 || n.instances[0].ID != "" || n.instances[0].Status != service.Maintenance {
			n.t.Errorf("got %+v, want only the node", n.instances)
		}
	})
}

// TestManyResults: results that arrive together are published together, and a single one at once.
func TestManyResults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 200
		var publications, passing atomic.Int64
		r := New(Config{Log: hclog.NewNullLogger(), Publish: asList(func(list []service.Instance) {
			publications.Add(1)
			passing.Store(int64(len(slices.DeleteFunc(slices.Clone(list), func(i service.Instance) bool { return !i.Available() }))))
		})})
		var services []definition.Service
		for i := range n {
			id := fmt.Sprint("s", i)
			services = append(services, definition.Service{
				ID: id, Name: id, Checks: []definition.Check{{ID: id, ServiceID: id, Type: definition.TypeTTL, TTL: time.Hour}},
			})
		}
		runner := check.New(check.Config{Log: hclog.NewNullLogger(), Changed: r.Changed})
		must := (&node{t: t}).must
		must(r.Configure(services, nil))
		r.Start(runner)
		for _, s := range services {
			must(runner.Update(s.ID, service.Passing, ""))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(maxPause)
		if publications.Load() > n/10 || passing.Load() != n {
			t.Errorf("%d publications, with %d of %d passing", publications.Load(), passing.Load(), n)
		}
		must(runner.Update("s7", service.Critical, ""))
		if synctest.Wait(); passing.Load() != n-1 || r.Status("s7") != service.Critical {
			t.Errorf("after a single failure, %d pass, and its service is %s", passing.Load(), r.Status("s7"))
		}
		must(runner.Stop(t.Context()))
	})
}
