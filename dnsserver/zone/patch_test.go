package zone

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestPatchedSetsAreLikeNew compares patched record sets with sets built from scratch, over random
// small changes.
func TestPatchedSetsAreLikeNew(t *testing.T) {
	if testing.Short() {
		t.Skip("tries many cases")
	}
	t.Parallel()
	rng := rand.New(rand.NewPCG(9, 10))
	empty, err := New(Config{Origin: "gossip."})
	if err != nil {
		t.Fatal(err)
	}
	random := func(i int) *Member {
		m := &Member{Name: fmt.Sprint("n", i), Live: rng.IntN(8) > 0, Down: rng.IntN(20) == 0, Stale: rng.IntN(200) == 0,
			Tags: map[string]string{"env": "prod"}}
		addr := rng.IntN(100_000)
		if rng.IntN(300) == 0 {
			addr = i % 3 // shared by some
		}
		m.Addrs = []netip.Addr{netip.AddrFrom4([4]byte{10, byte(addr >> 16), byte(addr >> 8), byte(addr)})}
		if rng.IntN(2) == 0 {
			m.Addrs = append(m.Addrs, netip.AddrFrom16([16]byte{0: 0xfd, 13: byte(addr >> 16), 14: byte(addr >> 8), 15: byte(addr)}))
		}
		weight := uint16(rng.IntN(200))
		if rng.IntN(300) == 0 {
			weight = 1000
		}
		for range 1 + rng.IntN(2) {
			s := Service{Name: "web", Port: uint16(rng.IntN(20)), Weight: weight, Priority: uint16(rng.IntN(3)), Drain: rng.IntN(9) == 0,
				Critical: rng.IntN(9) == 0, KeepCritical: rng.IntN(2) == 0, Tags: []string{"v1", "v2", "v3"}[:rng.IntN(4)]}
			if rng.IntN(20) == 0 {
				s.Address = fmt.Sprint("10.9.9.", rng.IntN(100))
			}
			m.Services = append(m.Services, s)
		}
		m.Flapping = rng.IntN(20) == 0
		return m
	}
	const size = 150
	state := map[string]*Member{}
	var all []Change
	for i := range size {
		m := random(i)
		state[m.Name] = m
		all = append(all, Change{m.Name, m})
	}
	z := empty.Update(all)
	questions := []struct {
		name  string
		types []Type
	}{
		{"web.service.gossip", []Type{TypeA, TypeAAAA, TypeSRV}},
		{"prod.env.tag.gossip", []Type{TypeA, TypeAAAA}},
		{"prod.env.web.service.gossip", []Type{TypeA, TypeSRV}},
		{"v1.web.service.gossip", []Type{TypeA, TypeSRV}},
	}
	sorted := func(z *Zone, name string, qtype Type) string {
		wire, err := ParseName(name)
		if err != nil {
			t.Fatal(err)
		}
		set := z.Lookup(wire, qtype).Answer
		if set == nil {
			return "none"
		}
		var lines []string
		for _, a := range set.Addrs {
			lines = append(lines, a.String())
		}
		priority := uint16(0)
		for _, s := range set.SRV {
			if s.Priority < priority {
				t.Fatalf("%s: priorities are out of order", name)
			}
			priority = s.Priority
			lines = append(lines, fmt.Sprint(s.Priority, s.Weight, s.Port, s.Target.Name, s.Target.A.Addrs, s.member))
		}
		slices.Sort(lines)
		return fmt.Sprint(set.TTL, set.Stale, strings.Join(lines, " "))
	}
	patched := 0
	for round := range 1500 {
		var changes []Change
		for range 1 + rng.IntN(3) {
			m := random(rng.IntN(size))
			c := Change{m.Name, m}
			if rng.IntN(10) == 0 {
				c.Member = nil
			}
			changes = append(changes, c)
			if state[c.Name] = c.Member; c.Member == nil {
				delete(state, c.Name)
			}
		}
		z = z.Update(changes)
		if round%(1+rng.IntN(4)) != 0 {
			continue // leave the sets of this generation unbuilt
		}
		all = all[:0]
		order := slices.Sorted(maps.Keys(state))
		rng.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
		for _, name := range order {
			all = append(all, Change{name, state[name]})
		}
		fresh := empty.Update(all)
		n, _ := z.names.get([]byte(key("web", serviceLabel)))
		if n.source.(*group).a.base.Load().patched() != nil {
			patched++
		}
		for _, q := range questions {
			for _, qtype := range q.types {
				if got, want := sorted(z, q.name, qtype), sorted(fresh, q.name, qtype); got != want {
					t.Fatalf("round %d, %s %d:\ngot  %s\nwant %s", round, q.name, qtype, got, want)
				}
			}
		}
	}
	if patched < 100 {
		t.Errorf("only %d sets were made from earlier ones", patched)
	}
}

// describe returns all that answers show of a record set. The order of records counts only as far as
// the server keeps it.
func describe(set *RRset) string {
	if set == nil {
		return "none"
	}

	var records []string
	var priorities []uint16
	for _, a := range set.Addrs {
		records = append(records, a.String())
	}
	for _, rr := range set.SRV {
		records = append(records, fmt.Sprintf("%d/%d/%d/%s", rr.Priority, rr.Weight, rr.Port, rr.Target.Name))
		priorities = append(priorities, rr.Priority)
	}
	if set.Order == OrderRandom {
		slices.Sort(records)
	}
	return fmt.Sprint(set.TTL, set.Stale, set.Order, set.Answers, set.Weights, set.Members, priorities, records)
}

