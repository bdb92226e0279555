package zone_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

func TestSharedAddressIsAnsweredOnce(t *testing.T) {
	t.Parallel()
	var members []*zone.Member
	for i := range 3 {
		members = append(members, &zone.Member{Name: fmt.Sprint("n", i), Addrs: addrs("127.0.0.1", "127.0.0.1"), Live: true,
			Services: []zone.Service{{Name: "web", Port: uint16(8000 + i)}}})
	}
	z := newZone(t, members...)
	if got, want := lines(lookup(t, z, "web.service.gossip", zone.TypeA)), []string{"0 A 127.0.0.1"}; !slices.Equal(got, want) {
		t.Errorf("A: got %q, want %q", got, want)
	}
	if got := lines(lookup(t, z, "web.service.gossip", zone.TypeSRV)); len(got) != 3 {
		t.Errorf("SRV: got %q, want three", got)
	}
	// Service names that differ only in case are one name. Equal records appear once.
	z = newZone(t, &zone.Member{Name: "n", Addrs: addrs("10.0.0.1"), Live: true, Services: []zone.Service{
		{Name: "Web", Port: 80, Weight: 1}, {Name: "web", Port: 80, Weight: 1}, {Name: "web", Port: 81, Weight: 1}}})
	want := []string{"0 SRV 0 256 80 n.node.gossip.", "0 SRV 0 256 81 n.node.gossip."}
	if got := lines(lookup(t, z, "web.service.gossip", zone.TypeSRV)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestSRVWeights: weights keep their ratio, are never 0, and survive a division by 256 if 16 bits
// allow.
func TestSRVWeights(t *testing.T) {
	t.Parallel()
	tests := []struct{ in, want []uint16 }{
		{[]uint16{100, 50, 1, 0}, []uint16{25600, 12800, 256, 256}},
		{[]uint16{255, 1}, []uint16{65280, 256}},
		{[]uint16{256, 128}, []uint16{65535, 32768}},
		{[]uint16{65535, 1, 0}, []uint16{65535, 1, 1}},
		{[]uint16{0}, []uint16{256}},
	}
	for _, tt := range tests {
		var members []*zone.Member
		for i, w := range tt.in {
			members = append(members, &zone.Member{Name: fmt.Sprint("n", i), Live: true,
				Services: []zone.Service{{Name: "web", Port: 80, Weight: w}}})
		}
		var got []uint16
		for _, s := range lookup(t, newZone(t, members...), "web.service.gossip", zone.TypeSRV).Answer.SRV {
			got = append(got, s.Weight)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("weights %v: got %v, want %v", tt.in, got, tt.want)
		}
	}
}

// A limited answer is a sample, in which an address weighs as much as its instances that get traffic.
func TestWeightsOfAddresses(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		instances []zone.Service // of one member
		want      []uint16
	}{
		"weights add up":           {[]zone.Service{{Weight: 2}, {Weight: 3}}, []uint16{5}},
		"0 means 1":                {[]zone.Service{{}, {}}, []uint16{2}},
		"backups do not count":     {[]zone.Service{{Weight: 2}, {Weight: 3, Priority: 1}}, []uint16{2}},
		"each address has its own": {[]zone.Service{{Weight: 2}, {Weight: 3, Address: "10.9.9.1"}}, []uint16{2, 3}},
		"high ones keep their ratio, and none is 0": {
			[]zone.Service{{Share: 300_000}, {Share: 100_000, Address: "10.9.9.1"}, {Address: "10.9.9.2"}},
			[]uint16{65535, 21845, 1},
		},
	} {
		for n := range tt.instances {
			tt.instances[n].Name = "web"
		}
		z := configured(t, zone.Config{Answers: 1}, live("a", "10.0.0.1", tt.instances...))
		if got := lookup(t, z, "web.service.gossip", zone.TypeA).Answer.Weights; !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}

// An instance without traffic neither hides another one of its member, nor scales its weight.
func TestInstancesOfOneMemberAreSelectedSeparately(t *testing.T) {
	t.Parallel()
	z := newZone(t, live("a", "10.0.0.1",
		zone.Service{Name: "web", Port: 80, Weight: 60000, Critical: true},
		zone.Service{Name: "web", Port: 81, Weight: 1},
		zone.Service{Name: "web", Port: 82, Critical: true, Address: "10.9.9.9"},
	))
	checkAnswers(t, z, map[string]string{
		"web.service.gossip A":   "0 A 10.0.0.1",
		"web.service.gossip SRV": "0 SRV 0 256 81 a.node.gossip.",
	})
}

func TestRepeatedTagDoesNotRaiseAWeight(t *testing.T) {
	t.Parallel()
	tagged := zone.Service{Name: "web", Weight: 2, Tags: []string{"v1", "eu", "V1"}}
	z := configured(t, zone.Config{Answers: 1}, live("a", "10.0.0.1", tagged, zone.Service{Name: "web"}))

	if got := lookup(t, z, "v1.web.service.gossip", zone.TypeA).Answer.Weights; !slices.Equal(got, []uint16{2}) {
		t.Errorf("got %v", got)
	}
}
