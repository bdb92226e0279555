package registry

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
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
	cfg.Publish = func(list []service.Instance) { r.latest.Store(&list[0]) }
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

func TestDamping(t *testing.T) {
	t.Parallel()
	planned := func(order func(r *timedRig, on bool) error) func(*timedRig) {
		return func(r *timedRig) {
			for range 5 {
				err := order(r, true)
				r.result("a", service.Critical)
				if err = errors.Join(err, order(r, false)); err != nil {
					t.Error(err)
				}
				r.result("a", service.Passing)
			}
		}
	}
	for name, tt := range map[string]struct {
		run      func(*timedRig)
		flapping bool
	}{
		"two failures":     {func(r *timedRig) { r.fail(2) }, false},
		"three failures":   {func(r *timedRig) { r.fail(3) }, true},
		"the penalty ends": {func(r *timedRig) { r.fail(3); r.after(4 * time.Minute) }, false},
		"cleared":          {func(r *timedRig) { r.fail(3); r.Undamp() }, false},
		"maintenance":      {planned(func(r *timedRig, on bool) error { return r.Maintenance("w", on, "") }), false},
		"drain":            {planned(func(r *timedRig, on bool) error { return r.Drain("", on) }), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newTimedRig(t, Config{}, web("w", "a"))
			r.fail(1) // a slow start is no failure
			tt.run(r)
			if got := r.after(0); got.Status != service.Passing || got.Flapping != tt.flapping {
				t.Errorf("%s: got %+v, want passing with flapping %t", name, got, tt.flapping)
			}
		})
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

func TestHostNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		steps := []struct {
			after       time.Duration
			found, want string
			err         error
		}{
			{0, "10.0.0.2 ::ffff:10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.2", nil},
			{resolveInterval, "10.0.0.3", "10.0.0.3", nil},
			{resolveInterval, "", "10.0.0.3", &net.DNSError{IsTimeout: true}},
			{resolveRetry, "", "", &net.DNSError{IsNotFound: true}},
		}
		s, began := web("w"), time.Now()
		s.Address = "db.invalid"
		r := newTimedRig(t, Config{Resolve: func(context.Context, string) (found []netip.Addr, _ error) {
			left, step := time.Since(began), steps[0]
			for _, next := range steps {
				if left -= next.after; left >= 0 {
					step = next
				}
			}
			for text := range strings.FieldsSeq(step.found) {
				found = append(found, netip.MustParseAddr(text))
			}
			return found, step.err
		}}, s)
		for i, step := range steps {
			if got := strings.Join(r.after(step.after).Resolved, " "); got != step.want {
				t.Errorf("step %d: got %q, want %q", i, got, step.want)
			}
		}
	})
}
