package decide_test

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// databases returns the members a, b, ... Each letter is the state of one: passing, critical, timed
// out, draining, updating, held, failed, left, a passing backup, or a backup that is held (B).
func databases(states string) []api.Member {
	list := members("a b c")[:len(states)]
	for n, state := range states {
		i := service.Instance{ID: "web", Name: "web", Port: 80, Weight: 100, Status: service.Passing}
		switch state {
		case 'c':
			i.Status = service.Critical
		case 't':
			i.Status, i.KeepCritical, i.TimedOut = service.Critical, true, true
		case 'd':
			i.Drain = true
		case 'u':
			i.Status, i.Drain, i.Updating = service.Critical, true, true
		case 'b':
			i.Priority = 1
		case 'B':
			i.Priority = 1
			list[n].Status, list[n].Held = api.StatusFailed, true
		case 'l':
			list[n].Status = api.StatusLeft
		case 'h', 'f':
			list[n].Status, list[n].Held = api.StatusFailed, state == 'h'
		}
		list[n].Registered = []service.Instance{i}
	}
	return list
}

func TestChangeOfPrimary(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ history, ready, fenced string }{ // a step takes 20 s
		"demoted first":                  {"pc cc cp", "b", "a"},
		"promoted first":                 {"pc pp cp", "b", "a"},
		"no successor":                   {"pc cc", "", ""},
		"only the agent stops":           {"pc hc hc", "a", ""},
		"the agent hangs":                {"pc pp hp", "b", "a"},
		"the host fails":                 {"pc fp", "b", "a"},
		"held, successor drains":         {"pc hc hp hd", "", "a"},
		"slow, successor drains":         {"pc tc tp td", "", "a"},
		"old results return":             {"pc hp pp cp", "b", "a"},
		"back again":                     {"pc cp pc", "a", "b"},
		"twice":                          {"pcc hpc hcp", "c", "ab"},
		"a drain keeps its time":         {"pc dp dp", "b", ""},
		"a drain ends":                   {"pc dp dp dp", "b", "a"},
		"one bad replica":                {"pp cp", "b", ""},
		"one of three":                   {"pcc ppp cpp", "bc", ""},
		"after an earlier repair":        {"pc pp pp pp pp cp", "b", ""},
		"overload":                       {"pp pt tt tp", "b", ""},
		"a deploy":                       {"pp pu pp up up", "b", ""},
		"a short overlap":                {"pc pp pp pp cp", "b", "a"},
		"a gap restarts the overlap":     {"pc pp pp cc pp pp pp cp", "b", "a"},
		"so does serving alone":          {"pc pp pp pc pp pp pp cp", "b", "a"},
		"two others take over":           {"pcc cpp cpc", "b", ""},
		"beside a backup":                {"pcb cpb", "bc", "a"},
		"the primary is a backup":        {"pc bp", "ab", ""},
		"that backup then fails":         {"pc bp cp", "b", ""},
		"beside a held backup":           {"pcB cpB", "bc", "a"},
		"beside a held peer":             {"pcc cph pch", "ac", ""},
		"a standby of the last one":      {"pcc cpd ccp", "c", "a"},
		"a held primary gets a peer":     {"pf hp hc hp", "ab", ""},
		"the first primary":              {"cc pc pc pc", "a", ""},
		"a backup is no standby":         {"pc pb cp", "b", ""},
		"a standby fails, returns":       {"pc pf cp", "b", "a"},
		"a standby leaves, joins":        {"pc pl cp", "b", ""},
		"critical while it drains":       {"pc dp cp", "b", "a"},
		"it fails while it drains":       {"pc dp fp", "b", "a"},
		"the old primary recovers":       {"pc cp pp", "ab", ""},
		"then it drains":                 {"pc cp pp dp", "b", ""},
		"then it is overloaded":          {"pc cp pp tp", "b", ""},
		"equal after a minute":           {"pc cp pp pp pp pp cp", "b", ""},
		"a drain is cancelled":           {"pc dp pp dp dp", "b", ""},
		"primary again, alone":           {"pc cp pc cc", "", "b"},
		"a held server is a peer":        {"hp hc hc pc hc", "a", ""},
		"a reboot":                       {"pc fp pp", "b", "a"},
		"its database starts late":       {"pc fp cp pp", "b", "a"},
		"it is back before the switch":   {"pc fc cc cp pp", "b", "a"},
		"it has left for the reboot":     {"pc lp pp", "b", "a"},
		"the wait lasts":                 {"pc fp pp pp pp", "b", "a"},
		"the wait ends":                  {"pc fp pp pp pp pp", "ab", ""},
		"a second reboot":                {"pc fp pp fp pp pp pp", "b", "a"},
		"demoted after the wait":         {"pc fp pp pp pp pp cp", "b", "a"},
		"the successor dies in the wait": {"pc fp pp pf", "a", "b"},
		"and reboots, too":               {"pc fp pp pf pp", "a", "b"},
		"the successor drains in it":     {"pc fp pp pd", "a", ""},
		"a switch back after a minute":   {"pc fp cp cp cp pp", "ab", ""},
		"a switch back after demotion":   {"pc fp pp cp pp", "ab", ""},
		"agents restart":                 {"pp ph hh hc hp", "ab", ""},
	} {
		for _, crashes := range []bool{false, true} {
			cfg := web(graceful)
			cfg[0].TCP, cfg[0].Guard.ObeyDrains = true, true
			d := decide.New(cfg, nil)
			var saved []byte
			for n, states := range strings.Fields(c.history) {
				if crashes && n > 0 {
					in := decide.Initial{Known: true}
					if err := json.Unmarshal(saved, &in.Last); err != nil {
						t.Fatal(err)
					}
					d = decide.New(cfg, map[string]decide.Initial{"web": in})
				}
				roles, _ := json.Marshal([]any{d.Kept("web").Roles, d.Kept("web").Retired})
				st, _ := d.Step(start.Add(time.Duration(n)*20*time.Second), decide.View{Members: databases(states), Measured: true}, true)
				next, _ := json.Marshal([]any{d.Kept("web").Roles, d.Kept("web").Retired})
				if changed := string(next) != string(roles); n > 0 && st[0].SaveNow != changed {
					t.Errorf("%s, step %d: SaveNow is %t for the roles %s after %s", name, n, st[0].SaveNow, next, roles)
				}
				if st[0].Changed || st[0].SaveNow {
					saved, _ = json.Marshal(d.Kept("web"))
				}
			}
			ready, fenced := "", fencedOf(d)
			for _, srv := range d.Status("web").Service.Ready() {
				ready += srv.Name
			}
			if ready != c.ready || fenced != c.fenced {
				t.Errorf("%s, crashes %t: %q serve and %q are fenced, want %q and %q", name, crashes, ready, fenced, c.ready, c.fenced)
			}
		}
	}
}

