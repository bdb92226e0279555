package decide_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// members parses "a b=failed c=left d+drain e@10.0.0.9". All members offer the service web.
func members(text string) []api.Member {
	var out []api.Member
	for i, word := range strings.Fields(text) {
		m := api.Member{Status: "alive", Addr: net.IPv4(10, 0, 0, byte(i+1)).To4(), Tags: map[string]string{"svc:web": "80"}}
		word, status, ok := strings.Cut(word, "=")
		if ok {
			m.Status = status
		}
		word, addr, ok := strings.Cut(word, "@")
		if ok {
			m.Addr = net.ParseIP(addr).To4()
		} else {
			m.Addr = net.IPv4(10, 0, 1, word[0]).To4()
		}
		if name, ok := strings.CutSuffix(word, "+drain"); ok {
			word = name
			m.Tags["svc:web"] = "80,drain"
		}
		m.Name = word
		out = append(out, m)
	}
	return out
}

func web(guard config.Guard) []config.Service {
	return []config.Service{{Name: "web", Spec: desired.Spec{Name: "web", Published: "web"},
		Wait:  config.Wait{Add: 300 * time.Millisecond, Leave: 100 * time.Millisecond, Fail: time.Second, Max: 5 * time.Second},
		Guard: guard, Drain: config.Drain{Timeout: 30 * time.Second}}}
}

// active returns the saved state of a previous run with these active servers.
func active(text string) decide.Kept {
	var out decide.Kept
	for _, srv := range desired.Evaluate(desired.Spec{Name: "web", Published: "web"}, members(text)).Servers {
		out.Instances = append(out.Instances, instance.Instance{Server: srv.Server, State: pool.Active, Since: start.Add(-time.Hour), Ask: instance.Wants, AskSince: start.Add(-time.Hour)})
	}
	return out
}

var (
	lax      = config.Guard{MinServers: 1, MaxRemoval: 1, Window: time.Minute}
	graceful = config.Guard{MinServers: 1, MaxRemoval: 1, Window: time.Minute, FailedGrace: 5 * time.Second}
)

