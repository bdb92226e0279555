package zone_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestSerial(t *testing.T) {
	t.Parallel()
	m := func() *zone.Member {
		return &zone.Member{Name: "n", Addrs: addrs("10.0.0.1", "10.0.0.2"), Live: true, Tags: map[string]string{"a": "b"},
			Services: []zone.Service{{Name: "web", Port: 80, Weight: 7, Drain: true}, {Name: "api", Port: 81}}}
	}
	z := newZone(t, m())
	same := []struct {
		name string
		edit func(*zone.Member)
	}{
		{"nothing", func(*zone.Member) {}},
		{"order of addresses", func(m *zone.Member) { slices.Reverse(m.Addrs) }},
		{"an address in its IPv6 form", func(m *zone.Member) { m.Addrs[0] = netip.MustParseAddr("::ffff:10.0.0.1") }},
		{"order of services", func(m *zone.Member) { slices.Reverse(m.Services) }},
		{"the weight of a draining service", func(m *zone.Member) { m.Services[0].Weight = 9 }},
	}
	for _, tt := range same {
		n := m()
		tt.edit(n)
		if got := z.Update(adds(n)); got != z {
			t.Errorf("%s: a new zone with serial %d", tt.name, got.Serial())
		}
	}
	if got := z.Update([]zone.Change{{Name: "unknown"}}); got != z {
		t.Error("removing an unknown member made a new zone")
	}
	changed := []struct {
		name string
		edit func(*zone.Member)
	}{
		{"address", func(m *zone.Member) { m.Addrs[0] = netip.MustParseAddr("10.0.0.3") }},
		{"tag", func(m *zone.Member) { m.Tags["a"] = "c" }},
		{"port", func(m *zone.Member) { m.Services[1].Port++ }},
		{"no longer draining", func(m *zone.Member) { m.Services[0].Drain = false }},
		{"leaving", func(m *zone.Member) { m.Live = false }},
		{"serves the zone", func(m *zone.Member) { m.Nameserver = true }},
	}
	for _, tt := range changed {
		n := m()
		tt.edit(n)
		if got := z.Update(adds(n)); got.Serial() != z.Serial()+1 {
			t.Errorf("%s: serial %d after %d", tt.name, got.Serial(), z.Serial())
		}
	}
	// RFC 1982: serials wrap around.
	z, err := zone.New(zone.Config{Origin: "x", Serial: math.MaxUint32})
	if err != nil {
		t.Fatal(err)
	}
	if got := z.Update(adds(m())).Serial(); got != 1 {
		t.Errorf("after the largest serial: got %d, want 1", got)
	}
}

