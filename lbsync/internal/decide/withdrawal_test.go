package decide_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/desired"
)

// withdrawals are the ways in which a member that is not failed can stop offering its server. The
// service selects the instances with the tag blue, on members with zone=east.
var withdrawals = map[string]struct {
	deregistered bool
	change       func(*api.Member)
}{
	"deregistered": {true, func(m *api.Member) { m.Registered = nil }},
	"deregistered beside a role": {true, func(m *api.Member) {
		m.Registered = nil
		m.Tags["role"] = "web"
	}},
	"another service has its port": {true, func(m *api.Member) {
		m.Registered[0].ID = "admin"
		m.Registered[0].Name = "admin"
	}},
	"replaced on another port": {true, func(m *api.Member) {
		m.Registered[0].ID = "admin"
		m.Registered[0].Name = "admin"
		m.Registered[0].Port++
	}},
	"external, and removed": {true, func(m *api.Member) {
		*m = api.Member{Name: m.Name, Status: api.StatusLeft, External: true}
	}},
	"another tag of the instance": {false, func(m *api.Member) { m.Registered[0].Tags = []string{"green"} }},
	"another tag of the member":   {false, func(m *api.Member) { m.Tags["zone"] = "west" }},
	"an invalid address":          {false, func(m *api.Member) { m.Registered[0].Address = "0.0.0.0" }},
}

// blue returns a view of members as withdrawals describes them. change applies to the first n.
func blue(names string, n int, change func(*api.Member)) decide.View {
	view := reported(names, "")
	for at := range view.Members {
		m := &view.Members[at]
		m.Tags = map[string]string{"zone": "east"}
		m.Registered[0].Tags = []string{"blue"}
		if at < n {
			change(m)
		}
	}
	return view
}

func selectsBlue(with ...setting) []config.Service {
	services := web(config.Guard{MinServers: 1, ObeyDrains: true, MaxRemoval: 0.25, Window: 60 * sec})
	services[0].Spec.Filter.Tags = []string{"blue"}
	services[0].Spec.Tags = []desired.Match{{Key: "zone", Exact: "east"}}
	for _, apply := range with {
		apply(&services[0])
	}
	return services
}

// ready returns the servers with traffic after a step.
func ready(d *decide.Decider, view decide.View) string {
	d.Step(start, view, true)
	var names []string
	for _, srv := range d.Status("web").Service.Ready() {
		names = append(names, srv.Name)
	}
	return strings.Join(names, " ")
}

func TestEachWayToWithdraw(t *testing.T) {
	t.Parallel()
	explicitMinimum := func(s *config.Service) { s.Guard.ObeyDrains = false }
	for name, tt := range map[string]struct {
		with                      []setting
		members                   string
		withdraw                  int
		distrust                  bool
		ifDeregistered, otherwise string
	}{
		"the last server":         {nil, "a", 1, false, "", "a"},
		"all servers":             {nil, "a b c d", 4, false, "", "b c d"},
		"beside a wanted server":  {nil, "a b c d", 3, false, "d", "d"},
		"beside a drain":          {nil, "a b+drain", 1, false, "", "a"},
		"allow_empty":             {[]setting{allowEmpty}, "a b c d", 4, false, "", ""},
		"an explicit min_servers": {[]setting{explicitMinimum}, "a b c d", 4, false, "a", "b c d"},
		"a higher min_servers":    {[]setting{explicitMinimum, minServers(2)}, "a b c d", 3, false, "a d", "a d"},
		"a ring":                  {[]setting{onRing}, "a b c d", 4, false, "a", "b c d"},
		"an agent that restarts":  {nil, "a", 1, true, "a", "a"},
	} {
		for way, w := range withdrawals {
			for _, restarts := range []bool{false, true} {
				services := selectsBlue(tt.with...)
				d := decide.New(services, nil)
				ready(d, blue(tt.members, 0, nil))
				if restarts {
					d = restart(t, d, services)
				}

				view := blue(tt.members, tt.withdraw, w.change)
				if tt.distrust {
					view.Distrust = "the agent has not joined"
				}
				want := tt.otherwise
				if w.deregistered {
					want = tt.ifDeregistered
				}
				if got := ready(d, view); got != want {
					t.Errorf("%s, %s, restarts %t: %q have traffic, want %q", name, way, restarts, got, want)
				}
			}
		}
	}
}

