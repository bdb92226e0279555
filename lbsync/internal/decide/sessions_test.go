package decide_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
)

// withSessions returns a view in which the load balancer has sessions to each server. It takes the
// letters of databases, and these: maintenance, an agent that starts, the weight 0 (z), critical with
// keep_critical, deregistered (r), passing but down in the load balancer (n), a script that times out
// (x), and passing in an update (w). F, H and L are failed, held and left with a silent port, and S is
// passing with one.
func withSessions(states string, probes []decide.Probe) decide.View {
	view := decide.View{
		Members:  databases(strings.ToLower(states)),
		Measured: true,
	}

	var checks []string
	var silent []netip.AddrPort
	for n, state := range states {
		m := &view.Members[n]
		i := &m.Registered[0]
		check := "+"
		switch state {
		case 'm':
			i.Status, i.MaintenanceCode = service.Maintenance, service.ByOperator
		case 'a':
			i.Status, i.MaintenanceCode = service.Maintenance, service.AwaitsRelease
		case 'x':
			i.Status, i.Unanswered = service.Critical, true
		case 'w':
			i.Drain, i.Updating = true, true
		case 'z':
			i.Weight = 0
		case 'k':
			i.Status, i.KeepCritical = service.Critical, true
		case 'r':
			m.Registered = nil
		case 'n':
			check = "-"
		case 'F', 'H', 'L', 'S':
			for _, p := range probes {
				if p.Addr.Addr().String() == m.Addr.String() {
					silent = append(silent, p.Addr)
				}
			}
		}
		m.Tags = nil
		checks = append(checks, m.Name+check)
	}

	view.Port = silentPorts(silent...)
	view.Facts = map[string]decide.Facts{"web": health(strings.Join(checks, " "))}
	return view
}

// fencedOf returns the members whose addresses are fenced.
func fencedOf(d *decide.Decider) (names string) {
	for _, at := range d.Status("web").Service.Fenced {
		names += string(rune(at.Addr().As4()[3]))
	}
	return names
}