// TestUpdateEqualsRebuild: a zone after many updates answers like one built at once, and older
// generations do not change.
func TestUpdateEqualsRebuild(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	pick := func(from ...string) string { return from[rng.IntN(len(from))] }
	names := []string{"a", "A", "b", "B", "c.d", "C.d", "e", strings.Repeat("l", 70), cloudName, strings.ToUpper(cloudName), "f=g", "n1", "n2", "n3", "web1"}
	random := func(name string) *zone.Member {
		m := &zone.Member{Name: name, Addrs: addrs(fmt.Sprintf("10.0.0.%d", rng.IntN(6)), fmt.Sprintf("10.0.1.%d", rng.IntN(200))), Live: rng.IntN(4) > 0,
			Down: rng.IntN(6) == 0, Stale: rng.IntN(6) == 0, Nameserver: rng.IntN(3) == 0, Tags: map[string]string{}}
		for range rng.IntN(3) {
			m.Tags[pick("dc", "DC", "v")] = pick("1", "2", "x", "X", "", "1.2")
		}
		for range rng.IntN(3) {
			s := zone.Service{Name: pick("web", "Web", "api", "v1.web"), Port: uint16(rng.IntN(3)), Weight: uint16(rng.IntN(3)),
				Drain: rng.IntN(4) == 0, Critical: rng.IntN(4) == 0, KeepCritical: rng.IntN(2) == 0, Flapping: rng.IntN(4) == 0,
				Late: rng.IntN(2) == 0, Busy: rng.IntN(2) == 0,
				Tags: []string{pick("v1", "V1", "tcp"), pick("dc", "v2", "1.dc", "1.2.v")}}
			if rng.IntN(2) == 0 {
				s.Address = pick("10.0.0.1", "10.9.9.1", "fd00::9", "db.example.com", "DB.example.com.", "not a name")
			}
			m.Services = append(m.Services, s)
		}
		m.Flapping = rng.IntN(4) == 0
		return m
	}
	var questions []string
	for _, n := range []string{"a", "_x41", "b", "_x42", "c_x2ed", "c.d", "d", "e", "n1", "web1"} {
		questions = append(questions, n+".node.gossip", "ns-"+n+".gossip")
	}
	questions = append(questions, "gossip", "dc.tag.gossip", "v.tag.gossip", "web.service.gossip", "api.service.gossip", "_web._tcp.service.gossip",
		"1.dc.web.service.gossip", "2.v.1.dc.web.service.gossip", "v.1.dc.web.service.gossip", "_web._tcp.gossip", "_services._dns-sd._udp.gossip", "n1._web._tcp.gossip",
		"1.0.0.10.in-addr.arpa", "195.1.0.10.in-addr.arpa", "0.0.10.in-addr.arpa", "dc.web.service.gossip", "v1.web.service.gossip", "_web._v1.service.gossip", "0a090901.addr.gossip",
		"web.service.consul", "v1.web.service.consul", "a.node.consul", "0a090901.addr.consul", "1.dc.tag.gossip", "x.dc.tag.gossip", "2.v.tag.gossip")
	questions = append(questions, "1.2.v.tag.gossip", "1.2.v.web.service.gossip", "2.v.web.service.gossip")
	dump := func(z *zone.Zone) map[string]any {
		checkOrder(t, z)
		all := map[string]any{"problems": fmt.Sprint(z.Problems()), "members": z.Members()}
		for name, sets := range records(z) {
			all["record "+name] = sets
		}
		for _, r := range z.All()[1:] {
			checkOrder(t, r)
			for name, sets := range records(r) {
				all["record "+name] = sets
			}
		}
		for _, q := range questions {
			for text, qtype := range types {
				r := lookup(t, z, q, qtype)
				if r.Answer == nil || r.Answer.SOA == nil { // the serial may differ
					all[q+" "+text] = fmt.Sprint(r.Outcome, lines(r))
				}
			}
		}
		return all
	}
	empty, err := zone.New(zone.Config{Origin: "gossip.", Self: "web1", NodeTTL: 5 * time.Second, Alt: []string{"consul"}, Reverse: []netip.Prefix{
		netip.MustParsePrefix("10.0.0.0/24"), netip.MustParsePrefix("10.0.1.192/29")}})
	if err != nil {
		t.Fatal(err)
	}
	restated := func(old *zone.Member) *zone.Member {
		m := *old
		m.Services = slices.Clone(m.Services)
		for range len(m.Services) {
			s := &m.Services[rng.IntN(len(m.Services))]
			flag := []*bool{&s.Critical, &s.Drain, &s.Flapping, &s.KeepCritical, &s.Late, &s.Busy}[rng.IntN(6)]
			*flag, s.Priority, s.Port = !*flag, uint16(rng.IntN(2)), s.Port+uint16(rng.IntN(5)/4)
		}
		return &m
	}
	z, state := empty, map[string]*zone.Member{}
	for range 400 {
		before, want := z, dump(z)
		var changes []zone.Change
		for range 1 + rng.IntN(3) {
			c := zone.Change{Name: names[rng.IntN(len(names))]}
			if old := state[c.Name]; old != nil && rng.IntN(2) == 0 {
				c.Member = restated(old)
			} else if rng.IntN(3) > 0 {
				c.Member = random(c.Name)
			}
			changes = append(changes, c)
			if state[c.Name] = c.Member; c.Member == nil {
				delete(state, c.Name)
			}
		}
		z = z.Update(changes)
		checkDiff(t, before, z)
		for i, r := range z.All()[1:] {
			checkDiff(t, before.All()[1:][i], r)
		}
		var all []zone.Change
		order := slices.Sorted(maps.Keys(state))
		rng.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for _, name := range order {
			all = append(all, zone.Change{Name: name, Member: state[name]})
		}
		if got, fresh := dump(z), dump(empty.Update(all)); !reflect.DeepEqual(got, fresh) {
			for k := range fresh {
				if got[k] != fresh[k] {
					t.Errorf("%s: updated %v, rebuilt %v", k, got[k], fresh[k])
				}
			}
			t.FailNow()
		}
		if got := dump(before); !reflect.DeepEqual(got, want) {
			t.Fatal("an update changed the generation before it")
		}
	}
}