func TestOperatorChangesTheSelection(t *testing.T) {
	t.Parallel()
	green := func(s *config.Service) { s.Spec.Filter.Tags = []string{"green"} }
	misspelled := func(s *config.Service) { s.Spec.Published = "wbe" }
	view := blue("x a b c d", 1, withdrawals["another tag of the instance"].change)
	for name, tt := range map[string]struct {
		with      []setting
		forgotten bool // the saved state lacks the selection
		want      string
	}{
		"to other instances":          {[]setting{green}, false, "x"},
		"to a misspelled name":        {[]setting{misspelled}, false, "a b c d"},
		"also with allow_empty":       {[]setting{misspelled, allowEmpty}, false, "a b c d"},
		"without the saved selection": {[]setting{misspelled}, true, "b c d"},
	} {
		d := decide.New(selectsBlue(), nil)
		ready(d, view)
		kept := d.Kept("web")
		if tt.forgotten {
			kept.Selection = ""
		}

		d = decide.New(selectsBlue(tt.with...), map[string]decide.Initial{"web": {Known: true, Last: kept}})
		if got := ready(d, view); got != tt.want {
			t.Errorf("%s: %q have traffic, want %q", name, got, tt.want)
		}
	}
}

func TestWhenAWithdrawalTakesEffect(t *testing.T) {
	t.Parallel()
	usual := []setting{obeyDrains}
	byTags := func(s *config.Service) {
		s.Spec.Published = ""
		s.Spec.Tags = []desired.Match{{Key: "svc:web", Exact: "80"}}
	}
	invalidTag := func(v *decide.View) { v.Members[0].Tags = map[string]string{"svc:web": "eighty"} }
	runScenarios(t, map[string]scenario{
		"that of the last server waits like a failure": {with: usual, waits: true, before: "a", moments: []moment{
			{members: "a=withdrawn", want: "a", wake: sec},
			{at: sec, members: "a=withdrawn", want: "a+drain"},
		}},
		"an agent leaves, and returns": {with: usual, waits: true, before: "a", moments: []moment{
			{members: "a=withdrawn", want: "a"},
			{at: 400 * ms, members: "a=left", want: "a", held: "a:min_servers"},
			{at: 5 * sec, members: "a=withdrawn", want: "a"},
			{at: 5400 * ms, members: "a", want: "a", wake: never},
		}},
		"the local agent has lost its data": {with: usual, before: "a", moments: []moment{
			{members: "", want: "a", held: "a:view"},
			{members: "a=withdrawn", want: "a", held: "a:min_servers"},
			{members: "a", want: "a"},
			{members: "a=withdrawn", want: "a+drain"},
		}},
		"a member loses the tags that select it": {with: []setting{obeyDrains, byTags}, before: "a", moments: []moment{
			{members: "a=withdrawn", want: "a+drain"},
		}},
		"an invalid tag is no deregistration": {with: usual, before: "a", moments: []moment{
			{members: "a=withdrawn", edit: invalidTag, want: "a", held: "a:min_servers"},
		}},
		"nor is the loss of another site": {with: []setting{obeyDrains, failsOver}, before: "u.us", moments: []moment{
			{members: "u.us=withdrawn", want: "u.us", held: "u.us:min_servers"},
		}},
		"it waits for a replacement only while it works": {with: usual, before: "a", moments: []moment{
			{members: "a=withdrawn x", up: "a+", want: "a x", held: "a:not_up"},
			{members: "a=withdrawn x", up: "a- x-", want: "a+drain x"},
		}},
		"an operator holds it": {with: usual, before: "a", moments: []moment{
			{members: "a=withdrawn", orders: onHold, want: "a", held: "a:operator"},
		}},
	})
}

