package trust_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

func TestIsolated(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		size  int
		run   func(w *world)
		want  bool
		words string // in the evidence
	}{
		{"healthy", 5, func(w *world) { w.pass(time.Minute, true) }, false, ""},
		{"not long enough", 5, func(w *world) { w.pass(time.Minute, true); w.pass(quiet-time.Second, false) }, false, ""},
		{"silence", 5, func(w *world) { w.pass(time.Minute, true); w.pass(quiet, false) },
			true, "any of 4 other members since 12:01:00"},
		{"silence from the start", 3, func(w *world) { w.pass(quiet, false) }, true, "any of 2 other members since 12:00:00"},
		{"silence, then everyone failed", 5, func(w *world) {
			w.pass(quiet, false)
			w.set(1, 4, view.StatusFailed)
			w.pass(time.Hour, false)
		}, true, "any of 4 other members"},
		{"alone", 1, func(w *world) { w.pass(time.Hour, false) }, false, ""},
		{"one other member", 2, func(w *world) { w.pass(quiet, false); w.set(1, 1, view.StatusFailed); w.pass(time.Minute, false) }, false, ""},
		{"everyone left", 5, func(w *world) { w.set(1, 4, view.StatusLeft); w.pass(time.Minute, false) }, false, ""},
		{"we did not run", 5, func(w *world) {
			w.pass(time.Minute, true)
			w.now = w.now.Add(time.Hour)
			w.pass(quiet/2, false)
		}, false, ""},
		{"contact ends it", 5, func(w *world) { w.pass(time.Minute, false); w.pass(quiet+time.Second, true) }, false, ""},
		{"contact ends it after a while", 5, func(w *world) { w.pass(time.Minute, false); w.pass(quiet-time.Second, true) }, true, "isolated until 12:01:00"},
		{"minority", 5, func(w *world) { w.set(2, 4, view.StatusFailed); w.pass(time.Second, true) },
			true, "3 members vanished within a minute, which is more than the 2 that are left"},
		{"minority, one by one within the minute", 5, func(w *world) {
			for i := 2; i <= 4; i++ {
				w.set(i, i, view.StatusFailed)
				w.pass(20*time.Second, true)
			}
		}, true, "3 members"},
		{"half", 4, func(w *world) { w.set(2, 3, view.StatusFailed); w.pass(time.Minute, true) }, false, ""},
		{"majority", 5, func(w *world) { w.set(3, 4, view.StatusFailed); w.pass(time.Minute, true) }, false, ""},
		{"one by one over minutes", 9, func(w *world) {
			for i := 2; i <= 8; i++ {
				w.set(i, i, view.StatusFailed)
				w.pass(40*time.Second, true)
			}
		}, false, ""},
		{"minority is forgotten", 5, func(w *world) { w.set(2, 4, view.StatusFailed); w.pass(trust.Memory+time.Minute, true) }, false, ""},
		{"minority comes back", 5, func(w *world) {
			w.set(2, 4, view.StatusFailed)
			w.pass(time.Second, true)
			w.set(2, 3, view.StatusAlive)
			w.pass(2*quiet, true)
		}, false, ""},
		{"minority again, so the wait for its end begins anew", 5, func(w *world) {
			w.set(3, 4, view.StatusFailed)
			for range 2 {
				w.set(2, 2, view.StatusFailed)
				w.pass(time.Second, true)
				w.set(2, 2, view.StatusAlive)
				w.pass(quiet-time.Second, true)
			}
		}, true, ""},
		{"removed members are no sign of a later partition", 9, func(w *world) {
			w.set(1, 3, view.StatusFailed)
			w.set(1, 3, view.StatusLeft)
			w.refuse(5, 8)
			w.set(5, 8, view.StatusFailed)
		}, false, ""},
		{"the first other members are listed as failed", 1, func(w *world) {
			w.pass(2*quiet, false)
			w.list(member(1, view.StatusFailed), member(2, view.StatusFailed))
		}, false, ""},
		{"the host of a restored member refuses right after the join", 3, func(w *world) {
			w.t.Restore(
				w.now,
				[]trust.Known{{Name: name(9), Addr: addr(9), Lost: w.now, Until: w.now.Add(time.Hour)}},
			)
			w.pass(quiet/2, false)
			w.refuse(9, 9)
			w.pass(quiet/2, false)
		}, false, ""},
		{"left while failed", 5, func(w *world) {
			w.set(2, 4, view.StatusFailed)
			w.set(2, 4, view.StatusLeft)
			w.pass(time.Second, true)
		}, false, ""},
		{"a firewall rejects all connections", 5, func(w *world) {
			w.t.Closed(w.now) // an earlier restart
			w.pass(time.Minute, true)
			for i := range 20 {
				w.t.Refused(w.now, addr(1+i%4))
				w.pass(time.Second, false)
			}
			w.set(1, 4, view.StatusFailed)
			w.pass(time.Hour, false)
		}, true, "any of 4 other members since 12:01:00"},
		{"all agents were killed before one was watched", 3, func(w *world) {
			w.t.Refused(w.now, addr(1))
			w.t.Refused(w.now, addr(2))
			w.set(1, 2, view.StatusFailed)
			w.pass(time.Minute, false)
		}, false, ""},
		{"all agents were killed", 5, func(w *world) {
			w.pass(time.Minute, true)
			w.t.Closed(w.now)
			for i := 1; i <= 4; i++ {
				w.t.Refused(w.now, addr(i))
			}
			w.pass(5*time.Second, false)
			w.set(1, 4, view.StatusFailed)
			w.pass(time.Hour, false)
		}, false, ""},
		{"one was killed an hour ago, now silence", 5, func(w *world) {
			w.t.Refused(w.now, addr(1))
			w.set(1, 1, view.StatusFailed)
			w.pass(time.Hour, true)
			w.pass(quiet, false)
		}, true, "any of 3 other members"},
		{"a killed agent came back, and then silence", 3, func(w *world) {
			w.t.Refused(w.now, addr(1))
			w.pass(time.Second, true)
			w.t.Contact(w.now, name(1))
			w.pass(time.Second, true)
			w.pass(quiet, false)
		}, true, "any of 2 other members"},
		{"refused by a stranger", 5, func(w *world) {
			w.pass(time.Minute, true)
			w.t.Refused(w.now, netip.MustParseAddrPort("192.0.2.1:7946"))
			w.pass(quiet, false)
		}, true, "any of 4"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(tt.size)
			tt.run(w)
			c := w.assess().Confidence
			if c.Isolated != tt.want || !strings.Contains(c.Evidence, tt.words) || c.Isolated != (c.Evidence != "") {
				t.Errorf("got %t, %q; want %t, %q", c.Isolated, c.Evidence, tt.want, tt.words)
			}
		})
	}
}

