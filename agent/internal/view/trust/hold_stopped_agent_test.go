package trust_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

func TestLastBeyondItsLimit(t *testing.T) {
	t.Parallel()
	passing := service.Instance{Status: service.Passing}
	ports := map[rune]trust.Port{'r': trust.Refuses, 'a': trust.Accepts, 's': trust.Silent}
	// Each letter is a result of the gossip port. They are 40 s apart, and the second is at the limit.
	for title, tt := range map[string]struct {
		instance   service.Instance
		ruled      bool
		host, held string
	}{
		"a stopped agent":           {passing, false, "rrrr", "++++"},
		"a frozen agent":            {passing, false, "aarr", "+---"},
		"an agent that never joins": {passing, false, "rraa", "+++-"},
		"a replaced host":           {passing, false, "rrsr", "++--"},
		"a failover rule":           {passing, true, "rr", "+-"},
		"another address":           {service.Instance{Status: service.Passing, Address: "192.0.2.200"}, false, "rr", "+-"},
		"keep_critical":             {service.Instance{Status: service.Critical, KeepCritical: true}, false, "rr", "+-"},
		"stopped during overload":   {service.Instance{Status: service.Critical, KeepCritical: true, TimedOut: true}, false, "rr", "++"},
	} {
		i := tt.instance
		i.ID, i.Name, i.Port, i.Weight = "db", "db", 3306, 1
		snap := &view.Snapshot{Members: []*view.Member{{Name: name(1), Addr: addr(1).Addr(), Status: view.StatusFailed, Registered: []service.Instance{i}}}}
		last, failed, got := trust.LastInstanceHolds{Limit: holdLimit}, time.Unix(1, 0), ""
		for n, host := range tt.host {
			now := failed.Add(holdLimit + time.Duration(n-1)*40*time.Second)
			verdicts, _ := last.Decide(now, map[string]time.Time{name(1): failed}, trust.Evidence{
				View: snap, Port: func(netip.AddrPort) trust.Port { return trust.Accepts }, Host: func(netip.AddrPort) trust.Port { return ports[host] },
				Failover: func(string) bool { return false }, HasFailoverRule: func(string) bool { return tt.ruled },
				Steady: func(string, time.Time) bool { return true },
			})
			got += map[bool]string{true: "+", false: "-"}[verdicts[name(1)].Held]
		}
		if got != tt.held {
			t.Errorf("%s: got %s, want %s", title, got, tt.held)
		}
	}
}

func TestHostIsProbedFromAMinuteBeforeTheLimit(t *testing.T) {
	t.Parallel()
	failed := member(1, view.StatusFailed, passing("db", 3306))
	l := newLastHolds()
	if got := l.decide(holdLimit-time.Minute-1, failed)[name(1)]; got.Stopped || l.hostProbes > 0 {
		t.Errorf("too early: got %+v after %d probes", got, l.hostProbes)
	}
	if got := l.decide(1, failed)[name(1)]; !got.Stopped {
		t.Errorf("a minute before the limit: got %+v", got)
	}

	// The port of the instance must not be probed for hours, so its result does not count any more.
	l.port = trust.Silent
	want := trust.Verdict{Held: true, Reached: "db", Stopped: true}
	if got := l.decide(time.Minute, failed)[name(1)]; got != want {
		t.Errorf("at the limit: got %+v, want %+v", got, want)
	}

	// An agent that accepts connections again has a minute to join.
	l.host = trust.Accepts
	if got := l.decide(time.Minute, failed); len(got) > 0 {
		t.Errorf("a minute after the last refusal: got %+v", got)
	}
}

func TestWithoutALimitOnlyThePortCounts(t *testing.T) {
	t.Parallel()
	l := newLastHolds()
	l.Limit = 0
	got := l.decide(time.Hour, member(1, view.StatusFailed, passing("db", 3306)))[name(1)]
	if got != (trust.Verdict{Held: true, Reached: "db"}) || l.hostProbes > 0 {
		t.Errorf("got %+v after %d probes of the host", got, l.hostProbes)
	}
}

func TestStoppedAgentExtendsOnlyHeldInstancesOfItsHost(t *testing.T) {
	t.Parallel()
	elsewhere := passing("elsewhere", 80)
	elsewhere.Address = "10.9.9.9"
	waiting := passing("waiting", 81)
	failed := member(1, view.StatusFailed, passing("db", 3306), elsewhere, waiting)

	l := newLastHolds()
	l.decide(0, failed, member(2, view.StatusAlive, waiting))
	want := trust.Verdict{Held: true, Reached: "db", Down: "elsewhere\nwaiting", Stopped: true}
	if got := l.decide(holdLimit, failed)[name(1)]; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}

	l = newLastHolds()
	got := l.decide(holdLimit-time.Second, member(1, view.StatusFailed, elsewhere))[name(1)]
	if got.Stopped || l.hostProbes > 0 {
		t.Errorf("without such an instance: got %+v after %d probes", got, l.hostProbes)
	}
}

func TestHoldOfAStoppedAgentEndsAtTheLongerLimit(t *testing.T) {
	t.Parallel()
	for limit, want := range map[time.Duration]time.Duration{0: holdLimit, time.Hour: time.Hour} {
		w := newWorld(6)
		w.restart(trust.Config{Measured: true, HoldLimit: holdLimit, StoppedLimit: limit})
		w.failWithDB()
		w.lastVerdict(trust.Verdict{Held: true, Reached: "db", Stopped: true})

		w.now = w.now.Add(want - 1)
		if len(w.t.Recent(w.now)) != 1 || !w.hold(5).Held {
			t.Errorf("with %v: the hold ends before %v", limit, want)
		}
		w.now = w.now.Add(1)
		if len(w.t.Recent(w.now)) > 0 || w.hold(5).Held {
			t.Errorf("with %v: the hold exceeds %v", limit, want)
		}
	}
}