// database returns the configuration of a TCP service.
func database() []config.Service {
	services := web(graceful)
	services[0].TCP = true
	services[0].Guard.ObeyDrains = true
	return services
}

func TestWhichAddressesAreFenced(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		edit func(*config.Service, *decide.View) // after b has replaced a
		want string
	}{
		"that of the old primary": {func(*config.Service, *decide.View) {}, "[10.0.1.97:80]"},
		"none outside TCP mode":   {func(s *config.Service, _ *decide.View) { s.TCP = false }, "[]"},
		"none that the new primary has taken": {
			func(_ *config.Service, v *decide.View) { v.Members[1].Addr = v.Members[0].Addr }, "[]",
		},
	} {
		services := database()
		d := decide.New(services, nil)
		d.Step(start, decide.View{Members: databases("pc")}, true)
		view := decide.View{Members: databases("cp")}
		d.Step(start, view, true)

		tt.edit(&services[0], &view)
		st, _ := restart(t, d, services).Step(start, view, true)
		if got := fmt.Sprint(st[0].Service.Fenced); got != tt.want {
			t.Errorf("%s: got %s, want %s", name, got, tt.want)
		}
	}
}

func TestGuardsAndTheOldPrimary(t *testing.T) {
	t.Parallel()
	tcp := []setting{func(s *config.Service) { s.TCP = true }, obeyDrains}
	runScenarios(t, map[string]scenario{
		"no guard keeps it": {guard: graceful, with: tcp, before: "a b=critical", moments: []moment{
			{members: "a=failed b", distrust: true, want: "a+drain b"},
		}},
		"if it leaves, it waits for its successor": {with: tcp, before: "a b=critical", moments: []moment{
			{members: "a=left b", up: "a+", want: "a b", held: "a:not_up"},
		}},
		"guards keep it outside TCP mode": {guard: graceful, before: "a b=critical", moments: []moment{
			{members: "a=held b", want: "a b"},
		}},
		"an untrusted list forgets no standby": {guard: graceful, with: tcp, before: "a b=critical", moments: []moment{
			{members: "a", distrust: true, want: "a"},
			{members: "a=held b", want: "a+drain b"},
		}},
		"the end of an overlap needs no event": {with: tcp, before: "a b=critical", moments: []moment{
			{members: "a b", want: "a b", wake: time.Minute},
		}},
		"nor does the end of a wait": {with: tcp, before: "a b=critical", moments: []moment{
			{members: "a=failed b", want: "a+drain b"},
			{at: 40 * sec, members: "a b", want: "b"},
			{at: 90 * sec, members: "a b", want: "b", wake: 100 * sec},
		}},
		"a cancelled drain has no end": {with: tcp, before: "a b=critical", moments: []moment{
			{members: "a+drain b", want: "a+drain b"},
			{at: 10 * sec, members: "a b", want: "a b", wake: 70 * sec},
		}},
		"nor does the end of its drain": {with: tcp, before: "a b=critical", moments: []moment{
			{members: "a+drain b", want: "a+drain b"},
			{members: "a+drain b", want: "b", wake: 30 * sec},
		}},
	})
}