// TestRestored: members from before a restart count as vanished until they are seen, unless their
// hosts refuse connections.
func TestRestored(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		seen    int // of six members
		refused bool
		want    bool
		share   float64
	}{
		{"all are back", 6, false, false, 1},
		{"half are back", 3, false, false, 0.5},
		{"one of the others is back", 2, false, true, 2. / 6},
		{"no other is back", 1, false, true, 1. / 6},
		{"no other is back, but their hosts are up", 1, true, false, 1. / 6},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(0)
			var known []trust.Known
			for i := 1; i < 6; i++ {
				known = append(known, trust.Known{Name: name(i), Addr: addr(i), Lost: w.now, Until: w.now.Add(time.Hour)})
			}
			w.t.Restore(w.now, known)
			if c := w.t.Assess(w.now, false).Confidence; c.Isolated || c.Synced {
				t.Errorf("before it has reached anybody: %+v", c)
			}
			if tt.refused {
				for _, k := range known {
					w.t.Refused(w.now, k.Addr)
				}
			}
			for i := range tt.seen {
				w.members = append(w.members, &view.Member{Name: name(i), Addr: addr(i).Addr(), Port: 7946, Status: view.StatusAlive})
			}
			w.t.Members(w.now, w.members)
			if c := w.assess().Confidence; c.Isolated != tt.want || c.VisibleShare != tt.share {
				t.Errorf("got %+v, want isolated %t and a visible share of %.2f", c, tt.want, tt.share)
			}
			w.now = w.now.Add(2 * time.Hour)
			if c := w.pass(time.Minute, false).Confidence; tt.seen == 1 && (c.Isolated || c.VisibleShare != 1) {
				t.Errorf("once they are forgotten: %+v", c)
			}
		})
	}
}

