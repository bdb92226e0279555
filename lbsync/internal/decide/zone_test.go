package decide_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// zoned is reported for a load balancer in the zone east. The members a, b and u are in a zone of
// that name, and all others in west. Each instance has the minimum.
func zoned(members, minimum string) decide.View {
	view := reported(members, "")
	view.Zone = "east"
	view.Facts["web"] = decide.Facts{Gen: ^uint64(0)} // sessions are unknown, so drains last
	for n := range view.Members {
		m := &view.Members[n]
		m.Tags = map[string]string{service.TagZone: "west"}
		if strings.Contains("abu", m.Name[:1]) {
			m.Tags[service.TagZone] = "east"
		}
		for i := range m.Registered {
			m.Registered[i].Meta = map[string]string{service.MetaPreferZone: minimum}
		}
	}
	return view
}

// places formats the servers as "a+drain x/1* y*". A number is the level of a backup, and a star
// means OtherZone.
func places(s pool.Service) string {
	words := strings.Fields(set(s))
	for i, srv := range s.Servers {
		if srv.Backup {
			words[i] += fmt.Sprint("/", srv.Level)
		}
		if srv.OtherZone {
			words[i] += "*"
		}
	}
	return strings.Join(words, " ")
}

func withoutBackups(s *config.Service) { s.Spec.NoBackups = true }

func TestOwnZoneFirst(t *testing.T) {
	t.Parallel()
	type step struct{ members, want string }
	for name, tt := range map[string]struct {
		minimum string
		guard   config.Guard
		with    setting
		steps   []step
	}{
		"an update of the only instance keeps the flags": {minimum: "1", steps: []step{
			{"a x y", "a x/1* y/1*"}, {"a+drain x y", "a+drain x* y*"}, {"a=critical x y z", "a+drain x* y* z*"}, {"a x y z", "a x/1* y/1* z/1*"},
		}},
		"so does an update in another zone": {minimum: "1", steps: []step{
			{"a x y", "a x/1* y/1*"}, {"a x+drain y", "a x+drain/1* y/1*"}, {"a+drain x+drain y", "a+drain x+drain/1* y*"},
		}},
		"so does a dead host": {minimum: "1", steps: []step{
			{"a x y", "a x/1* y/1*"}, {"a=held x y", "a x/1* y/1*"}, {"a=failed x y", "x* y*"}, {"a x y", "a x/1* y/1*"},
		}},
		"so does flapping": {minimum: "1", steps: []step{{"a x y", "a x/1* y/1*"}, {"a=flapping x y", "a+drain x* y*"}}},
		"a zone without an instance has no flags": {minimum: "1", steps: []step{
			{"x y", "x y"}, {"a x y", "a x/1* y/1*"}, {"a=left x y", "a+drain x y"},
		}},
		"falling below the minimum, and returning": {minimum: "2", steps: []step{
			{"a b x", "a b x/1*"}, {"a b=critical x", "a b+drain x"}, {"a=critical b=critical x", "a+drain b+drain x"}, {"a b x", "a b x/1*"},
		}},
		"a server in failed_grace follows its zone": {minimum: "2", guard: graceful, steps: []step{
			{"a x y", "a x y"}, {"a b x y=failed", "a b x/1* y/1*"}, {"a b+drain x y=failed", "a b+drain x y"},
		}},
		"a backup is a third level": {minimum: "1", steps: []step{
			{"a b/1 x", "a b/2 x/1*"}, {"a+drain b/1 x", "a+drain b/1 x"},
		}},
		"a zone of another site is not the own one": {minimum: "1", with: failsOver, steps: []step{
			{"a u.us/1 x", "a u.us/2 x/1*"}, {"a+drain u.us/1 x", "a+drain u.us/1 x"}, {"a/1 u.us v.us x/1", "a/1 u.us v.us x/1"},
		}},
		"a ring ignores the key":      {minimum: "1", with: onRing, steps: []step{{"a x", "a x"}}},
		"so does nginx with a hash":   {minimum: "1", with: withoutBackups, steps: []step{{"a x", "a x"}}},
		"an invalid value is ignored": {minimum: "yes", steps: []step{{"a x", "a x"}}},
	} {
		t.Run(name, func(t *testing.T) {
			services := web(cmp.Or(tt.guard, lax))
			if tt.with != nil {
				tt.with(&services[0])
			}
			d := decide.New(services, nil)
			for n, s := range tt.steps {
				d.Step(start.Add(time.Duration(n)*time.Second), zoned(s.members, tt.minimum), true)
				if got := places(d.Status("web").Service); got != s.want {
					t.Fatalf("%s: got %q, want %q", s.members, got, s.want)
				}
				d = restart(t, d, services)
				if got := places(d.Known()[0].Service); got != s.want {
					t.Fatalf("%s: the saved state has %q, want %q", s.members, got, s.want)
				}
			}
		})
	}
}

func TestSettledServiceFollowsTheZoneOfItsHost(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), nil)
	view := zoned("a x", "1")
	for _, step := range [][2]string{{"east", "a x/1*"}, {"west", "a/1* x"}, {"", "a x"}} {
		view.Zone = step[0]
		for range 4 { // until the service is settled
			d.Step(start, view, true)
		}
		if st := d.Status("web"); places(st.Service) != step[1] || !st.Repeated {
			t.Errorf("zone %q: got %q, want %q; skipped: %v", step[0], places(st.Service), step[1], st.Repeated)
		}
	}
}

func TestWhyNamesTheZone(t *testing.T) {
	t.Parallel()
	d := decide.New(web(lax), nil)
	for range 2 {
		d.Step(start, zoned("a x", "1"), true)
	}
	if why, _ := d.Why("web", "x"); why.In || !strings.Contains(why.Rule, "the zone of this load balancer has enough instances") {
		t.Errorf("got %+v", why)
	}
}

// The sessions of a primary are closed if a server that was critical replaces it.
func TestLoneServerOfTheOwnZoneIsNoPrimary(t *testing.T) {
	t.Parallel()
	services := web(lax)
	services[0].TCP = true
	d := decide.New(services, nil)
	for _, members := range []string{"a b=critical x y", "a=critical b x y", "a=critical b=critical x y"} {
		d.Step(start, zoned(members, "1"), true)
		if roles := d.Kept("web").Roles; roles.Primary.Name != "" || len(d.Status("web").Service.Fenced) > 0 {
			t.Errorf("%s: got %+v", members, roles)
		}
	}
}

func TestOtherZonesAllowTheBypassOfTheOwnOne(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ members, silent, bypassed string }{
		{"a x y", "a", "a"},
		{"a b x y", "a", "a"},
		{"a b x y", "a b", "a b"},
		{"a b x", "a b", ""},
		{"a x/1", "a", ""},
		{"a x y", "x", "x"},
	} {
		d := decide.New(web(graceful), nil)
		view := zoned(tt.members, "1")
		d.Step(start, view, true)

		silent := suspicion{suspects: tt.silent, silent: tt.silent}.view()
		view.Suspects, view.Unanswered = silent.Suspects, silent.Unanswered
		view.Bypass = silent.Bypass
		d.Step(start, view, true)
		st := d.Status("web")
		lacksPeers := slices.ContainsFunc(st.Tests, func(test decide.PortTest) bool { return len(test.Peers) == 0 })
		if got := strings.Join(st.Service.Bypassed, " "); got != tt.bypassed || (got != "" && lacksPeers) {
			t.Errorf("%+v: %q are bypassed, with the tests %v", tt, got, st.Tests)
		}
	}
}