func TestReasonsToCloseSessions(t *testing.T) {
	t.Parallel()
	grpc := func(s *config.Service) { s.TCP, s.GRPC = false, true }
	http := func(s *config.Service) { s.TCP = false }
	holdsDrains := func(s *config.Service) { s.Guard.ObeyDrains = false }
	distrust := func(v *decide.View) { v.Distrust = "the agent is isolated" }
	onlyInOldWorker := func(v *decide.View) {
		facts := health("b+")
		facts.OldWorkers = true
		v.Facts["web"] = facts
	}

	for name, c := range map[string]struct {
		history string // a word lasts 20 s, and drain.timeout is 30 s
		fenced  string // after each word, or "-"
		with    setting
		edit    func(*decide.View) // from the second word on
	}{
		"a drain":                     {history: "pp dp dp dp", fenced: "- - a a"},
		"of the only instance":        {history: "p d d", fenced: "- - a"},
		"an update":                   {history: "pp dp up", fenced: "- - a"},
		"an update that only reloads": {history: "pp wp wp", fenced: "- - a"},
		"an update of the only one":   {history: "p w w w", fenced: "- - - -"},
		"an update of the last one":   {history: "pc wc wc wc", fenced: "- - - -"},
		"an operator drains it too":   {history: "p w w d d", fenced: "- - - - a"},
		"maintenance":                 {history: "pp mp mp", fenced: "- - a"},
		"a drain in an old worker":    {history: "pp dp dp", fenced: "- - a", edit: onlyInOldWorker},
		"a drain ends":                {history: "pp dp dp pp", fenced: "- - a -"},
		"each drain has its own time": {history: "pp dp pp dp dp", fenced: "- - - - a"},
		"a drain that is held":        {history: "p d d d", fenced: "- - - -", with: holdsDrains},
		"a drain of gRPC":             {history: "pp dp dp dp", fenced: "- - - -", with: grpc},
		"the weight 0":                {history: "pp zp zp zp", fenced: "- - - -"},
		"an agent that starts":        {history: "pp ap ap ap", fenced: "- - - -"},
		"a deregistration":            {history: "pp rp rp rp", fenced: "- - - -"},

		"rejected after a long overlap":   {history: "pc pp pp pp pp cp cp", fenced: "- - - - - - a"},
		"rejected for a moment":           {history: "pp cp pp cp pp", fenced: "- - - - -"},
		"all checks fail together":        {history: "pp cc cc cc cp pp", fenced: "- - - - - -"},
		"one of them stays rejected":      {history: "pp cc cc cp cp", fenced: "- - - - a"},
		"overload":                        {history: "pp tp tp tp", fenced: "- - - -"},
		"a script that times out":         {history: "pp xp xp xp", fenced: "- - - -"},
		"overload with keep_critical":     {history: "pp kp kp kp", fenced: "- - - -"},
		"the other is down in HAProxy":    {history: "pp cn cn cn", fenced: "- - - -"},
		"the other is only held":          {history: "pp ch ch ch", fenced: "- - - -"},
		"rejected in an untrusted list":   {history: "pp cp cp cp", fenced: "- - - -", edit: distrust},
		"a replica that has never served": {history: "pc pc pc pc", fenced: "- - - -"},

		"a dead host":               {history: "pp Fp Fp Fp Fp", fenced: "- - - - a"},
		"a dead host of gRPC":       {history: "pp Fp Fp Fp Fp", fenced: "- - - - a", with: grpc},
		"a dead host of HTTP":       {history: "pp Fp Fp Fp Fp", fenced: "- - - - -", with: http},
		"dead, in an old worker":    {history: "pp Fp Fp Fp Fp", fenced: "- - - - a", edit: onlyInOldWorker},
		"dead, with force-leave":    {history: "pp Fp Lp Lp Lp", fenced: "- - - - a"},
		"deregistered, then dead":   {history: "pp rp rp Fp Fp Fp Fp", fenced: "- - - - - - a"},
		"a blocked gossip port":     {history: "pp fp fp fp fp fp", fenced: "- - - - - -"},
		"an answer restarts it":     {history: "pp Fp Fp fp Fp Fp", fenced: "- - - - - -"},
		"the member is alive":       {history: "pp Sp Sp Sp Sp Sp", fenced: "- - - - - -"},
		"an isolated load balancer": {history: "pp FF FF FF FF FF Fp pp", fenced: "- - - - - - - -"},
		"isolated, with holds":      {history: "pp FH FH FH FH FH", fenced: "- - - - - -"},
		"a single database":         {history: "p F F F F F", fenced: "- - - - - -"},
	} {
		services := database()
		if c.with != nil {
			c.with(&services[0])
		}
		d := decide.New(services, nil)

		var fenced []string
		now := start
		for n, states := range strings.Fields(c.history) {
			for range 20 {
				view := withSessions(states, d.Status("web").Probes)
				if c.edit != nil && n > 0 {
					c.edit(&view)
				}
				d.Step(now, view, true)
				now = now.Add(time.Second)
			}
			fenced = append(fenced, fencedOf(d))
			if fenced[n] == "" {
				fenced[n] = "-"
			}
		}
		if got := strings.Join(fenced, " "); got != c.fenced {
			t.Errorf("%s: fenced %q, want %q", name, got, c.fenced)
		}
	}
}

// The current worker has no session, so the instance ends at once.
func TestDrainClosesSessionsOnTimeAfterARestart(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	d.Step(start, reported("a b", "a+ b+"), true)
	for range 3 {
		d.Step(start, reported("a+drain b", "b+"), true)
	}

	d = restart(t, d, database())
	_, again := d.Step(start.Add(20*sec), reported("a+drain b", "b+"), true)
	if got := fencedOf(d); got != "" || !again.Equal(start.Add(30*sec)) {
		t.Errorf("%q is fenced, and the next step is due after %v", got, again.Sub(start))
	}
	d.Step(start.Add(30*sec), reported("a+drain b", "b+"), true)
	if got := fencedOf(d); got != "a" {
		t.Errorf("%q is fenced", got)
	}
}

func TestServerWithoutSessionsIsNotDialled(t *testing.T) {
	t.Parallel()
	d := decide.New(database(), nil)
	d.Step(start, withSessions("pp", nil), true)
	view := withSessions("fp", nil)
	for n := range 10 {
		d.Step(start.Add(time.Duration(n)*sec), view, true)
	}
	if got := d.Status("web").Probes; len(got) != 1 {
		t.Fatalf("with a session: got %v", got)
	}

	view.Facts = map[string]decide.Facts{"web": health("b+")}
	d.Step(start.Add(time.Minute), view, true)
	if got, kept := d.Status("web").Probes, d.Kept("web").Retired; len(got)+len(kept) > 0 {
		t.Errorf("without a session: got %v, and %v is saved", got, kept)
	}
}