// set formats the servers of a service as "a b+drain".
func set(s pool.Service) string {
	var words []string
	for _, srv := range s.Servers {
		word := srv.Name
		if srv.Draining() {
			word += "+drain"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestStep(t *testing.T) {
	t.Parallel()
	const cut = "the agent is unreachable"
	type step struct {
		at       int // ms
		members  string
		distrust string
		now      bool
		want     string // the servers, or "?" if there is no decision yet
		held     string
		again    int // ms after start; 0 for never
	}
	tests := []struct {
		name    string
		guard   config.Guard
		initial string // servers of the previous run; "?" for none
		unsure  string
		steps   []step
	}{
		{"the first members are added at once", lax, "?", "", []step{{0, "a b", "", false, "a b", "", 0}}},
		{"but not if the list of members may be wrong", lax, "?", "", []step{{0, "a", cut, false, "?", "", 0}, {1, "a b", "", false, "a b", "", 0}}},
		{"a service without members is empty from the start", lax, "?", "", []step{{0, "", "", false, "", "", 0}, {1, "a", "", false, "", "", 301}, {301, "a", "", false, "a", "", 0}}},
		{"unless the existing file may have servers", lax, "?", "it may", []step{{0, "", "", false, "?", "", 0}, {1, "a", "", false, "a", "", 0}}},
		{"after a restart, the saved servers are used", lax, "a b", "", []step{{0, "", cut, false, "a b", "a b", 0}, {1, "a b", "", false, "a b", "", 0}}},
		{"an addition waits", lax, "a", "", []step{{0, "a b", "", false, "a", "", 300}, {200, "a b c", "", false, "a", "", 500}, {500, "a b c", "", false, "a b c", "", 0}}},
		{"an addition with now does not wait", lax, "a", "", []step{{0, "a b", "", true, "a b", "", 0}}},
		{"a leave waits less than a failure", lax, "a b c", "", []step{{0, "a b=left c=failed", "", false, "a b c", "", 100},
			{100, "a b=left c=failed", "", false, "a b+drain", "", 30100}, {30100, "a c=failed", "", false, "a b+drain", "", 30200}, {30200, "a c=failed", "", false, "a", "", 0}}},
		{"force-leave of a failed member needs no drain", graceful, "a b", "", []step{{0, "a b=failed", "", true, "a b", "", 5000}, {1, "a b=left", "", true, "a", "", 0}}},
		{"a server that has returned does not count as removed", config.Guard{MinServers: 1, MaxRemoval: 0.5, Window: time.Minute}, "a b", "", []step{
			{0, "a=failed b", "", true, "b", "", 0}, {1, "a b", "", true, "a b", "", 0}, {2, "a b=failed", "", true, "a", "", 0}}},
		{"a short failure changes nothing", lax, "a b", "", []step{{0, "a b=failed", "", false, "a b", "", 1000}, {900, "a b", "", false, "a b", "", 0}, {1000, "a b", "", false, "a b", "", 0}}},
		{"a failed server stays for failed_grace", graceful, "a b", "", []step{{0, "a b=failed", "", true, "a b", "", 5000}, {4999, "a b=failed", "", true, "a b", "", 5000}, {5000, "a b=failed", "", true, "a", "", 0}}},
		{"a member returns within failed_grace", graceful, "a b", "", []step{{0, "a b=failed", "", true, "a b", "", 5000}, {4000, "a b", "", true, "a b", "", 0}, {5000, "a b", "", true, "a b", "", 0}}},
		{"a drain", lax, "a b", "", []step{{0, "a b+drain", "", true, "a b+drain", "", 30000}, {1, "a b=left", "", true, "a b+drain", "", 30000}, {30000, "a b=left", "", true, "a", "", 0}}},
		{"a server returns after a drain", lax, "a b", "", []step{{0, "a b+drain", "", true, "a b+drain", "", 30000}, {30000, "a b+drain", "", true, "a", "", 0}, {40000, "a b", "", true, "a b", "", 0}}},
		{"a draining server that fails is removed", lax, "a b", "", []step{{0, "a b+drain", "", true, "a b+drain", "", 30000}, {1, "a b=failed", "", true, "a", "", 0}}},
		{"a new member that drains is not added", lax, "a", "", []step{{0, "a b+drain", "", true, "a", "", 0}}},
		{"all members drain", lax, "a b", "", []step{{0, "a+drain b+drain", "", true, "a b+drain", "a", 30000}}},
		{"all members fail", lax, "a b", "", []step{{0, "a=failed b=failed", "", true, "a", "a", 60000}, {5000, "", "", true, "a", "a", 60000}}},
		{"all members leave", lax, "a b", "", []step{{0, "a=left b=left", "", true, "a b+drain", "a", 30000}}},
		{"all members leave, with allow_empty", config.Guard{MinServers: 1, MaxRemoval: 1, Window: time.Minute, AllowEmpty: true}, "a b", "", []step{{0, "a=left b=left", "", true, "a+drain b+drain", "", 30000}, {30000, "", "", true, "", "", 0}}},
		{"a member that vanishes counts as failed", config.Guard{MinServers: 1, MaxRemoval: 0.25, Window: time.Minute}, "a b c d", "",
			[]step{{0, "c d", "", true, "b c d", "b", 60000}, {59999, "c d", "", true, "b c d", "b", 60000}, {60000, "c d", "", true, "c d", "", 0}}},
		{"the agent restarted and sees no other members: nothing is removed", lax, "a b c", "", []step{{0, "x", "", true, "a b c x", "a b c", 0}, {1, "x a=left b c", "", true, "a+drain b c x", "", 30001}}},
		{"the agent restarted and sees few members: nothing is removed", lax, "a b c d e", "", []step{{0, "a b", "", true, "a b c d e", "c d e", 0}, {1, "a b c", "", true, "a b c", "", 0}}},
		{"a held removal is allowed after apply_after", config.Guard{MinServers: 1, MaxRemoval: 1, Window: time.Minute, ApplyAfter: time.Minute}, "a b", "",
			[]step{{0, "a b=failed", cut, true, "a b", "b", 60000}, {59999, "a b=failed", cut, true, "a b", "b", 60000}, {60000, "a b=failed", cut, true, "a", "", 0}}},
		{"apply_after keeps the last server", config.Guard{MinServers: 2, MaxRemoval: 1, Window: time.Minute, ApplyAfter: time.Minute}, "a b", "",
			[]step{{0, "", cut, true, "a b", "a b", 60000}, {60000, "", cut, true, "a", "a", 0}}},
		{"a leave is applied even if the list of members may be wrong", lax, "a b c", "", []step{{0, "a=left b=failed c", cut, true, "a+drain b c", "b", 30000}}},
		{"a new address is applied even if the list of members may be wrong", lax, "a", "", []step{{0, "a@10.9.9.9", cut, true, "a", "", 0}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			in := decide.Initial{Known: tt.initial != "?", Unsure: tt.unsure}
			if in.Known {
				in.Last = active(tt.initial)
			}
			d := decide.New(web(tt.guard), map[string]decide.Initial{"web": in})
			for i, s := range tt.steps {
				statuses, again := d.Step(start.Add(time.Duration(s.at)*time.Millisecond), decide.View{Members: members(s.members), Distrust: s.distrust}, s.now)
				st := statuses[0]
				got := "?"
				if st.Known {
					got = set(st.Service)
				}
				if (got == "?") != (st.Waiting != "") {
					t.Errorf("step %d: known %t, waiting for %q", i, st.Known, st.Waiting)
				}
				var held []string
				for _, h := range st.Held {
					held = append(held, h.Name)
				}
				wake := 0
				if !again.IsZero() {
					wake = int(again.Sub(start).Milliseconds())
				}
				if got != s.want || strings.Join(held, " ") != s.held || wake != s.again {
					t.Errorf("step %d: got %q, held %v, again at %d; want %q, %q, %d", i, got, held, wake, s.want, s.held, s.again)
				}
			}
		})
	}
}

// TestUpdateIsReported: a changed address is reported as an update, not as a removal and an
// addition.
func TestUpdateIsReported(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {}})
	d.Step(start, decide.View{Members: members("a b")}, true)
	statuses, _ := d.Step(start, decide.View{Members: members("a@10.9.9.9 b=left c")}, true)
	st := statuses[0]
	got := fmt.Sprint(st.Added, st.Updated, st.Removed, st.Changed)
	if want := "[c] [a] [{b left}] true"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if srv, _ := st.Service.Server("a"); srv.Addr.String() != "10.9.9.9" {
		t.Errorf("a is at %v", srv.Addr)
	}
}

// TestRandomHistories checks the rules after random changes:
//   - A service always has at least min_servers servers.
//   - At most max_removal of the servers are removed because of failures in a window.
//   - While the service is on hold, no server is removed.
//   - While the list of members may be wrong, only servers that left or drain are removed.
//   - At the end, the servers are those that the members request.
func TestRandomHistories(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	for seed := range uint64(400) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		g := config.Guard{MinServers: 1 + rnd.IntN(3), MaxRemoval: 0.4, Window: time.Minute, FailedGrace: time.Duration(rnd.IntN(3)) * 5 * time.Second}
		d := decide.New(web(g), map[string]decide.Initial{"web": {}})
		now := start
		statuses, _ := d.Step(now, decide.View{Members: members("a b c d e f")}, true)
		left := map[string]bool{}
		var windowEnds time.Time
		size, failures := 0, 0
		for range 200 {
			now = now.Add(time.Duration(rnd.IntN(3000)) * time.Millisecond)
			view := decide.View{}
			if rnd.IntN(4) == 0 {
				view.Distrust = "test"
			}
			held := rnd.IntN(8) == 0
			if held {
				view.Overrides = map[string]decide.Overrides{"web": {Hold: "an operator"}}
			}
			if rnd.IntN(2) == 0 { // the load balancers have applied all changes, and have no sessions
				view.Facts = map[string]decide.Facts{"web": {Gen: statuses[0].Gen, Counted: true}}
			}
			var words []string
			for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
				switch rnd.IntN(6) {
				case 0:
					words = append(words, name+"=failed")
					left[name] = false
				case 1:
					words = append(words, name+"=left")
					left[name] = true
				case 2:
					words = append(words, name+"+drain")
					left[name] = false
				case 3: // the member is unknown
				default:
					words = append(words, name)
					left[name] = false
				}
			}
			view.Members = members(strings.Join(words, " "))
			before := statuses[0].Service
			statuses, _ = d.Step(now, view, false)
			after := statuses[0].Service
			if len(after.Ready()) < min(g.MinServers, len(before.Ready())) || len(after.Ready()) == 0 {
				t.Fatalf("seed %d: from %q to %q by %q", seed, set(before), set(after), words)
			}
			if !slices.IsSortedFunc(after.Servers, func(a, b pool.Server) int { return strings.Compare(a.Name, b.Name) }) {
				t.Fatalf("seed %d: unsorted %q", seed, set(after))
			}
			failures = min(failures, max(0, size-len(before.Ready()))) // the others have returned, or were replaced
			for _, r := range statuses[0].Removed {
				announced := left[r.Member] || slices.Contains(words, r.Member+"+drain")
				if held || view.Distrust != "" && !announced {
					t.Fatalf("seed %d: %s went, %s, held %t, distrust %q", seed, r.Member, r.Reason, held, view.Distrust)
				}
				if r.Reason == string(instance.Left) || r.Reason == string(instance.Drains) {
					continue
				}
				if !now.Before(windowEnds) {
					windowEnds, size, failures = now.Add(g.Window), len(before.Ready()), 0
				}
				if failures++; float64(failures) > math.Ceil(g.MaxRemoval*float64(size)) {
					t.Fatalf("seed %d: %d of %d removed in a window", seed, failures, size)
				}
			}
		}
		for range 10 {
			now = now.Add(time.Minute)
			statuses, _ = d.Step(now, decide.View{Members: members("a b=failed c=left d e f+drain")}, false)
		}
		if want := "a d e"; set(statuses[0].Service) != want {
			t.Fatalf("seed %d: ends with %q, want %q", seed, set(statuses[0].Service), want)
		}
	}
}

