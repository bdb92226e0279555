package check

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/errno"
)

func TestShortageIsNoResult(t *testing.T) {
	t.Parallel()
	for _, lack := range errno.Shortages {
		for _, err := range []error{
			&net.OpError{Op: "dial", Err: os.NewSyscallError("socket", lack)},
			&os.PathError{Op: "fork/exec", Path: "sh", Err: lack},
			&net.OpError{Op: "dial", Err: &net.DNSError{Err: "dial udp: socket: " + lack.Error()}},
		} {
			expect(t, err.Error(), string(failed(t.Context(), "run", err).status), string(notStarted))
		}
	}
	for _, err := range []error{errno.ConnRefused, os.ErrNotExist, &net.DNSError{Err: "no such host"}, errors.New("other")} {
		expect(t, err.Error(), string(failed(t.Context(), "run", err).status), "critical")
	}
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, Config{})
		r.set("a", service.Passing, "ok")
		r.Set([]definition.Check{tcp("a", time.Minute)})
		time.Sleep(time.Second)
		r.set("a", notStarted, "too many open files")
		time.Sleep(time.Hour)
		if got := r.Result("a"); got.Status != service.Passing || got.Obstacle == "" || !strings.Contains(got.Output, "open files") {
			t.Errorf("during the shortage: got %+v", got)
		}
		r.set("a", service.Critical, "refused")
		time.Sleep(startRetry + time.Second)
		if got := r.Result("a"); got.Status != service.Critical || got.Obstacle != "" {
			t.Errorf("after the shortage: got %+v", got)
		}
	})
}

func TestPauseDoesNotCountForTTL(t *testing.T) {
	t.Parallel()
	const ttl = 10 * time.Second
	for name, tt := range map[string]struct {
		fault func(*rig)
		want  time.Duration
	}{
		"no pause": {func(*rig) {}, ttl},
		"pause before the deadline": {func(r *rig) {
			time.Sleep(9 * time.Second)
			r.Paused(8 * time.Second)
		}, ttl + 8*time.Second},
		"pause before the report": {func(r *rig) { r.Paused(time.Minute) }, ttl},
		"the timer is late": {func(r *rig) {
			r.with("a", func(c *check) { c.timer.Reset(time.Minute) })
		}, time.Minute + ttl},
		"always starved": {func(r *rig) {
			for r.Result("a").Status == service.Passing {
				time.Sleep(strain.Step)
				r.Paused(strain.Step)
			}
		}, (1 + strain.MaxSlowdown) * ttl},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, Config{})
			c := definition.Check{ID: "a", TTL: ttl, Status: service.Passing}
			c.Complete()
			r.Set([]definition.Check{c})
			tt.fault(r)
			time.Sleep(time.Hour)
			got := r.Result("a")
			if after := got.Since.Sub(r.began); got.Status != service.Critical || (after-tt.want).Abs() > tt.want/20 {
				t.Errorf("%s: %s after %v, want critical after %v", name, got.Status, after, tt.want)
			}
		})
	}
}