// TestStale: a stale member marks every answer that shows it and limits its TTL.
func TestStale(t *testing.T) {
	t.Parallel()
	z, err := zone.New(zone.Config{Origin: "gossip.", Self: "web1",
		NodeTTL: 60 * time.Second, ServiceTTL: 30 * time.Second, NegativeTTL: 2 * time.Second, Serial: 100})
	if err != nil {
		t.Fatal(err)
	}
	before := z.Update(adds(cluster()...))
	stale := *cluster()[0] // web1
	stale.Stale = true
	second := cluster()[1]
	second.Services[0].Priority = 0
	before = before.Update(adds(second))
	after := before.Update([]zone.Change{{Name: "web1", Member: &stale}})
	if after == before || after.Serial() != before.Serial()+1 {
		t.Fatal("becoming stale is no change")
	}
	if after.Update([]zone.Change{{Name: "web1", Member: &stale}}) != after {
		t.Error("staying stale is a change")
	}
	for _, tt := range []struct {
		question string
		stale    bool
		ttl      uint32 // without stale members
	}{
		{"web1.node.gossip. A", true, 60},
		{"web1.node.gossip. TXT", true, 60},
		{"web2.node.gossip. A", false, 60},
		{"web.service.gossip. A", true, 30},
		{"web.service.gossip. SRV", true, 30},
		{"web.service.gossip. AAAA", true, 30}, // only web2 has one, but web1's may be unknown
		{"us.dc.web.service.gossip. A", false, 30},
		{"eu.dc.web.service.gossip. A", true, 30},
		{"eu.dc.tag.gossip. A", true, 30},
		{"cache.service.gossip. A", false, 30},
	} {
		name, typ, _ := strings.Cut(tt.question, " ")
		was, is := lookup(t, before, name, types[typ]), lookup(t, after, name, types[typ])
		if is.Outcome != zone.Success || is.Answer.Len() != was.Answer.Len() {
			t.Errorf("%s: got %v, was %v", tt.question, lines(is), lines(was))
			continue
		}
		ttl := tt.ttl
		if tt.stale {
			ttl = zone.MaxStaleTTL
		}
		if is.Answer.Stale != tt.stale || is.Answer.TTL != ttl || was.Answer.Stale || was.Answer.TTL != tt.ttl {
			t.Errorf("%s: got stale %t, ttl %d; want %t, %d", tt.question, is.Answer.Stale, is.Answer.TTL, tt.stale, ttl)
		}
	}
	for _, srv := range lookup(t, after, "web.service.gossip.", zone.TypeSRV).Answer.SRV {
		if want := strings.HasPrefix(srv.Target.Name, "web1."); srv.Target.A.Stale != want || (srv.Target.A.TTL == zone.MaxStaleTTL) != want {
			t.Errorf("additional addresses of %s: %+v", srv.Target.Name, srv.Target.A)
		}
	}
}