// refuse lets the hosts of the members from to to, inclusive, refuse a connection.
func (w *world) refuse(from, to int) {
	for i := from; i <= to; i++ {
		w.t.Refused(w.now, addr(i))
	}
}

// Four of six members fail, while member 1 is heard. The table has what happens before and after.
func TestWhichRefusalsExplainALossOfMostMembers(t *testing.T) {
	t.Parallel()
	nothing := func(*world) {}
	allRefuse := func(w *world) { w.refuse(2, 5) }
	allAreHeard := func(w *world) {
		for i := 2; i <= 5; i++ {
			w.t.Contact(w.now, name(i))
		}
	}
	for title, tt := range map[string]struct {
		before, after func(*world)
		isolated      bool
	}{
		"all refuse afterwards": {nothing, allRefuse, false},
		"two refuse":            {nothing, func(w *world) { w.refuse(2, 3) }, false},
		"one refuses":           {nothing, func(w *world) { w.refuse(2, 2) }, true},
		"they refused a minute ago": {
			func(w *world) { allRefuse(w); w.pass(time.Minute, true) },
			nothing,
			false,
		},
		"they refused earlier": {
			func(w *world) { allRefuse(w); w.pass(61*time.Second, true) },
			nothing,
			true,
		},
		"they were heard since": {allRefuse, allAreHeard, true},
		"they have returned since": {func(w *world) {
			allRefuse(w)
			w.set(2, 5, view.StatusFailed)
			w.set(2, 5, view.StatusAlive)
		}, nothing, true},
		"an isolation is about to end": {func(w *world) {
			w.set(2, 5, view.StatusFailed)
			w.assess()
			w.set(2, 5, view.StatusAlive)
			w.assess()
		}, allRefuse, false},
	} {
		w := newWorld(6)
		tt.before(w)
		w.set(2, 5, view.StatusFailed)
		tt.after(w)
		if c := w.pass(2*quiet, true).Confidence; c.Isolated != tt.isolated {
			t.Errorf("%s: got %+v", title, c)
		}
	}
}

// An agent hears two other members, and then none. It is isolated unless one is known to be gone.
func TestWhichMembersCountAsSilent(t *testing.T) {
	t.Parallel()
	known := func(w *world, i int, settled bool) {
		k := trust.Known{
			Name:    name(i),
			Addr:    addr(i),
			Lost:    w.now,
			Until:   w.now.Add(time.Hour),
			Settled: settled,
		}
		w.t.Restore(w.now, []trust.Known{k})
	}
	// restored replaces member 2 by member 9, which is only known from before a restart.
	restored := func(w *world, settled bool) {
		w.unlist(2)
		known(w, 9, settled)
	}
	for title, tt := range map[string]struct {
		before   func(*world)
		isolated bool
	}{
		"both are alive":      {func(*world) {}, true},
		"one has just failed": {func(w *world) { w.set(2, 2, view.StatusFailed) }, true},
		"one has failed long ago": {
			func(w *world) { w.set(2, 2, view.StatusFailed); w.pass(70*time.Second, true) },
			false,
		},
		"one has just refused": {func(w *world) { w.refuse(2, 2) }, true}, // as a firewall does
		"one has refused before": {
			func(w *world) { w.refuse(2, 2); w.pass(quiet, true); w.refuse(2, 2) },
			false,
		},
		"one has refused long ago": {func(w *world) { w.refuse(2, 2); w.pass(time.Minute, true) }, true},
		"one has failed and returned": {func(w *world) {
			w.set(2, 2, view.StatusFailed)
			w.pass(70*time.Second, true)
			w.set(2, 2, view.StatusAlive)
		}, true},
		"a third has refused and left": {func(w *world) {
			w.list(member(3, view.StatusAlive))
			w.refuse(3, 3)
			w.pass(quiet, true)
			w.set(3, 3, view.StatusLeft)
		}, true},
		"one is restored":               {func(w *world) { restored(w, false) }, true},
		"it had failed in the last run": {func(w *world) { restored(w, true) }, false},
		"its host refuses":              {func(w *world) { restored(w, false); w.refuse(9, 9) }, false},
		"another host refuses":          {func(w *world) { restored(w, false); w.refuse(8, 8) }, true},
		"the only other one is restored and seen": {func(w *world) {
			w.unlist(2)
			w.unlist(1)
			w.assess()
			known(w, 1, false)
			w.list(member(1, view.StatusFailed))
		}, false},
	} {
		w := newWorld(3)
		w.pass(2*quiet, true)
		tt.before(w)
		if c := w.pass(quiet, false).Confidence; c.Isolated != tt.isolated {
			t.Errorf("%s: got %+v", title, c)
		}
	}
}

