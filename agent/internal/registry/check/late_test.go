package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
)

// busyServer answers HTTP checks in virtual time.
type busyServer struct {
	delay       atomic.Int64 // of requests that arrive from now on
	status      atomic.Value
	hangs       atomic.Bool // also for the requests that wait
	asked, open atomic.Int64
}

func (s *busyServer) probe(ctx context.Context, c definition.Check) outcome {
	s.asked.Add(1)
	s.open.Add(1)
	defer s.open.Add(-1)
	ctx, cancel := strain.WithTimeout(ctx, c.Timeout, timeoutCause(c))
	defer cancel()

	select {
	case <-time.After(time.Duration(s.delay.Load())):
		if !s.hangs.Load() {
			return outcome{s.status.Load().(service.Status), "HTTP: status" + bodyLabel + "page"}
		}
		<-ctx.Done()
	case <-ctx.Done():
	}
	return unanswered(ctx, c, "HTTP", ctx.Err())
}

// newBusyRig returns checks named 0, 1 and so on, which have passed for a minute.
func newBusyRig(t *testing.T, checks int, def definition.Check) (*rig, *busyServer) {
	r, s := newRig(t, Config{}), new(busyServer)
	s.status.Store(service.Passing)
	r.probe = s.probe

	def.ServiceID, def.HTTP = "web", "http://localhost:1/"
	def.Complete()
	def.AtInstance = true
	var all []definition.Check
	for n := range checks {
		def.ID = fmt.Sprint(n)
		all = append(all, def)
	}
	r.Set(all)
	time.Sleep(time.Minute)
	return r, s
}

func (r *rig) state() string {
	synctest.Wait()
	switch result := r.Result("0"); {
	case result.Late && result.TimedOut():
		return "late"
	case result.TimedOut():
		return "silent"
	default:
		return string(result.Status)
	}
}

// stays fails unless the check has a state for a time.
func (r *rig) stays(t *testing.T, want string, period time.Duration) {
	t.Helper()
	for end := time.Now().Add(period); time.Now().Before(end); time.Sleep(time.Second / 2) {
		if got := r.state(); got != want {
			t.Fatalf("after %v: %s, want %s", time.Since(r.began), got, want)
		}
	}
}

// becomes fails unless the check gets a state within a limit.
func (r *rig) becomes(t *testing.T, want string, limit time.Duration) {
	t.Helper()
	for end := time.Now().Add(limit); r.state() != want; time.Sleep(time.Second / 10) {
		if time.Now().After(end) {
			t.Fatalf("still %s after %v, want %s", r.state(), limit, want)
		}
	}
}

func TestBusyIsLateAndHungIsSilent(t *testing.T) {
	const timeout = 10 * time.Second
	for _, interval := range []time.Duration{2 * time.Second, timeout, 30 * time.Second} {
		for _, delay := range []time.Duration{11 * time.Second, 15 * time.Second, 45 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				t.Logf("interval %v, delay %v", interval, delay)
				r, s := newBusyRig(t, 1, definition.Check{Interval: interval})
				s.delay.Store(int64(delay))
				r.becomes(t, "late", interval+delay)

				const period = 8 * time.Minute
				r.stays(t, "late", period)
				if result := r.Result("0"); time.Since(result.Passed) > delay+interval+timeout {
					t.Errorf("got %+v", result)
				}

				s.hangs.Store(true)
				r.becomes(t, "silent", interval+2*timeout)
				r.stays(t, "silent", period)
				if open := s.open.Load(); open > lateTimeouts {
					t.Errorf("%d requests are open", open)
				}

				s.hangs.Store(false)
				s.delay.Store(0)
				r.becomes(t, "passing", interval+timeout)
				r.stays(t, "passing", time.Minute)
			})
		}
	}
}

// The limits are those of a check that has one request at a time.
func TestWhenAHangShows(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		interval, delay time.Duration
		failures        int
		least, most     time.Duration
		first           string // one timeout after a slow answer looks like a queue that grows
	}{
		{2 * s, 0, 0, 10 * s, 12 * s, "silent"},
		{2 * s, 2 * s, 0, 0, 12 * s, "silent"},
		{2 * s, 9 * s, 0, 0, 12 * s, "late"},
		{30 * s, 9 * s, 0, 0, 31 * s, "late"},
		{2 * s, 0, 3, 34 * s, 36 * s, "silent"},
		{2 * s, 9 * s, 3, 24 * s, 36 * s, "silent"},
		{30 * s, 0, 3, 70 * s, 100 * s, "silent"},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Logf("%+v", tt)
			r, server := newBusyRig(t, 1, definition.Check{Interval: tt.interval, FailuresBeforeCritical: tt.failures})
			server.delay.Store(int64(tt.delay))
			r.stays(t, "passing", time.Minute)
			server.hangs.Store(true)
			r.stays(t, "passing", tt.least)
			r.becomes(t, tt.first, tt.most-tt.least)
			r.becomes(t, "silent", tt.interval+10*s)
			r.stays(t, "silent", time.Minute)
		})
	}
}