// TestNodeLabel compares NodeLabel with the labels in a zone.
func TestNodeLabel(t *testing.T) {
	t.Parallel()
	names := []string{"Web-1", "web-1", "WEB-1", "db.1", "Solo"}
	for _, tt := range []struct{ name, want string }{
		{"web-1", "web-1"}, {"Web-1", "_x57eb-1"}, {"WEB-1", "_x57_x45_x42-1"}, {"db.1", "db_x2e1"}, {"Solo", "solo"},
	} {
		if got, ok := zone.NodeLabel(tt.name, names); !ok || got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
	// The rings of twemproxy depend on these labels, and must be equal in all versions.
	if got, ok := zone.NodeLabel(cloudName, nil); ok {
		t.Errorf("a long name: got %q", got)
	}
	if got, _ := zone.NodeLabel("Web-1", []string{"Web-1"}); got != "web-1" {
		t.Errorf("alone: got %q", got)
	}
}

func TestNamesThatDifferInCase(t *testing.T) {
	t.Parallel()
	member := func(name, addr string) *zone.Member {
		return &zone.Member{Name: name, Addrs: addrs(addr), Live: true, Services: []zone.Service{{Name: "web", Port: 80, Weight: 1}}}
	}
	check := func(z *zone.Zone, name string, want ...string) {
		t.Helper()
		if got := lines(lookup(t, z, name, zone.TypeA)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	z := newZone(t, member("Db", "10.0.0.1"))
	check(z, "db.node.gossip", "5 A 10.0.0.1")
	if p := z.Problems(); len(p) != 0 {
		t.Errorf("one name: problems %v", p)
	}
	// The lower-case name gets the label; the other has escaped capitals.
	z = z.Update(adds(member("db", "10.0.0.2"), member("DB", "10.0.0.3")))
	check(z, "db.node.gossip", "5 A 10.0.0.2")
	check(z, "_x44b.node.gossip", "5 A 10.0.0.1")
	check(z, "_x44_x42.node.gossip", "5 A 10.0.0.3")
	for _, s := range lookup(t, z, "web.service.gossip", zone.TypeSRV).Answer.SRV {
		check(z, s.Target.Name, fmt.Sprintf("5 A %v", s.Target.A.Addrs[0]))
	}
	if p := z.Problems(); len(p) != 2 || !strings.Contains(p[0].Text, `"DB" differs from "db" in case only`) {
		t.Errorf("problems %v", p)
	}
	// When that member leaves, the other gets the label.
	z = z.Update([]zone.Change{{Name: "db"}})
	check(z, "db.node.gossip", "5 A 10.0.0.3")
	check(z, "_x44b.node.gossip", "5 A 10.0.0.1")
	check(z, "_x44_x42.node.gossip")
	z = z.Update([]zone.Change{{Name: "DB"}, {Name: "Db"}})
	check(z, "db.node.gossip")
	if p := z.Problems(); len(p) != 0 {
		t.Errorf("none left: problems %v", p)
	}
}

// contents returns the records of a zone as text.
func contents(z *zone.Zone) string { return fmt.Sprint(records(z)) }

// Each field of a member or instance is in some answer, so its change must not be taken for none.
func TestEachFieldOfAMemberIsFollowed(t *testing.T) {
	t.Parallel()
	member := func() *zone.Member {
		m := live("a", "10.0.0.1",
			zone.Service{Name: "web", Port: 80, Weight: 1, Tags: []string{"v1"}},
			zone.Service{Name: "db", Port: 1, Address: "db.example", Resolved: addrs("10.9.9.1", "fd00::1")},
			zone.Service{Name: "sick", Port: 2, Critical: true},
			zone.Service{Name: "own", Port: 3, Address: "10.9.9.2"},
		)
		m.Tags = map[string]string{"dc": "eu"}
		return m
	}
	steady := live("b", "10.0.0.2", zone.Service{Name: "web", Port: 80})

	for name, edit := range map[string]func(*zone.Member){
		"name":                      func(m *zone.Member) { m.Services[0].Name = "www" },
		"address":                   func(m *zone.Member) { m.Services[0].Address = "10.9.9.3" },
		"port":                      func(m *zone.Member) { m.Services[0].Port = 0 },
		"weight":                    func(m *zone.Member) { m.Services[0].Weight = 2 },
		"share":                     func(m *zone.Member) { m.Services[0].Share = 100_000 },
		"priority":                  func(m *zone.Member) { m.Services[0].Priority = 1 },
		"critical":                  func(m *zone.Member) { m.Services[0].Critical = true },
		"drain":                     func(m *zone.Member) { m.Services[0].Drain = true },
		"flapping":                  func(m *zone.Member) { m.Services[0].Flapping = true },
		"tags":                      func(m *zone.Member) { m.Services[0].Tags = []string{"v2"} },
		"resolved IPv4":             func(m *zone.Member) { m.Services[1].Resolved = addrs("10.9.9.4", "fd00::1") },
		"resolved IPv6":             func(m *zone.Member) { m.Services[1].Resolved = addrs("10.9.9.1", "fd00::2") },
		"keep critical":             func(m *zone.Member) { m.Services[2].KeepCritical = true },
		"drain with an own address": func(m *zone.Member) { m.Services[3].Drain = true },
		"one service less":          func(m *zone.Member) { m.Services = m.Services[:3] },
		"member: IPv6":              func(m *zone.Member) { m.Addrs = addrs("10.0.0.1", "fd00::a") },
		"member: flapping":          func(m *zone.Member) { m.Flapping = true },
		"member: stale":             func(m *zone.Member) { m.Stale = true },
		"member: down":              func(m *zone.Member) { m.Down = true },
	} {
		changed := member()
		edit(changed)
		before, want := newZone(t, member(), steady), newZone(t, changed, steady)
		if contents(before) == contents(want) {
			t.Errorf("%s: no record shows it", name)
		}

		after := before.Update(adds(changed))
		if got := contents(after); got != contents(want) {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, contents(want))
		}
		if got := contents(after.Update(adds(member()))); got != contents(before) {
			t.Errorf("%s, undone:\ngot  %s\nwant %s", name, got, contents(before))
		}
	}
}

// Each history must end with the zone that its last members give at once.
func TestUpdatesThatDependOnEarlierOnes(t *testing.T) {
	t.Parallel()
	web := zone.Service{Name: "web", Port: 80}
	otherPort := zone.Service{Name: "web", Port: 81}
	critical := zone.Service{Name: "web", Port: 80, Critical: true}
	elsewhere := zone.Service{Name: "web", Port: 80, Address: "10.9.9.9"}
	v1, v2 := web, web
	v1.Tags, v2.Tags = []string{"v1"}, []string{"v2"}
	drained := func(s zone.Service) zone.Service {
		s.Drain = true
		return s
	}
	a := func(services ...zone.Service) *zone.Member { return live("a", "10.0.0.1", services...) }
	capital := func(services ...zone.Service) *zone.Member { return live("A", "10.0.0.2", services...) }
	leaving, down := a(web), a(web)
	leaving.Live, down.Down = false, true
	leaving.Addrs, leaving.Tags = nil, map[string]string{"dc": "eu"}
	down.Tags = leaving.Tags
	long := strings.Repeat("n", 64)

	for name, history := range map[string][][]*zone.Member{
		"an instance becomes like another": {
			{a(web), live("b", "10.0.0.2", otherPort)}, {live("b", "10.0.0.2", web)},
		},
		"a leaving member goes down":     {{leaving}, {down}},
		"two tags exchange their states": {{a(v1, drained(v2))}, {a(drained(v1), v2)}},
		"a member with a long name fails a check": {
			{live(long, "10.0.0.1", web)}, {live(long, "10.0.0.1", critical)},
		},
		"it fails a check before it loses its label": {{capital(web)}, {capital(critical)}, {a()}},
		"a member loses its label":                   {{capital(elsewhere)}, {a()}},
	} {
		z := newZone(t)
		for n, members := range history {
			z = z.Update(adds(members...))
			if got, want := contents(z), contents(newZone(t, latest(history[:n+1])...)); got != want {
				t.Errorf("%s, step %d:\ngot  %s\nwant %s", name, n, got, want)
			}
		}
	}
}

// latest returns the last version of each member, ordered by name.
func latest(history [][]*zone.Member) []*zone.Member {
	byName := map[string]*zone.Member{}
	for _, m := range slices.Concat(history...) {
		byName[m.Name] = m
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *zone.Member) int { return strings.Compare(a.Name, b.Name) })
}

// A member that takes over a label must not return to the state that it had when it lost the label.
func TestStateChangeDuringALabelConflict(t *testing.T) {
	t.Parallel()
	z := newZone(t, live("a", "10.0.0.1"), live("A", "10.0.0.2", zone.Service{Name: "web"}))
	z = z.Update(adds(live("A", "10.0.0.2", zone.Service{Name: "web", Critical: true})))

	// The second time shows that the first has not changed the earlier generation.
	for range 2 {
		checkAnswers(t, z.Update([]zone.Change{{Name: "a"}}), map[string]string{
			"a.node.gossip A":      "5 A 10.0.0.2",
			"web.service.gossip A": "nodata",
		})
	}
}

func TestLabelConflictLeavesNoTrace(t *testing.T) {
	t.Parallel()
	steady := live("b", "10.0.0.3", zone.Service{Name: "web", Port: 80})
	for name, edit := range map[string]func(*zone.Member){
		"tags":        func(m *zone.Member) { m.Tags = map[string]string{"dc": "eu"} },
		"name server": func(m *zone.Member) { m.Nameserver = true },
		"leaving":     func(m *zone.Member) { m.Live = false },
		"down":        func(m *zone.Member) { m.Down, m.Tags = true, map[string]string{"dc": "eu"} },
		"flapping":    func(m *zone.Member) { m.Flapping = true },
		"stale":       func(m *zone.Member) { m.Stale = true },
	} {
		m := live("A", "10.0.0.2", zone.Service{Name: "web", Port: 80})
		edit(m)
		before := newZone(t, m, steady)

		after := before.Update(adds(live("a", "10.0.0.1"))).Update([]zone.Change{{Name: "a"}})
		if got, want := contents(after), contents(before); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, want)
		}
	}
}