// largeService returns enough members of the service web that its record sets are patched.
func largeService(edit func(n int, m *Member)) []Change {
	var changes []Change
	for n := range minPatchSize + 6 {
		m := &Member{
			Live: true,
			Addrs: []netip.Addr{
				netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}), netip.AddrFrom16([16]byte{0: 0xfd, 15: byte(n)}),
			},
			Services: []Service{{Name: "web", Port: 80, Weight: 100}},
		}
		edit(n, m)
		changes = append(changes, Change{fmt.Sprintf("n%02d", n), m})
	}
	return changes
}

// webAnswers describes the record sets of the service web, and so builds them.
func webAnswers(z *Zone) (sets [3]string) {
	for i, t := range []Type{TypeA, TypeAAAA, TypeSRV} {
		sets[i] = describe(z.Lookup([]byte("\x03web\x07service\x06gossip\x00"), t).Answer)
	}
	return sets
}

// A change of few members can affect the records of all others. After such a change, and after it
// is undone, a large service must answer like one that was built from scratch.
func TestLargeServiceFollowsSmallChanges(t *testing.T) {
	t.Parallel()
	const half = (minPatchSize + 6) / 2
	drain := func(m *Member) { m.Services[0].Drain = true }
	ownAddress := func(m *Member) { m.Services[0].Address = "10.9.9.9" }
	backup := func(m *Member) { m.Services[0].Priority = 1 }
	flap := func(m *Member) { m.Flapping = true }
	keep := func(m *Member) { m.Services[0].Critical, m.Services[0].KeepCritical = true, true }

	for name, tt := range map[string]struct {
		cfg        Config
		others     int // so many of the last members get the state background
		background func(*Member)
		changed    int // so many of the first members get the change; 0 means 1
		change     func(*Member)
	}{
		"one drains":                            {change: drain},
		"one becomes a backup":                  {change: backup},
		"one returns before the backups":        {others: half, background: backup, change: drain},
		"one becomes stale":                     {change: func(m *Member) { m.Stale = true }},
		"one rescales the weights":              {change: func(m *Member) { m.Services[0].Weight = 1000 }},
		"one shares the address of a member":    {change: func(m *Member) { m.Addrs[0] = m.Addrs[0].Next() }},
		"one shares the address of an instance": {others: 1, background: ownAddress, change: ownAddress},
		"most begin to flap":                    {others: half, background: flap, change: flap},
		"only backups remain":                   {others: 2*half - 1, background: backup, change: drain},
		"only critical instances remain":        {others: 2*half - 1, background: keep, change: drain},
		"too many change at once":               {changed: maxEdits + 2, change: drain},
		"the order is stable":                   {cfg: Config{Order: OrderStable}, change: drain},
		"the order is by distance":              {cfg: Config{Order: OrderNearest}, change: drain},
		"answers are limited":                   {cfg: Config{Answers: 3}, change: drain},
	} {
		members := func(changed int) []Change {
			return largeService(func(n int, m *Member) {
				if n >= 2*half-tt.others {
					tt.background(m)
				}
				if n < changed {
					tt.change(m)
				}
			})
		}
		tt.cfg.Origin, tt.cfg.ServiceTTL = "gossip.", time.Minute
		empty, err := New(tt.cfg)
		if err != nil {
			t.Fatal(err)
		}

		z := empty.Update(members(0))
		before := webAnswers(z)
		after := members(max(tt.changed, 1))
		z = z.Update(after)
		if got, want := webAnswers(z), webAnswers(empty.Update(after)); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, want)
		}
		if got := webAnswers(z.Update(members(0))); got != before {
			t.Errorf("%s, undone:\ngot  %s\nwant %s", name, got, before)
		}
	}
}

func TestLargeServiceCollectsChangesBetweenQueries(t *testing.T) {
	t.Parallel()
	empty, err := New(Config{Origin: "gossip."})
	if err != nil {
		t.Fatal(err)
	}
	queried := empty.Update(largeService(func(int, *Member) {}))
	webAnswers(queried)

	for _, updates := range []int{2, maxEdits + 2} {
		moved := largeService(func(n int, m *Member) {
			if n < updates {
				m.Services[0].Address = fmt.Sprint("10.9.9.", n)
			}
		})
		z := queried
		for n := range updates {
			z = z.Update(moved[n : n+1])
		}
		if got, want := webAnswers(z), webAnswers(empty.Update(moved)); got != want {
			t.Errorf("after %d updates:\ngot  %s\nwant %s", updates, got, want)
		}
	}
}

func TestMemberLeavesAndJoinsALargeService(t *testing.T) {
	t.Parallel()
	empty, err := New(Config{Origin: "gossip."})
	if err != nil {
		t.Fatal(err)
	}
	all := largeService(func(int, *Member) {})
	z := empty.Update(all)
	before := webAnswers(z)

	z = z.Update([]Change{{Name: all[0].Name}})
	if got, want := webAnswers(z), webAnswers(empty.Update(all[1:])); got != want {
		t.Errorf("after the leave:\ngot  %s\nwant %s", got, want)
	}
	if got := webAnswers(z.Update(all[:1])); got != before {
		t.Errorf("after the join:\ngot  %s\nwant %s", got, before)
	}
}