// TestRestartsInAWindow: repeated restarts do not allow more removals in a window.
func TestRestartsInAWindow(t *testing.T) {
	t.Parallel()
	third := config.Guard{MinServers: 1, MaxRemoval: 0.3, Window: time.Minute}
	for _, s := range []struct {
		what  string
		after time.Duration // time between two starts
		want  string
	}{
		{"within the window", time.Second, "b c 1 held"},
		{"after it", time.Minute, "c 0 held"},
		{"and the clock was set back", -time.Hour, "c 0 held"},
	} {
		kept, at := active("a b c"), start
		kept.Window = guard.Spent{Begin: start, Size: 3, Removed: 0}
		var st decide.Status
		for _, view := range []string{"a=failed b c", "b=failed c"} {
			d := decide.New(web(third), map[string]decide.Initial{"web": {Known: true, Last: kept}})
			all, _ := d.Step(at, decide.View{Members: members(view)}, true)
			kept, st, at = d.Kept("web"), all[0], at.Add(s.after)
		}
		if got := fmt.Sprintf("%s %d held", set(st.Service), len(st.Held)); got != s.want {
			t.Errorf("started %s: %s, want %s", s.what, got, s.want)
		}
	}
}

// TestFacts: reports of the load balancers end probation and drains.
func TestFacts(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), map[string]decide.Initial{"web": {}})
	st := decide.Status{}
	at := start
	step := func(view string, facts decide.Facts) string {
		at = at.Add(time.Second)
		all, _ := d.Step(at, decide.View{Members: members(view), Facts: map[string]decide.Facts{"web": facts}}, true)
		st = all[0]
		out := ""
		for _, i := range d.Kept("web").Instances {
			out += i.Server.Name + "=" + string(i.State) + " "
		}
		return strings.TrimSpace(out)
	}
	has := func(facts ...instance.Fact) map[string]instance.Fact {
		out := map[string]instance.Fact{}
		for i, f := range facts {
			out[string(rune('a'+i))] = f
		}
		return out
	}
	for i, s := range []struct {
		members string
		behind  bool // the load balancers have not applied all changes yet
		facts   []instance.Fact
		want    string
	}{
		{"a b", false, nil, "a=probation b=probation"},
		{"a b", true, []instance.Fact{{Present: true}, {Present: true, HealthKnown: true}}, "a=probation b=probation"},
		{"a b", false, []instance.Fact{{Present: true}, {Present: true, HealthKnown: true}}, "a=active b=probation"},
		{"a b", false, []instance.Fact{{Present: true}, {Present: true, HealthKnown: true, Up: true}}, "a=active b=active"},
		{"a=left b", false, []instance.Fact{{Present: true, Sessions: 2}, {Present: true}}, "a=draining b=active"},
		{"a=left b", false, []instance.Fact{{Present: true, Sessions: 2}, {Present: true}}, "a=draining b=active"},
		{"a=left b", true, []instance.Fact{{Present: true}, {Present: true}}, "a=draining b=active"},
		{"a=left b", false, []instance.Fact{{Present: true}, {Present: true}}, "a=removing b=active"},
		{"a=left b", false, []instance.Fact{{Present: true}, {Present: true}}, "a=removing b=active"},
		{"a=left b", true, nil, "a=removing b=active"},
		{"a=left b", false, nil, "b=active"},
	} {
		facts := decide.Facts{Gen: st.Gen, Counted: true, Servers: has(s.facts...)}
		if s.behind {
			facts.Gen = 0
		}
		if got := step(s.members, facts); got != s.want {
			t.Errorf("step %d: got %q, want %q", i, got, s.want)
		}
	}
}