// Being stale only shortens a TTL. It also applies to the own addresses of instances.
func TestTTLOfStaleRecords(t *testing.T) {
	t.Parallel()
	m := live("a", "10.0.0.1",
		zone.Service{Name: "web", Address: "10.9.9.9"}, zone.Service{Name: "web", Address: "fd00::9"})
	m.Addrs, m.Stale = addrs("10.0.0.1", "fd00::1"), true

	for ttl, want := range map[time.Duration]string{time.Second: "1", time.Minute: "5"} {
		checkAnswers(t, configured(t, zone.Config{NodeTTL: ttl, ServiceTTL: ttl}, m), map[string]string{
			"a.node.gossip AAAA":     want + " AAAA fd00::1 (stale)",
			"a.node.gossip A":        want + " A 10.0.0.1 (stale)",
			"web.service.gossip A":   want + " A 10.9.9.9 (stale)",
			"0a090909.addr.gossip A": want + " A 10.9.9.9 (stale)",
		})
	}
}

func TestStayingDownIsNoChange(t *testing.T) {
	t.Parallel()
	m := live("a", "10.0.0.1", zone.Service{Name: "web", Port: 80})
	m.Down, m.Stale = true, true

	z := newZone(t, m)
	if next := z.Update(adds(m)); next != z {
		t.Errorf("the serial grew to %d", next.Serial())
	}
}
