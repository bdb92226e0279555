package reconcile_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/reload"
)

// TestBackOff: after a failure, the next attempt follows after one second. The pause doubles with
// each failure, up to a minute, minus a random part of up to a quarter. If the servers change, the
// next attempt follows at once. After a success, the pauses start again. Repeated errors are logged
// once, even if they contain different numbers.
func TestBackOff(t *testing.T) {
	t.Parallel()
	r, log := &fakeTarget{cfg: www(), err: errors.New("cannot bind")}, &bytes.Buffer{}
	opts := reconcile.Options{Log: slog.New(slog.NewTextHandler(log, nil))}
	bubble(t, r, time.Hour, opts, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, stop func()) {
		grow := func(what string) {
			t.Helper()
			for i, pause := range r.pauses() {
				if most := min(time.Second<<i, time.Minute); pause > most || pause <= most-most/4 {
					t.Errorf("%s: pause %d is %v, want %v less up to a quarter", what, i, pause, most)
				}
			}
		}
		src.members(member("a", "10.0.0.1:80", "alive"))
		time.Sleep(10 * time.Minute)
		if n := len(r.pauses()); n < 12 {
			t.Errorf("%d attempts in 10 minutes", n+1)
		}
		grow("from the beginning")

		before := len(r.pauses())
		src.members(member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive"))
		time.Sleep(time.Millisecond)
		if n := len(r.pauses()); n != before+1 || r.servers("web") != "a b" {
			t.Errorf("with another server: %d attempts, the last with %s", n-before, r.servers("web"))
		}

		r.fail(nil)
		time.Sleep(2 * time.Minute)
		if st := loop.Status().Targets[0]; st.State != reconcile.InSync {
			t.Errorf("it went well, but: %+v", st)
		}

		r.fail(errors.New("cannot bind")) // the next pass comes with the next change
		src.members(member("a", "10.0.0.1:80", "alive"))
		time.Sleep(10 * time.Minute)
		grow("after it went well")

		r.fail(errors.New("something else"))
		time.Sleep(5 * time.Minute)
		stop()
		text := log.String()
		if n := strings.Count(text, "cannot bind"); n != 2 || strings.Count(text, "something else") != 1 || !strings.Contains(text, "retry_in=") {
			t.Errorf("one refusal that lasts is logged %d times in two spells:\n%s", n, text)
		}
		if st := loop.Status().Targets[0]; st.State != reconcile.Rejected || !strings.Contains(st.Error, "something else") {
			t.Errorf("status %+v", st)
		}
	})
}

// thrifty is a target that requests a permit before each reload.
type thrifty struct{ *fakeTarget }

func (t thrifty) Apply(ctx context.Context, pools adapter.Pools, permission apply.Permission) (apply.Result, error) {
	content := fmt.Sprint(len(pools.Services["web"].Servers))
	done, err := permission(ctx, apply.Need{Reason: apply.Files, Text: "its files change", Content: content})
	if wait, ok := errors.AsType[*reload.WaitError](err); ok {
		return apply.Result{Waits: wait.Why, Again: wait.Again}, nil
	}
	res, err := t.fakeTarget.Apply(ctx, pools, permission)
	done(err)
	return res, err
}

// TestFailedReloads: after a failed reload, the next attempt follows after 15 s. The pause doubles
// with each failure. An update that only finds this pause is not a success. If the configuration
// changes, the next attempt follows at once.
func TestFailedReloads(t *testing.T) {
	t.Parallel()
	cfg := www()
	cfg.Reload = config.Reload{MinInterval: time.Second, Burst: 1}
	r, log := thrifty{&fakeTarget{cfg: cfg, err: errors.New("cannot bind")}}, &bytes.Buffer{}
	opts := reconcile.Options{Log: slog.New(slog.NewTextHandler(log, nil))}
	bubble(t, r, time.Hour, opts, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, stop func()) {
		src.members(member("a", "10.0.0.1:80", "alive"))
		time.Sleep(10 * time.Minute)
		if got := loop.Status().Targets[0]; got.State != reconcile.Rejected || !strings.Contains(got.Error, "cannot bind") || got.Waits == "" {
			t.Errorf("during a pause it is %+v", got)
		}
		if pauses, want := fmt.Sprint(r.pauses()), "[15s 30s 1m0s 2m0s 4m0s]"; pauses != want {
			t.Errorf("paused for %v, want %v", pauses, want)
		}
		before := len(r.pauses())
		src.members(member("a", "10.0.0.1:80", "alive"), member("b", "10.0.0.2:80", "alive"))
		time.Sleep(time.Second)
		stop()
		if n := len(r.pauses()) - before; n != 1 {
			t.Errorf("%d attempts after a change", n)
		}
		if text := log.String(); strings.Count(text, "not in sync") != 1 || strings.Contains(text, `msg="in sync`) {
			t.Errorf("logged\n%s", text)
		}
	})
}

// TestChangesDoNotLengthenThePause: instances return one by one while the disk is full for a moment.
func TestChangesDoNotLengthenThePause(t *testing.T) {
	t.Parallel()
	r := &fakeTarget{cfg: www(), err: errors.New("no space left")}
	bubble(t, r, time.Hour, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
		for port := 80; port < 88; port++ {
			src.members(member("a", fmt.Sprint("10.0.0.1:", port), "alive"))
			time.Sleep(200 * time.Millisecond)
		}
		r.fail(nil)
		time.Sleep(2 * time.Second)
		if got := loop.Status().Targets[0]; got.State != reconcile.InSync {
			t.Errorf("2 s after a fault of 2 s: %+v", got)
		}
	})
}