// The table has an event in the middle of a silence.
func TestWhichEventsInterruptASilence(t *testing.T) {
	t.Parallel()
	for title, tt := range map[string]struct {
		justJoined bool
		event      func(*world)
		isolated   bool
	}{
		"a failure": {false, func(w *world) { w.set(1, 1, view.StatusFailed) }, true},
		"a late report of a packet": {
			false,
			func(w *world) { w.t.Contact(w.now.Add(-time.Second), "") },
			false,
		},
		"a refusal":                {false, func(w *world) { w.refuse(1, 1) }, true},
		"a refusal after the join": {true, func(w *world) { w.refuse(1, 1) }, false},
		"a close and a refusal":    {false, func(w *world) { w.t.Closed(w.now); w.refuse(1, 1) }, false},
		"a refusal of this host":   {true, func(w *world) { w.refuse(0, 0) }, true},
		"a refusal after a leave": {
			true,
			func(w *world) { w.set(1, 1, view.StatusLeft); w.refuse(1, 1) },
			true,
		},
		"a restart":               {false, func(w *world) { w.t.Restore(w.now, nil) }, false},
		"the check is turned off": {false, func(w *world) { w.t.Quiet(0) }, false},
	} {
		w := newWorld(5)
		if !tt.justJoined {
			w.pass(2*quiet, true)
		}
		w.pass(quiet/2, false)
		tt.event(w)
		if c := w.pass(quiet/2, false).Confidence; c.Isolated != tt.isolated {
			t.Errorf("%s: got %+v", title, c)
		}
	}
}

func TestLastContactDoesNotGoBack(t *testing.T) {
	t.Parallel()
	w := newWorld(3)
	w.t.Contact(w.now.Add(-time.Minute), name(1))
	if c := w.assess().Confidence; c.Isolated || !c.LastContact.Equal(w.now) {
		t.Errorf("got %+v", c)
	}
}

// Two of three hosts are lost. Errors of writes and of consistent reads quote the evidence.
func TestEachIsolationNamesItsRemedy(t *testing.T) {
	t.Parallel()
	for title, tt := range map[string]struct {
		members int
		run     func(*world)
		removal bool
	}{
		"silence":  {3, func(w *world) { w.set(1, 2, view.StatusFailed); w.pass(quiet, false) }, true},
		"minority": {5, func(w *world) { w.sudden(trust.Verdict{}) }, true},
		"missed polls": {5, func(w *world) {
			w.set(3, 4, view.StatusFailed)
			w.poll(0)
			w.poll(0)
			w.pass(time.Second, true)
			w.t.SetVerdicts(map[string]trust.Verdict{name(4): {Held: true, Reached: "db"}})
			w.pass(time.Second, true)
			w.t.SetVerdicts(map[string]trust.Verdict{name(4): {}})
		}, true},
		"silence, but their services work": {3, func(w *world) {
			w.set(1, 2, view.StatusFailed)
			w.t.SetVerdicts(map[string]trust.Verdict{name(1): {Held: true, Reached: "db"}})
			w.pass(quiet, false)
		}, false},
	} {
		w := newMeasuredWorld(tt.members)
		tt.run(w)
		c := w.assess().Confidence
		if !c.Isolated || strings.Contains(c.Distrust(), "force-leave") != tt.removal ||
			strings.Contains(c.Distrust(), "firewall") == tt.removal {
			t.Errorf("%s: got %q", title, c.Distrust())
		}
	}
}