// The caller applies, saves and logs by these fields of the status.
func TestStatusReportsEachStep(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), nil)
	var previous decide.Status
	for n, s := range []struct {
		at       time.Duration
		members  string
		distrust bool
		want     string // the flags that are set, and the reported servers
	}{
		{0, "", false, "changed moved generation caused=0s"},
		{0, "", false, ""},
		{1 * sec, "a b c", false, "pending save"}, // the selection has found instances
		{2 * sec, "a b c", false, "changed moved generation caused=1s added=[a b c]"},
		{3 * sec, "a b c", false, "moved generation"}, // the probation ends
		{4 * sec, "a b c", false, ""},
		{5 * sec, "a@10.9.9.9 b c=failed", false, "pending"},
		{6 * sec, "a@10.9.9.9 b c=failed", false, "changed moved generation caused=5s updated=[a] removed=[{c failed}]"},
		{7 * sec, "a@10.9.9.9 b c=failed", false, "moved"},      // no load balancer has c any more
		{8 * sec, "a@10.9.9.9 b=withdrawn", true, "generation"}, // the set has a reason for a hold
		{9 * sec, "a@10.9.9.9 b=withdrawn", true, ""},
	} {
		view := moment{members: s.members, distrust: s.distrust}.view("")
		all, _ := d.Step(start.Add(s.at), view, false)
		st := all[0]

		var words []string
		add := func(applies bool, word string) {
			if applies {
				words = append(words, word)
			}
		}
		add(st.Changed, "changed")
		add(st.Moved, "moved")
		add(st.Gen > previous.Gen, "generation")
		add(st.Pending, "pending")
		add(st.SaveNow, "save")
		add(st.AckSpent, "ack")
		add(!st.Caused.IsZero(), fmt.Sprint("caused=", st.Caused.Sub(start)))
		add(len(st.Added) > 0, fmt.Sprint("added=", st.Added))
		add(len(st.Updated) > 0, fmt.Sprint("updated=", st.Updated))
		add(len(st.Removed) > 0, fmt.Sprint("removed=", st.Removed))
		if got := strings.Join(words, " "); got != s.want {
			t.Errorf("step %d: got %q, want %q", n, got, s.want)
		}
		if set(st.Before) != set(previous.Service) {
			t.Errorf("step %d: before it were %q, want %q", n, set(st.Before), set(previous.Service))
		}
		previous = st
	}
}

