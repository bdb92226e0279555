package zone_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

// TestSpellings: services whose names differ only in case are one service, with a problem for each
// spelling, also of members that are down.
func TestSpellings(t *testing.T) {
	t.Parallel()
	member := func(name string, live bool, services ...string) *zone.Member {
		m := &zone.Member{Name: name, Live: live, Tags: map[string]string{"dc": "eu"}}
		for i, s := range services {
			m.Services = append(m.Services, zone.Service{Name: s, Port: uint16(80 + i)})
		}
		return m
	}
	long := strings.Repeat("L", 63)
	z := newZone(t)
	for _, step := range []struct {
		change *zone.Member
		gone   string
		want   []string // member: name
	}{
		{change: member("a", true, "Web")},
		{change: member("b", true, "Web", "api")},
		{change: member("c", true, "WEB"), want: []string{`a: "Web" differs from "WEB"`}},
		{change: member("d", true, "web"), want: []string{`a: "Web" differs from "web"`, `c: "WEB" differs from "web"`}},
		{change: member("a", true, "web"), want: []string{`b: "Web" differs from "web"`, `c: "WEB" differs from "web"`}},
		{change: member("c", false, "WEB"), want: []string{`b: "Web" differs from "web"`, `c: "WEB" differs from "web"`}},
		{gone: "c", want: []string{`b: "Web" differs from "web"`}},
		{change: member("b", true, "API", "api"), want: []string{`b: "API" differs from "api"`}},
		{gone: "b"},
		{change: member("e", true, long, strings.ToLower(long)), want: []string{`e: "` + long + `" differs from "` + strings.ToLower(long) + `"`}},
		{gone: "e"},
	} {
		if step.gone != "" {
			z = z.Update([]zone.Change{{Name: step.gone}})
		} else {
			z = z.Update(adds(step.change))
		}
		var got []string
		for _, p := range z.Problems() {
			text, ok := strings.CutPrefix(p.Text, "service name ")
			text, rest, cut := strings.Cut(text, " in case only: both are found as ")
			if !ok || !cut || !strings.Contains(rest, ".service.gossip.;") {
				t.Errorf("says %q", p.Text)
			}
			got = append(got, p.Member+": "+text)
		}
		if !slices.Equal(got, step.want) {
			t.Errorf("after %+v%s: problems %q, want %q", step.change, step.gone, got, step.want)
		}
	}
}

func TestNamesWithoutLabel(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("a", 64)
	z := newZone(t, &zone.Member{Name: long, Addrs: addrs("10.0.0.1"), Live: true, Tags: map[string]string{"k": long},
		Services: []zone.Service{{Name: "web", Port: 80}, {Name: long, Port: 81}}})
	if got := lines(lookup(t, z, "web.service.gossip", zone.TypeA)); !slices.Equal(got, []string{"0 A 10.0.0.1"}) {
		t.Errorf("A: got %q", got)
	}
	checkAnswers(t, z, map[string]string{"web.service.gossip SRV": "0 SRV 0 256 80 " + zone.MemberLabel(long) + ".node.gossip."})
	if p := z.Problems(); len(p) != 1 || !strings.HasPrefix(p[0].Text, "service name") {
		t.Errorf("problems %v", p)
	}
	if z = z.Update([]zone.Change{{Name: long}}); len(z.Problems()) != 0 || lookup(t, z, "web.service.gossip", zone.TypeA).Outcome != zone.NXDomain {
		t.Errorf("after it went: problems %v", z.Problems())
	}
}