// nginx reports no health, so gossip-lbsync connects to the held servers itself.
func TestUnreachableServersAreNotHeld(t *testing.T) {
	t.Parallel()
	unreachable := func(v *decide.View) { v.Port = silentPorts(portOf("a")) }
	nginx := []setting{behindNginx}
	runScenarios(t, map[string]scenario{
		"the last server": {with: nginx, before: "a", moments: []moment{
			{members: "a=failed", want: "a", held: "a:min_servers"},
			{at: 3600 * sec, members: "a=failed", want: "a", held: "a:min_servers"},
			{at: 3600 * sec, members: "a=failed", edit: unreachable, want: ""},
			{at: 3601 * sec, members: "a=failed", want: ""},
		}},
		"but not if the list of members may be wrong": {with: nginx, before: "a", moments: []moment{
			{members: "a=failed", want: "a", held: "a:min_servers"},
			{at: 10 * sec, members: "a=failed", distrust: true, edit: unreachable, want: "a", held: "a:view"},
		}},
		"nor if HAProxy reaches it": {with: nginx, before: "a", moments: []moment{
			{members: "a=failed", want: "a", held: "a:min_servers"},
			{at: 10 * sec, members: "a=failed", up: "a+", edit: unreachable, want: "a", held: "a:min_servers"},
		}},
		"nor if its member has returned": {with: nginx, before: "a", moments: []moment{
			{members: "a=failed", want: "a", held: "a:min_servers"},
			{at: 10 * sec, members: "a", edit: unreachable, want: "a"},
		}},
	})
}

func TestWhichServersAreUnchecked(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		members, up string
		unreachable []netip.AddrPort
		want        int
	}{
		{"a", "", nil, 0},
		{"a+drain", "", nil, 0},
		{"a=held", "", nil, 0},
		{"a=failed", "a+", nil, 0},
		{"a=failed", "", nil, 1},
		{"a=left", "", nil, 1},
		{"a=failed", "", []netip.AddrPort{portOf("a"), portOf("x")}, 1}, // its removal is pending
	} {
		services := web(lax)
		behindNginx(&services[0])
		d := decide.New(services, map[string]decide.Initial{"web": {Known: true, Last: active("a")}})
		view := reported(tt.members, tt.up)
		view.Port = silentPorts(tt.unreachable...)
		d.Step(start, view, false)
		if st, _ := d.Step(start.Add(10*sec), view, false); len(st[0].Probes) != tt.want {
			t.Errorf("%+v: got %v", tt, st[0].Probes)
		}
	}
}

func TestAnAgentForgetsAVolatileInstance(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		with          []setting
		members, want string
	}{
		"the last server":        {nil, "a", "a"},
		"beside a wanted server": {nil, "a b", "b"},
		"allow_empty":            {[]setting{allowEmpty}, "a", ""},
	} {
		for _, restarts := range []bool{false, true} {
			services := selectsBlue(tt.with...)
			d := decide.New(services, nil)
			ready(d, blue(tt.members, 1, func(m *api.Member) { m.Registered[0].Volatile = true }))
			if restarts {
				d = restart(t, d, services)
			}
			if got := ready(d, blue(tt.members, 1, withdrawals["deregistered"].change)); got != tt.want {
				t.Errorf("%s, restarts %t: %q have traffic, want %q", name, restarts, got, tt.want)
			}
		}
	}
}

// Otherwise the next program on its port would get the requests for all of settle.
func TestDeregistrationWhileTheConnectionSettles(t *testing.T) {
	t.Parallel()
	settling := func(view decide.View, connection time.Time) decide.View {
		view.Distrust = "the list of members may be incomplete"
		view.Connection = connection
		return view
	}
	for name, tt := range map[string]struct {
		listedIn, missingIn time.Time
		way, want           string
	}{
		"on the connection that has listed it": {start, start, "deregistered", "b"},
		"after a restart of the agent":         {start, start.Add(sec), "deregistered", "a b"},
		"an agent that has not joined":         {time.Time{}, time.Time{}, "deregistered", "a b"},
		"only a tag has changed":               {start, start, "another tag of the instance", "a b"},

		"its port was reused before the connection": {start, start.Add(sec), "another service has its port", "b"},
		"the same, by an agent that has not joined": {start, time.Time{}, "another service has its port", "a b"},
		"a tag has changed before the connection":   {start, start.Add(sec), "another tag of the instance", "a b"},
		"the list has only another service's port":  {start, start.Add(sec), "replaced on another port", "a b"},
	} {
		d := decide.New(selectsBlue(), nil)
		ready(d, blue("a b", 0, nil))
		ready(d, settling(blue("a b", 0, nil), tt.listedIn))
		if got := ready(d, settling(blue("a b", 1, withdrawals[tt.way].change), tt.missingIn)); got != tt.want {
			t.Errorf("%s: %q have traffic, want %q", name, got, tt.want)
		}
	}
}
