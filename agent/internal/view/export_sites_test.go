package view

import (
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

type taggedAddresses = map[string]service.TaggedAddress

func TestOnlyListedNodesWithServicesAreExported(t *testing.T) {
	t.Parallel()
	web := instancesOf("web")
	for _, tt := range []struct {
		member *Member
		want   bool
	}{
		{&Member{Status: StatusAlive, Registered: web}, true},
		{&Member{Status: StatusFailed, Tags: map[string]string{"role": "web"}}, true},
		{&Member{Status: StatusAlive}, false},
		{&Member{Status: StatusLeft, Registered: web}, false},
		{&Member{Status: StatusNone, Registered: web}, false},
		{nil, false},
	} {
		if got := tt.member.Exported(); (got != nil) != tt.want {
			t.Errorf("%+v: got %+v", tt.member, got)
		}
	}
}

func TestAddressOfAnInstanceForOtherSites(t *testing.T) {
	t.Parallel()
	const lan, wan, own = "10.0.0.1", "192.0.2.1", "192.0.2.2"
	declared := taggedAddresses{
		"lan":      {Address: lan},
		"wan_ipv4": {Address: wan},
		"wan_ipv6": {Address: "2001:db8::1"},
	}
	type instance = service.Instance
	named := func(tagged taggedAddresses) instance {
		return instance{
			Address:  "web.invalid",
			Resolved: []string{lan},
			Port:     80,
			Detail:   &service.Detail{TaggedAddresses: tagged},
		}
	}
	external := &External{Address: "db.invalid", TaggedAddresses: map[string]string{"wan": wan}}

	for name, tt := range map[string]struct {
		node     taggedAddresses
		external *External
		in, want instance
		nodeAddr string
	}{
		"no WAN address":           {nil, nil, named(nil), named(nil), lan},
		"it follows its node":      {declared, nil, instance{}, instance{}, wan},
		"at the address of a node": {declared, nil, named(nil), instance{Address: wan, Port: 80}, wan},
		"at another address": {
			declared,
			nil,
			instance{Address: "10.0.0.9"},
			instance{Address: "10.0.0.9"},
			wan,
		},
		"its own address wins": {
			declared, nil, named(taggedAddresses{"wan_ipv4": {Address: own}}), instance{Address: own, Port: 80}, wan,
		},
		"its own port": {
			nil, nil, named(taggedAddresses{"wan": {Address: own, Port: 81}}), instance{Address: own, Port: 81}, lan,
		},
		"external, without an address": {nil, external, instance{}, instance{Address: wan}, wan},
		"external, at its node": {
			nil,
			external,
			instance{Address: "db.invalid"},
			instance{Address: wan},
			wan,
		},
		"external, at another address": {
			nil,
			external,
			instance{Address: "b.invalid"},
			instance{Address: "b.invalid"},
			wan,
		},
	} {
		m := &Member{
			Status: StatusAlive, Addr: netip.MustParseAddr(lan), External: tt.external, Registered: []instance{tt.in},
			Own: &instance{Detail: &service.Detail{TaggedAddresses: tt.node}},
		}
		out := m.Exported()
		got := out.Registered[0]
		sameAddress := got.Address == tt.want.Address && slices.Equal(got.Resolved, tt.want.Resolved)
		if !sameAddress || got.Port != tt.want.Port || out.Addr.String() != tt.nodeAddr {
			t.Errorf("%s: got %+v on %v", name, got, out.Addr)
		}
		if !m.Registered[0].Equal(tt.in) || m.Addr.String() != lan {
			t.Errorf("%s: the member of this site has changed", name)
		}
	}
}

func TestOtherSitesGetTheChecksOfANodeWithoutItsAddresses(t *testing.T) {
	t.Parallel()
	type instance = service.Instance
	tagged := taggedAddresses{"lan": {Address: "10.0.0.1"}}
	checks := []service.Check{{ID: "disk"}}
	for _, tt := range []struct{ own, want *instance }{
		{nil, nil},
		{&instance{Status: service.Passing}, nil},
		{&instance{Status: service.Passing, Detail: &service.Detail{TaggedAddresses: tagged}}, nil},
		{&instance{Status: service.Maintenance}, &instance{Name: "node", Status: service.Maintenance}},
		{
			&instance{
				Status: service.Passing,
				Detail: &service.Detail{TaggedAddresses: tagged, Checks: checks},
			},
			&instance{Name: "node", Status: service.Passing, Detail: &service.Detail{Checks: checks}},
		},
	} {
		m := &Member{Status: StatusAlive, Registered: instancesOf("web"), Own: tt.own}
		if got := m.Exported().Own; !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%+v: got %+v, want %+v", tt.own, got, tt.want)
		}
	}
}
