package reconcile_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// slowPass is a target whose pass finds after a second that it needs a reload. Like a pass that has
// replaced its files, it goes on when its context ends.
type slowPass struct {
	fakeTarget
	need     apply.Need
	began    atomic.Bool
	reloaded bool
}

func (s *slowPass) Apply(ctx context.Context, _ adapter.Pools, permission apply.Permission) (apply.Result, error) {
	s.began.Store(true)
	time.Sleep(time.Second)
	done, err := permission(context.WithoutCancel(ctx), s.need)
	if err != nil {
		return apply.Result{}, err
	}
	done(nil)
	s.reloaded = true
	return apply.Result{Reloaded: true}, nil
}

// TestReloadsAtAStop: a stop completes the reload of a new file. But it begins none because of a
// failed Runtime API, which a HAProxy that stops at the same time would never confirm.
func TestReloadsAtAStop(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		reason       apply.Reason
		stops, wants bool
	}{
		{reason: apply.Files, stops: true, wants: true},
		{reason: apply.Structure, stops: true, wants: true},
		{reason: apply.Refused, stops: true, wants: false},
		{reason: apply.NoRuntime, stops: true, wants: false},
		{reason: apply.Refused, stops: false, wants: true},
		{reason: apply.NoRuntime, stops: false, wants: true},
	} {
		cfg := www()
		cfg.Reload.MinInterval = time.Second
		target := &slowPass{fakeTarget: fakeTarget{cfg: cfg}, need: apply.Need{Reason: tt.reason}}
		opts := reconcile.Options{Metrics: reconcile.NewMetrics()}
		bubble(t, target, time.Hour, opts, func(t *testing.T, _ *reconcile.Loop, src *fakeSource, stop func()) {
			src.members(member("a", "10.0.0.1:80", "alive"))
			for !target.began.Load() {
				time.Sleep(10 * time.Millisecond)
			}
			if !tt.stops {
				time.Sleep(2 * time.Second)
			}
			stop()
			if target.reloaded != tt.wants {
				t.Errorf("%+v: reloaded is %v", tt, target.reloaded)
			}
		})
	}
}
