package zone

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"
)

// TestDiffRRset: applying the difference to the old set gives the new one.
func TestDiffRRset(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		var old []int
		for i := range rng.IntN(60) {
			old = append(old, i)
		}
		now := slices.Clone(old)
		for range rng.IntN(4) { // as patched does, in member order, or everything otherwise
			switch i := rng.IntN(len(now) + 1); rng.IntN(6) {
			case 0:
				now = slices.Insert(now, i, 100+rng.IntN(100))
			case 1:
				now = append(now, 100+rng.IntN(100))
			case 2:
				if i < len(now) {
					now[i] = now[len(now)-1]
					now = now[:len(now)-1]
				}
			case 3:
				if i < len(now) {
					now = slices.Delete(now, i, i+1)
				}
			case 4:
				if i < len(now) {
					now[i] = rng.IntN(100)
				}
			case 5:
				rng.Shuffle(len(now), func(a, b int) { now[a], now[b] = now[b], now[a] })
			}
		}
		if len(slices.Compact(slices.Sorted(slices.Values(now)))) < len(now) {
			continue // record sets have no duplicates
		}
		gone, added := diffRRset(ports(old), ports(now))
		set := func(list []int) map[int]bool {
			m := map[int]bool{}
			for _, v := range list {
				m[v] = true
			}
			return m
		}
		got, before, after := set(old), set(old), set(now)
		for i := range gone.Len() {
			port := int(gone.SRV[i].Port)
			if !got[port] || after[port] {
				t.Fatalf("%v to %v: %d is said to be gone", old, now, port)
			}
			delete(got, port)
		}
		for i := range added.Len() {
			port := int(added.SRV[i].Port)
			if before[port] {
				t.Fatalf("%v to %v: %d is said to be new", old, now, port)
			}
			got[port] = true
		}
		if !maps.Equal(got, after) {
			t.Fatalf("%v to %v: gone %v, added %v", old, now, gone, added)
		}
	}
}

// ports returns a record set with these ports.
func ports(list []int) *RRset {
	set := &RRset{Type: TypeSRV}
	for _, port := range list {
		set.SRV = append(set.SRV, SRV{Port: uint16(port), Target: &Host{}})
	}
	return set
}

func TestApartOfSets(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	host := func(name, a string) *Host {
		return &Host{Name: name, A: &RRset{Type: TypeA, Addrs: []netip.Addr{addr(a)}}, AAAA: &RRset{Type: TypeAAAA}}
	}
	a := &RRset{Type: TypeA, TTL: 5, Addrs: []netip.Addr{addr("10.0.0.1"), addr("10.0.0.2")}}
	longer := &RRset{Type: TypeA, TTL: 9, Addrs: a.Addrs}
	other := &RRset{Type: TypeA, TTL: 5, Addrs: []netip.Addr{addr("10.0.0.2"), addr("10.0.0.3")}}
	srv := &RRset{Type: TypeSRV, SRV: []SRV{{Port: 80, Target: host("x", "10.0.0.1")}}}
	moved := &RRset{Type: TypeSRV, SRV: []SRV{{Port: 80, Target: host("x", "10.0.0.2")}}}
	txt := &RRset{Type: TypeTXT, TXT: [][]string{{"a"}}}
	for name, tt := range map[string]struct{ old, now, gone, added *RRset }{
		"the same":            {a, a, nil, nil},
		"new":                 {nil, a, nil, a},
		"gone":                {a, nil, a, nil},
		"another TTL":         {a, longer, a, longer},
		"addresses":           {a, other, &RRset{Type: TypeA, TTL: 5, Addrs: a.Addrs[:1]}, &RRset{Type: TypeA, TTL: 5, Addrs: other.Addrs[1:]}},
		"a target that moved": {srv, moved, nil, nil},
		"texts":               {txt, &RRset{Type: TypeTXT, TXT: [][]string{{"a"}}}, nil, nil},
	} {
		gone, added := diffRRset(tt.old, tt.now)
		if !reflect.DeepEqual(gone, tt.gone) || !reflect.DeepEqual(added, tt.added) {
			t.Errorf("%s: got %+v and %+v", name, gone, added)
		}
	}
}

func TestEachFieldOfAnSRVRecordMakesADifference(t *testing.T) {
	t.Parallel()
	target := &Host{Name: "a"}
	old := &RRset{Type: TypeSRV, SRV: []SRV{{Target: target}}}
	for _, rr := range []SRV{
		{Priority: 1, Target: target},
		{Weight: 1, Target: target},
		{Port: 1, Target: target},
		{Target: &Host{Name: "b"}},
	} {
		now := &RRset{Type: TypeSRV, SRV: []SRV{rr}}
		if removed, added := diffRRset(old, now); !reflect.DeepEqual(removed, old) || !reflect.DeepEqual(added, now) {
			t.Errorf("%+v: got %+v and %+v", rr, removed, added)
		}
	}
}
