package reconcile_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
)

// largeTarget is an HAProxy with many servers of other services. Its server a gets ten requests a
// second. It records how much each call reads.
type largeTarget struct {
	fakeTarget
	others   []adapter.ActualServer
	started  time.Time
	instance string
	counted  int64                  // at the last read of the service web
	calls    map[string][]time.Time // "resync", "pass", "probe", "all" and "web"
}

func withLargeTarget(t *testing.T, servers int, test func(*testing.T, *reconcile.Loop, *fakeSource, *largeTarget)) {
	t.Helper()
	cfg := www()
	cfg.HAProxy = &config.HAProxy{Runtime: config.Runtime{Socket: "admin.sock"}}
	target := &largeTarget{fakeTarget: fakeTarget{cfg: cfg}, instance: "1", calls: map[string][]time.Time{}}
	target.others = slices.Repeat([]adapter.ActualServer{{Pool: "x", Service: "x"}}, servers-1)

	bubble(t, target, 30*time.Second, reconcile.Options{}, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ func()) {
		target.started = time.Now()
		src.members(member("a", "10.0.0.1:80", "alive"))
		time.Sleep(time.Second)
		test(t, loop, src, target)
	})
}

func (*largeTarget) Traits() adapter.Traits {
	return adapter.Traits{Runtime: true, Probe: 2 * time.Second}
}

func (l *largeTarget) read(calls ...string) adapter.Actual {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, call := range calls {
		l.calls[call] = append(l.calls[call], time.Now())
	}

	readsWeb := slices.Contains(calls, "web")
	if readsWeb {
		l.counted = int64(max(0, time.Since(l.started)) / (100 * time.Millisecond))
	}
	a := adapter.ActualServer{Pool: "web", Service: "web", Name: "a", Health: adapter.Up,
		Counters: adapter.Counters{ID: "a", Assigned: l.counted, Attempts: l.counted, Answered: l.counted}}
	return adapter.Actual{
		Instance: l.instance,
		Servers:  append([]adapter.ActualServer{a}, l.others...),
		Skipped:  map[string]bool{"web": !readsWeb},
	}
}

func (l *largeTarget) Apply(context.Context, adapter.Pools, apply.Permission) (apply.Result, error) {
	return apply.Result{Seen: true, Actual: l.read("resync", "pass", "probe", "all", "web")}, nil
}

func (l *largeTarget) ApplyChanges(context.Context, adapter.Pools, apply.Permission) (apply.Result, error) {
	return apply.Result{Seen: true, Actual: l.read("pass", "web")}, nil
}

func (l *largeTarget) ReadPart(_ context.Context, part adapter.Part) (adapter.Actual, error) {
	switch {
	case !part.Unhealthy: // no probe: the guards would get old reports
		return l.read(), nil
	case part.Others && part.SkipIdle && l.isIdle():
		actual := l.read("probe")
		actual.Idle = map[string]bool{"web": true}
		return actual, nil
	case part.Others:
		return l.read("probe", "all", "web"), nil
	case slices.Contains(part.Services, "web"):
		return l.read("probe", "web"), nil
	}
	return l.read("probe"), nil
}

func (l *largeTarget) isIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Now().Before(l.started)
}

// longestPause returns the longest time without a call since from.
func (l *largeTarget) longestPause(call string, from time.Time) (longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, at := range append(slices.Clone(l.calls[call]), time.Now()) {
		if at.After(from) {
			longest = max(longest, at.Sub(from))
			from = at
		}
	}
	return longest
}

func (l *largeTarget) count(call string) int {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.calls[call])
}

