package trust_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

// webHost returns the member for a letter of TestMostInstances, and the result for its ports.
func webHost(n int, letter rune) (*view.Member, trust.Port) {
	m, port := member(n, view.StatusAlive, passing("web", 80)), trust.Accepts
	if strings.ContainsRune("fudrm", letter) {
		m.Status = view.StatusFailed
	}

	web := &m.Registered[0]
	switch letter {
	case 'u':
		port = trust.Untested
	case 'd':
		port = trust.Silent
	case 'r':
		port = trust.Refuses
	case 'm', 'M':
		second := *web
		second.ID, second.Port = "web2", 81
		m.Registered = append(m.Registered, second)
	case 'c':
		web.Status = service.Critical
	case 't':
		web.Status, web.TimedOut, web.KeepCritical = service.Critical, true, true
	case 'b':
		web.Priority = 1
	case 'p':
		web.Tags = []string{"primary"}
	case 'x':
		m.Registered = nil
		m.Addr = addr(1).Addr()
	}
	return m, port
}

// Each letter is a member with web. A live one serves (s), is critical (c), times out (t), is a backup
// (b), has got a tag (p), or has the address of member 1 instead of an instance (x). The port of a
// failed one accepts (f), is untested (u), silent (d) or refuses (r); M and m are s and f with two.
//
// A step is "MEMBERS=HELD", a second after the last one. "+" waits for a minute, and "limit" for that.
func TestMostInstances(t *testing.T) {
	t.Parallel()
	for title, steps := range map[string]string{
		"two of three":                      "sss= + fss= ffs=12",
		"all, one after another":            "sss= + fss= ffs=12 fff=123",
		"both":                              "ss= + fs= ff=12",
		"members come and go":               "sss= + fff=123 sff=23 ssf= fsf=13",
		"checks time out meanwhile":         "sss= + sst= sss= ffs=12 fft=12 ffs=12",
		"half is not most":                  "ssss= + ffss= ffsc=12",
		"dead hosts do not count":           "sssss= + ffdds=12",
		"one frozen host":                   "sss= + fss= + fss=",
		"one host with most instances":      "Ms= + ms=",
		"an untested port":                  "sss= + fus= ffs=12",
		"a dead host never returns":         "sss= + fds= ffs=",
		"a stopped service never returns":   "sss= + ffs=12 frs= ffs=",
		"another member has the address":    "sss= + ffsx=",
		"the limit":                         "sss= + ffs=12 limit ffs=",
		"a promoted standby":                "ssc= + ffc=12 ffs= + ffs=",
		"promoted before the failure shows": "ssc= + sss= ffs= + ffs=",
		"two former primaries":              "scc= + fcc=1 fsc= + ffc=2 ffs=",
		"a tag moves":                       "sss= + ffs=12 ffp=",
		"a backup takes over":               "ssb= + fsb= ffb=",
		"a backup is no part of the rest":   "sssbb= + ffsbb=12",
		"the agent has only just seen them": "sss= ffs=",
		"a newcomer before the last minute": "ssc= + sss= + ffs=12",
	} {
		last := trust.LastInstanceHolds{Limit: holdLimit}
		tracker := trust.New(trust.Config{HoldLimit: holdLimit}, name(0))
		recent, now, old := map[string]time.Time{}, time.Unix(1e9, 0), &view.Snapshot{}
		for step := range strings.FieldsSeq(steps) {
			letters, want, isState := strings.Cut(step, "=")
			if !isState {
				now = now.Add(map[string]time.Duration{"+": time.Minute, "limit": holdLimit}[step])
				continue
			}

			now = now.Add(time.Second)
			snap := &view.Snapshot{Local: name(0), Members: []*view.Member{member(0, view.StatusAlive)}}
			ports := map[netip.Addr]trust.Port{}
			for i, letter := range letters {
				m, port := webHost(i+1, letter)
				snap.Members, ports[addr(i+1).Addr()] = append(snap.Members, m), port
				if m.Status != view.StatusFailed {
					delete(recent, m.Name)
				} else if recent[m.Name].IsZero() {
					recent[m.Name] = now
				}
			}
			tracker.NoteNewcomers(now, trust.Newcomers(old, snap))
			old = snap

			never := func(string) bool { return false }
			verdicts, ask := last.Decide(now, recent, trust.Evidence{
				View: snap, Steady: tracker.Steady, Failover: never, HasFailoverRule: never,
				Port: func(a netip.AddrPort) trust.Port { return ports[a.Addr()] },
				Host: func(netip.AddrPort) trust.Port { return trust.Accepts },
			})
			for _, m := range ask {
				last.Answered(now, m)
			}

			held := ""
			for i := range len(letters) {
				if verdicts[name(i+1)].Held {
					held += fmt.Sprint(i + 1)
				}
			}
			if held != want {
				t.Errorf("%s, step %s: held are %q", title, step, held)
			}
		}
	}
}