// While it was silent, the last instance whose check had not timed out would get all requests.
func TestAGrowingQueueIsNeverSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, server := newBusyRig(t, 1, definition.Check{Interval: 2 * time.Second})
		for range 2 {
			for delay := time.Duration(0); delay < 20*time.Second; delay += time.Second / 2 {
				server.delay.Store(int64(delay))
				time.Sleep(time.Second)
				if r.state() == "silent" {
					t.Fatalf("silent with a queue of %v", delay)
				}
			}
			r.stays(t, "late", time.Minute)
			server.delay.Store(0)
			r.becomes(t, "passing", time.Minute)
		}
	})
}

func TestWhichAnswersAreNotLate(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*rig, *busyServer)
		want   string
	}{
		"a late error":   {func(_ *rig, s *busyServer) { s.status.Store(service.Critical) }, "silent"},
		"a late warning": {func(_ *rig, s *busyServer) { s.status.Store(service.Warning) }, "silent"},
		"too late":       {func(_ *rig, s *busyServer) { s.delay.Store(int64(time.Minute)) }, "silent"},
		"an error in time": {func(_ *rig, s *busyServer) {
			s.status.Store(service.Critical)
			s.delay.Store(0)
		}, "critical"},
		"a new release":        {func(r *rig, _ *busyServer) { r.Invalidate("0", "updated") }, "critical"},
		"the agent was paused": {func(r *rig, _ *busyServer) { r.Remeasure("0") }, "critical"},
	} {
		synctest.Test(t, func(t *testing.T) {
			t.Log(name)
			r, s := newBusyRig(t, 1, definition.Check{Interval: 2 * time.Second})
			s.delay.Store(int64(15 * time.Second))
			r.becomes(t, "late", 17*time.Second)
			tt.change(r, s)
			r.becomes(t, tt.want, (15+22)*time.Second) // the last answer, and the silence
			r.stays(t, tt.want, 2*time.Minute)
		})
	}
}

func TestOpenRequestsAreLimitedAndEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const checks = 200
		r, s := newBusyRig(t, checks, definition.Check{Interval: 2 * time.Second})
		s.hangs.Store(true)
		time.Sleep(2 * time.Minute)
		if open := s.open.Load(); open > maxOpen+checks {
			t.Errorf("%d requests are open", open)
		}

		// No check is left without a place for its next request.
		s.hangs.Store(false)
		time.Sleep(15 * time.Second)
		for id, result := range r.Results() {
			if result.Status != service.Passing {
				t.Fatalf("check %s: %+v", id, result)
			}
		}

		s.hangs.Store(true)
		time.Sleep(time.Minute)
		r.Set(nil, slices.Collect(maps.Keys(r.Results()))...)
		synctest.Wait()
		if open := s.open.Load(); open > 0 || len(r.open) > 0 {
			t.Errorf("%d requests of removed checks are open, with %d places", open, len(r.open))
		}
	})
}

// A check that waits for late answers must not load a server more than one that gives up.
func TestRequestsFollowOnlyAnswersAndTimeouts(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		interval, timeout, delay, every time.Duration
		want                            string
	}{
		{s, 5 * s, 1300 * time.Millisecond, 2300 * time.Millisecond, "passing"},
		{2 * s, 10 * s, 9 * s, 11 * s, "passing"},
		{2 * s, s, 2500 * time.Millisecond, 2 * s, "late"},
		{2 * s, 10 * s, 11 * s, 12 * s, "late"},
		{2 * s, 10 * s, 45 * s, 12 * s, "late"},
		{30 * s, 10 * s, 15 * s, 30 * s, "late"},
		{2 * s, 10 * s, time.Hour, 12 * s, "silent"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, server := newBusyRig(t, 1, definition.Check{Interval: tt.interval, Timeout: tt.timeout})
			server.delay.Store(int64(tt.delay))
			time.Sleep(time.Minute)

			const period = 8 * time.Minute
			before := server.asked.Load()
			r.stays(t, tt.want, period)
			if asked, want := server.asked.Load()-before, int64(period/tt.every); asked < want-1 || asked > want+1 {
				t.Errorf("%+v: %d requests, want %d", tt, asked, want)
			}
		})
	}
}

func TestALateAnswerIsNoSecondFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, s := newBusyRig(t, 1, definition.Check{Interval: 30 * time.Second, FailuresBeforeCritical: 2})
		s.delay.Store(int64(11 * time.Second))
		for s.open.Load() == 0 {
			r.stays(t, "passing", time.Second)
		}
		s.delay.Store(0)
		r.stays(t, "passing", time.Minute)
	})
}

func TestWhenAnInstanceIsBusy(t *testing.T) {
	const s = time.Second
	for _, tt := range []struct {
		timeout, delay, relief time.Duration
		want                   bool
	}{
		{10 * s, 2 * s, 0, false},
		{10 * s, 3 * s, 0, true},
		{s, s / 2, 0, false},
		{s, 3 * s, 0, true},
		{10 * s, 15 * s, 280 * s, true},
		{10 * s, 15 * s, 320 * s, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, server := newBusyRig(t, 1, definition.Check{Interval: 2 * s, Timeout: tt.timeout})
			server.delay.Store(int64(tt.delay))
			time.Sleep(time.Minute)
			server.delay.Store(0)
			time.Sleep(tt.relief)
			if got := r.Result("0").Busy; got != tt.want {
				t.Errorf("%+v: got %t", tt, got)
			}
		})
	}
}