// The sessions of a server that an operator holds stay open.
func TestHoldDelaysTheFence(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	d.Step(start, decide.View{Members: databases("pc")}, true)
	view := decide.View{Members: databases("cp")}
	holdService(&view, nil)

	st, _ := d.Step(start, view, true)
	if got := st[0].Service; set(got) != "a b" || len(got.Fenced) > 0 {
		t.Errorf("got %q, and %v fenced", set(got), got.Fenced)
	}
}

// An operator holds a service of two equal servers, because their checks are unreliable.
func TestHoldKeepsAServerThatOnlySeemsReplaced(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	d.Step(start, decide.View{Members: databases("pp")}, true)
	for n, states := range strings.Fields("pc pc pc pc cp cp cp cp") {
		view := decide.View{Members: databases(states)}
		holdService(&view, nil)
		st, _ := d.Step(start.Add(time.Duration(n+1)*30*time.Second), view, true)
		if got := st[0].Service; set(got) != "a b" || len(got.Fenced) > 0 {
			t.Errorf("step %d: got %q, and %v fenced", n, set(got), got.Fenced)
		}
	}
}

func TestOnlyTheLastEightPrimariesAreFenced(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	for primary := range 10 {
		view := reported("a b c d e f g h i j", "")
		for n, m := range view.Members {
			if n != primary {
				m.Registered[0].Status = service.Critical
			}
		}
		d.Step(start, view, true)
	}

	if fenced := fencedOf(d); fenced != "bcdefghi" {
		t.Errorf("got %q", fenced)
	}
}

// A load balancer can report no sessions while an earlier process of it still has some.
func TestDrainedPrimaryIsNotFencedEarly(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	d.Step(start, reported("a b=critical", ""), true)

	for _, at := range []time.Duration{0, sec, 29 * sec, 30 * sec} {
		st, _ := d.Step(start.Add(at), reported("a+drain b", ""), true)
		if fenced := len(st[0].Service.Fenced) > 0; fenced != (at == 30*sec) {
			t.Errorf("after %v: fenced is %t", at, fenced)
		}
	}
}

func TestRemovedServerDoesNotLiftTheFence(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	step := func(members string) []netip.AddrPort {
		st, _ := d.Step(start, reported(members, "a+ b+ x+"), true)
		return st[0].Service.Fenced
	}
	step("a b=critical")
	step("a=critical b")

	if got := step("a=critical b x@10.0.1.97"); len(got) > 0 {
		t.Errorf("while x has the address of the old primary: %v are fenced", got)
	}
	if got := step("a=critical b"); len(got) > 0 {
		t.Errorf("during the failed_grace of x: %v are fenced", got)
	}
	d.Step(start.Add(graceful.FailedGrace), reported("a=critical b", "a+ b+ x-"), true)
	if got := d.Status("web").Service.Fenced; len(got) != 1 {
		t.Errorf("after x was removed: %v are fenced", got)
	}
}