func TestReasonOfAHoldWithMostInstances(t *testing.T) {
	t.Parallel()
	web := passing("web", 80)
	l := newLastHolds()
	l.steady = true
	l.recent[name(2)] = l.now
	verdict := l.decide(0,
		member(1, view.StatusFailed, web), member(2, view.StatusFailed, web), member(3, view.StatusAlive, web),
	)[name(1)]

	w := newMeasuredWorld(6)
	w.failWithDB()
	w.lastVerdict(verdict)
	if got := w.assess().Marks.Of(name(5)); !got.Held || !strings.Contains(got.Reason, "most instances") {
		t.Errorf("got %+v for %+v", got, verdict)
	}
}

// An isolation ends while two of three hosts of a service are still failed.
func TestMostInstancesAfterAnIsolation(t *testing.T) {
	t.Parallel()
	web, db := passing("web", 80), passing("db", 5432)
	l := newLastHolds()
	l.steady = true
	l.recent[name(2)] = l.now
	mark := view.Mark{Held: true, Reached: "web"}
	l.marks = view.NewMarks(map[string]view.Mark{name(1): mark, name(2): mark})

	got := l.decide(0,
		member(1, view.StatusFailed, db, web), member(2, view.StatusFailed, db, web), member(3, view.StatusAlive, db, web),
	)[name(1)]
	if want := (trust.Verdict{Held: true, Most: true, Reached: "web", Down: "db"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestNewcomersOfTagsAndLeaves(t *testing.T) {
	t.Parallel()
	tagged := func(status view.Status, pairs ...string) *view.Member {
		m := member(1, status)
		m.Tags = map[string]string{}
		for pair := range slices.Chunk(pairs, 2) {
			m.Tags[pair[0]] = pair[1]
		}
		return m
	}
	const alive, left = view.StatusAlive, view.StatusLeft
	for title, tt := range map[string]struct {
		was, is *view.Member
		want    string
	}{
		"a new tag":        {tagged(alive, "svc:web", "80"), tagged(alive, "svc:web", "80", "svc:DB", "1"), "db"},
		"another tag":      {tagged(alive, "svc:web", "80"), tagged(alive, "svc:web", "80", "load", "3"), ""},
		"another priority": {tagged(alive, "svc:web", "80,p=1"), tagged(alive, "svc:web", "80"), "web"},
		"a leave":          {tagged(alive, "svc:web", "80"), tagged(left, "svc:web", "80"), ""},
		"a join after it":  {tagged(left, "svc:web", "80"), tagged(alive, "svc:web", "80"), "web"},
	} {
		got := trust.Newcomers(&view.Snapshot{Members: []*view.Member{tt.was}}, &view.Snapshot{Members: []*view.Member{tt.is}})
		if strings.Join(got, " ") != tt.want {
			t.Errorf("%s: got %v, want %q", title, got, tt.want)
		}
	}
}

func TestNewcomersAreForgottenAfterTheLongestHold(t *testing.T) {
	t.Parallel()
	w := newMeasuredWorld(3)
	before := w.now.Add(-1)
	w.t.NoteNewcomers(w.now, []string{"web"})
	if w.pass(holdLimit+trust.Burst, true); w.t.Steady("web", before) {
		t.Error("the newcomer is forgotten while a hold can depend on it")
	}
	if w.pass(2*time.Minute, true); !w.t.Steady("web", before) {
		t.Error("the newcomer is never forgotten")
	}
}
