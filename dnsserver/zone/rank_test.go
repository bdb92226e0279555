package zone_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

// TestRanks: which of two instances are in answers, by their state.
func TestRanks(t *testing.T) {
	t.Parallel()
	states := map[string]func(*zone.Member){
		"alive":    func(*zone.Member) {},
		"flapping": func(m *zone.Member) { m.Flapping = true },
		"stale":    func(m *zone.Member) { m.Stale = true },
		"critical": func(m *zone.Member) { m.Services[0].Critical = true },
		"kept":     func(m *zone.Member) { m.Services[0].Critical, m.Services[0].KeepCritical = true, true },
		"drain":    func(m *zone.Member) { m.Services[0].Drain = true },
		"down":     func(m *zone.Member) { m.Down = true },
	}
	for _, tt := range []struct{ a, b, want string }{
		{"alive", "alive", "ab"}, {"alive", "flapping", "a"}, {"alive", "stale", "ab"}, {"alive", "critical", "a"}, {"alive", "drain", "a"},
		{"flapping", "flapping", "ab"}, {"flapping", "stale", "b"}, {"flapping", "critical", "a"}, {"flapping", "down", "a"},
		{"stale", "critical", "a"}, {"critical", "critical", ""}, {"critical", "drain", ""}, {"critical", "down", ""}, {"drain", "drain", ""},
		{"kept", "kept", "ab"}, {"kept", "critical", "a"}, {"kept", "flapping", "b"}, {"kept", "stale", "b"},
	} {
		var members []*zone.Member
		for i, state := range []string{tt.a, tt.b} {
			m := &zone.Member{Name: string(rune('a' + i)), Addrs: addrs(fmt.Sprintf("10.0.0.%d", i+1)), Live: true,
				Services: []zone.Service{{Name: "web", Port: 80}}}
			states[state](m)
			members = append(members, m)
		}
		for range 2 {
			got := ""
			if set := lookup(t, newZone(t, members...), "web.service.gossip", zone.TypeSRV).Answer; set != nil {
				for i := range set.Len() {
					got += set.Member(i)
				}
			}
			if got != tt.want {
				t.Errorf("%s and %s: got %q, want %q", tt.a, tt.b, got, tt.want)
			}
			slices.Reverse(members)
		}
	}
}

// Address records have only the best priority that can serve. SRV records also have the backups.
func TestRanksWithPriorities(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		instances      string // of the members a, b, ...: steady, busy, flapping, late or kept, and the priority
		addresses, srv string
	}{
		{"s2 s1 s3", "b", "bac"},
		{"f0 s1", "a", "ab"},
		{"f0 f0 s0", "abc", "abc"},
		{"f0 f0 s0 s0", "cd", "cd"},
		{"f0 s1 f1", "a", "ab"},
		{"s0 f1 f1 s1", "a", "abcd"},
		{"k0 f0", "b", "b"},
		{"k0 s1", "b", "b"},
		{"k0 k1", "a", "ab"},
		{"k2 k1", "b", "ba"},
		{"l0 b0", "ab", "ab"},
		{"l0 b0 b0", "bc", "bc"},
		{"l0 l0 s0", "c", "c"},
		{"l0 l0 s0 b1", "c", "cd"},
		{"l0 l0 l0 s0 b0", "abcde", "abcde"},
		{"l0 l0 b0 k0", "abc", "abc"},
		{"l0 b0 f0", "b", "b"},
		{"l0 l0 b1", "c", "c"},
		{"s0 l1 l1 b1", "a", "abcd"},
		{"l0 k0", "ab", "ab"},
	} {
		var members []*zone.Member
		for n, word := range strings.Fields(tt.instances) {
			members = append(members, live(string(rune('a'+n)), fmt.Sprint("10.0.0.", n), zone.Service{
				Name: "web", Port: 80, Priority: uint16(word[1] - '0'),
				Flapping: word[0] == 'f', Late: word[0] == 'l', Busy: word[0] == 'b',
				Critical: word[0] == 'k' || word[0] == 'l', KeepCritical: true,
			}))
		}
		z := configured(t, zone.Config{Order: zone.OrderNearest}, members...)

		for qtype, want := range map[zone.Type]string{zone.TypeA: tt.addresses, zone.TypeSRV: tt.srv} {
			set := lookup(t, z, "web.service.gossip", qtype).Answer
			got := ""
			for i := range set.Len() {
				got += set.Member(i)
			}
			if got != want {
				t.Errorf("%s, type %d: got %q, want %q", tt.instances, qtype, got, want)
			}
		}
	}
}

func TestActiveNameHasNoUnusedBackups(t *testing.T) {
	t.Parallel()
	first := zone.Service{Name: "web", Port: 80}
	backup := zone.Service{Name: "web", Port: 81, Priority: 1}
	last := zone.Service{Name: "web", Port: 82, Priority: 2}
	critical := zone.Service{Name: "web", Port: 80, Critical: true}
	portless := zone.Service{Name: "web"}

	for name, tt := range map[string]struct {
		instances []zone.Service
		want      []uint16
	}{
		"no backup":                  {[]zone.Service{first}, []uint16{80}},
		"backups wait":               {[]zone.Service{first, backup, last}, []uint16{80}},
		"the best backup takes over": {[]zone.Service{critical, backup, last}, []uint16{81}},
		"the first has no record":    {[]zone.Service{portless, backup, last}, []uint16{81}},
	} {
		z := newZone(t, live("a", "10.0.0.1", tt.instances...))
		var got []uint16
		for _, rr := range lookup(t, z, "_active._web._tcp.service.gossip", zone.TypeSRV).Answer.SRV {
			got = append(got, rr.Port)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got the ports %v, want %v", name, got, tt.want)
		}
	}
}