func TestSetHasWhatLoadBalancersNeed(t *testing.T) {
	t.Parallel()
	services := web(lax)
	services[0].Drain.Force = true
	st, _ := decide.New(services, nil).Step(start, decide.View{Members: members("a b c@0.0.0.0")}, true)

	got := st[0].Service
	if got.Name != "web" || !got.Force || got.DrainTimeout != 30*sec || set(got) != "a b" {
		t.Fatalf("got %+v", got)
	}
	if a, b := got.Servers[0].ID, got.Servers[1].ID; a == 0 || b == 0 || a == b {
		t.Errorf("the IDs are %d and %d", a, b)
	}
	if refused := st[0].Refused; len(refused) != 1 || refused[0].Member != "c" {
		t.Errorf("refused: %v", refused)
	}
}

func TestServicesAreDecidedSeparately(t *testing.T) {
	t.Parallel()
	services := slices.Concat(web(lax), web(graceful), web(lax))
	services[1].Name, services[2].Name = "slow", "held"
	saved := decide.Initial{Known: true, Last: active("a b")}
	d := decide.New(services, map[string]decide.Initial{"web": saved, "slow": saved, "held": saved})

	_, again := d.Step(start, decide.View{
		Members:   members("a b=failed"),
		Overrides: map[string]decide.Overrides{"held": {Hold: "on hold"}},
	}, true)
	for name, want := range map[string]string{"web": "a", "slow": "a b", "held": "a b"} {
		if got := d.Status(name).Service; got.Name != name || set(got) != want {
			t.Errorf("%s: got %+v, want %q", name, got, want)
		}
	}
	if !again.Equal(start.Add(graceful.FailedGrace)) {
		t.Errorf("the next step is due at %v", again)
	}
	for _, st := range d.Known() {
		if !st.Known || st.Gen != d.Status(st.Service.Name).Gen {
			t.Errorf("known as %+v", st)
		}
	}
	if _, ok := d.Why("unknown", "a"); ok {
		t.Error("an unknown service is explained")
	}
}

// A server that no load balancer has any more is forgotten.
func TestWhichInstancesAreSaved(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ before, members, want string }{
		{"a b", "a b=failed", "a"},
		{"a", "a=failed", ""},
		{"a", "x=withdrawn y=withdrawn", ""},
		{"a", "a=left", ""},
		{"u.us", "u.us=failed", ""},
	} {
		d := decide.New(withFailover(lax, true), nil)
		d.Step(start, reported(tt.before, ""), true)
		for minute, up := range []string{"a- b- u.us-", "", "", ""} {
			d.Step(start.Add(time.Duration(minute)*time.Minute), reported(tt.members, up), true)
		}

		var names []string
		for _, i := range d.Kept("web").Instances {
			names = append(names, i.Server.Name)
		}
		if strings.Join(names, " ") != tt.want {
			t.Errorf("%+v: %v are saved", tt, names)
		}
	}
}
