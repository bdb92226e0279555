package zone

import (
	"fmt"
	"net/netip"
	"testing"
)

func TestDeprecatedLookups(t *testing.T) {
	t.Parallel()
	empty, err := New(Config{Origin: "gossip.", Self: "a", Reverse: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	if err != nil {
		t.Fatal(err)
	}
	z := empty.Update([]Change{{Name: "a", Member: &Member{
		Name: "a", Live: true, Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.1")},
		Tags: map[string]string{"k": "v", "l": "w"}, Services: []Service{{Name: "web", Port: 80, Weight: 1}},
	}}})
	const web = "\x03web\x07service\x06gossip\x00"
	r, stored := z.Find([]byte(web), TypeA)
	if !stored || r.Outcome != Success {
		t.Fatalf("got %v, %v", r.Outcome, stored)
	}
	if _, stored := z.Find([]byte("\x01v\x01k\x01w\x01l"+web), TypeA); stored {
		t.Error("a service with two tags is reported as stored")
	}
	for i := range 2 {
		if got := r.Answer.Packed(func(*RRset) any { return i }); got != 0 {
			t.Errorf("Packed returns %v, want its first result", got)
		}
	}
	if reverse := z.Reverse(); len(reverse) != 1 || reverse[0].Origin() != "10.in-addr.arpa." {
		t.Errorf("reverse zones: %v", reverse)
	}
	found := false
	for d := range Diff(empty, z) {
		for gone, added := range d.Apart() {
			found = found || d.Owner == "web.service.gossip." && gone == nil && added.Equal(r.Answer)
			if added.Equal(z.SOA()) {
				t.Error("the difference has the SOA record")
			}
		}
	}
	if !found {
		t.Error("the difference lacks the service")
	}
}

func TestDeprecatedApart(t *testing.T) {
	t.Parallel()
	ptr := func(names ...string) *RRset { return &RRset{Type: TypePTR, Names: names} }
	txt := func(last string) *RRset { return &RRset{Type: TypeTXT, TXT: [][]string{{"a"}, {last}}} }
	soa := func(serial uint32) *RRset { return &RRset{Type: TypeSOA, SOA: &SOA{Serial: serial}} }
	for i, tt := range []struct{ old, now, gone, added *RRset }{
		{ptr("a", "b"), ptr("b", "a"), nil, nil},
		{ptr("a", "b"), ptr("b", "c"), ptr("a"), ptr("c")},
		{nil, ptr("a"), nil, ptr("a")},
		{txt("b"), ptr("a"), txt("b"), ptr("a")},
		{txt("b"), txt("c"), txt("b"), txt("c")},
		{soa(1), soa(1), nil, nil},
		{soa(1), soa(2), soa(1), soa(2)},
	} {
		if gone, added := Apart(tt.old, tt.now); !gone.Equal(tt.gone) || !added.Equal(tt.added) {
			t.Errorf("case %d: got %+v and %+v", i, gone, added)
		}
	}
	if got := fmt.Sprint(Places([]byte("abc"), []byte("cxay"))); got != "[1] [1 3]" {
		t.Errorf("Places: got %s", got)
	}
}

func TestDeprecatedUnlabel(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"db1.example", "-a-", "a_x41", "a_xzz", "é_x"} {
		if label, _ := Label(name); Unlabel(label) != name {
			t.Errorf("%q: got %q", name, Unlabel(label))
		}
	}
}

func TestDeprecatedEqual(t *testing.T) {
	t.Parallel()
	sets := []*RRset{
		nil,
		{Type: TypePTR, Names: []string{"a"}},
		{Type: TypePTR, Names: []string{"a"}, TTL: 1},
		{Type: TypePTR, Names: []string{"a", "b"}},
		{Type: TypeCNAME, Names: []string{"a"}},
		{Type: TypeCNAME, Names: []string{"b"}},
	}
	for i, a := range sets {
		for j, b := range sets {
			if a.Equal(b) != (i == j) {
				t.Errorf("sets %d and %d: Equal is %t", i, j, a.Equal(b))
			}
		}
	}
}