func TestChangesPostponeNoRead(t *testing.T) {
	t.Parallel()
	for servers, allWithin := range map[int]time.Duration{1000: 2 * time.Second, 1001: 4 * time.Second, 5000: 10 * time.Second, 6000: 10 * time.Second} {
		withLargeTarget(t, servers, func(t *testing.T, _ *reconcile.Loop, src *fakeSource, target *largeTarget) {
			from := time.Now()
			for n := range 65 {
				src.members(member("a", fmt.Sprint("10.0.0.1:", 81+n), "alive"))
				time.Sleep(time.Second)
			}

			if passes, resyncs := target.count("pass"), target.count("resync"); passes < 65 || resyncs != 3 {
				t.Errorf("%d servers: %d passes, of which %d are resyncs", servers, passes, resyncs)
			}
			for call, want := range map[string]time.Duration{"resync": 30 * time.Second, "probe": 2 * time.Second, "all": allWithin} {
				if got := target.longestPause(call, from); got != want {
					t.Errorf("%d servers: %v without %q, want %v", servers, got, call, want)
				}
			}
		})
	}
}

func TestLargeTargetNoticesARestart(t *testing.T) {
	t.Parallel()
	withLargeTarget(t, 5000, func(t *testing.T, _ *reconcile.Loop, _ *fakeSource, target *largeTarget) {
		for n := range 6 {
			before := target.count("pass")
			target.mu.Lock()
			target.instance = fmt.Sprint(n + 2)
			target.mu.Unlock()
			time.Sleep(2 * time.Second)
			if target.count("pass") == before {
				t.Fatalf("no pass within 2 s after restart %d", n)
			}
		}
	})
}

func TestLargeTargetReadsHeldServers(t *testing.T) {
	t.Parallel()
	withLargeTarget(t, 5000, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, target *largeTarget) {
		src.set(func(v *client.View) { v.Members = []api.Member{member("a", "10.0.0.1:80", "left"), v.Members[1]} })
		from := time.Now()
		time.Sleep(time.Minute)
		if held := loop.Status().Services[0].Held; len(held) != 1 {
			t.Fatalf("held: %v", held)
		}
		if got := target.longestPause("web", from); got > 2*time.Second {
			t.Errorf("the service was not read for %v", got)
		}
	})
}

func TestEndOfAHoldComparesEverything(t *testing.T) {
	t.Parallel()
	withLargeTarget(t, 10, func(t *testing.T, loop *reconcile.Loop, _ *fakeSource, target *largeTarget) {
		before := target.count("resync")
		if err := loop.Override(decide.Override{Kind: decide.Hold, Target: target.ID(), Until: time.Now().Add(5 * time.Second)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Second)
		if got := target.count("resync") - before; got != 1 {
			t.Errorf("%d resyncs after the hold", got)
		}

		loop.Resync()
		if got := target.count("resync") - before; got != 2 {
			t.Errorf("%d resyncs after a request for another", got)
		}
	})
}

func TestRatesOfServicesThatAreSeldomRead(t *testing.T) {
	t.Parallel()
	withLargeTarget(t, 5000, func(t *testing.T, loop *reconcile.Loop, _ *fakeSource, _ *largeTarget) {
		time.Sleep(30 * time.Second)
		for range 20 {
			time.Sleep(time.Second)
			rates := loop.Answer(api.BalancerQuestion{Service: "web", Count: true, Rates: true}).Rates.All()
			if len(rates) != 1 || rates[0].PerSecond < 9.9 || rates[0].PerSecond > 10.1 {
				t.Fatalf("got %+v, want 10 requests a second", rates)
			}
		}
	})
}

// The time without requests must not lower the rate, although the service was not read meanwhile.
func TestRatesAfterAnIdleTime(t *testing.T) {
	t.Parallel()
	withLargeTarget(t, 5000, func(t *testing.T, loop *reconcile.Loop, _ *fakeSource, target *largeTarget) {
		// Resyncs read at 30 and 60 s. The requests begin just after the probe at 50 s.
		target.mu.Lock()
		target.started = target.started.Add(50*time.Second + time.Millisecond)
		target.mu.Unlock()
		time.Sleep(65 * time.Second)

		rates := loop.Answer(api.BalancerQuestion{Service: "web", Count: true, Rates: true}).Rates.All()
		if len(rates) != 1 || rates[0].PerSecond < 9.8 || rates[0].PerSecond > 10.1 {
			t.Fatalf("got %+v, want 10 requests a second", rates)
		}
	})
}
