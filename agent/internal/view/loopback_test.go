package view

import (
	"net/netip"
	"reflect"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestLoopbackInstanceServesOnlyItsHost(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reader, owner, address string
		want                   service.Status
	}{
		{"10.0.0.1", "10.0.0.2", "127.0.0.1", service.Critical},
		{"10.0.0.1", "10.0.0.2", "LocalHost", service.Critical},
		{"10.0.0.1", "10.0.0.2", "10.0.0.9", service.Passing},
		{"10.0.0.1", "10.0.0.1", "127.0.0.1", service.Passing},
		{"127.0.0.1", "127.0.0.2", "127.0.0.1", service.Passing},
	} {
		st := NewStore("a")
		wan := &service.Detail{TaggedAddresses: map[string]service.TaggedAddress{"wan": {Address: "192.0.2.1"}}}
		published := []service.Instance{{ID: "web", Name: "web", Address: c.address, Status: service.Passing, Detail: wan}}
		st.Register(map[string][]service.Instance{"b": published})
		owner := st.Publish([]*Member{
			{Name: "a", Addr: netip.MustParseAddr(c.reader), Status: StatusAlive}, {Name: "b", Addr: netip.MustParseAddr(c.owner), Status: StatusAlive},
		}).Members[1]
		if got := owner.Registered[0]; got.Status != c.want || published[0].Status != service.Passing {
			t.Errorf("%+v: %+v", c, got)
		}
		if got := owner.Exported().Registered[0]; got.Status != service.Passing || got.Address != "192.0.2.1" {
			t.Errorf("%+v: exported as %+v", c, got)
		}
	}
}

func TestWhichAddressesAreOnlyForTheirHost(t *testing.T) {
	t.Parallel()
	host := netip.MustParseAddr("10.0.0.1")
	for _, tt := range []struct {
		address  string
		resolved []string
		want     bool
	}{
		{"", nil, false},
		{"web.invalid", nil, false},
		{"web.invalid", []string{"127.0.1.1", "::1"}, true},
		{"web.invalid", []string{"10.0.0.1", "127.0.1.1"}, false},
		{"web.localhost.", nil, true},
	} {
		i := &service.Instance{Address: tt.address, Resolved: tt.resolved}
		if got := HostOnly(host, i); got != tt.want || HostOnly(netip.IPv6Loopback(), i) {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestLoopbackInstancesOfAnotherHostAreNoLastResort(t *testing.T) {
	t.Parallel()
	published := []service.Instance{
		{ID: "a", Status: service.Critical, KeepCritical: true, TimedOut: true, Updating: true},
		{ID: "b", Status: service.Passing, Detail: &service.Detail{Checks: []service.Check{{}}}},
		{ID: "c", Status: service.Maintenance},
	}
	for i := range published {
		published[i].Address = "127.0.0.1"
	}
	st := NewStore("a")
	st.Register(map[string][]service.Instance{"b": published})
	owner := &Member{Name: "b", Addr: netip.MustParseAddr("10.0.0.2"), Status: StatusAlive}

	// Nothing changes until this agent has an address in a network.
	for _, self := range []netip.Addr{{}, netip.IPv6Loopback()} {
		got := st.Publish([]*Member{{Name: "a", Addr: self}, owner}).Members[1].Registered
		if !reflect.DeepEqual(got, published) {
			t.Errorf("at %v: got %+v", self, got)
		}
	}

	m := st.Publish([]*Member{{Name: "a", Addr: netip.MustParseAddr("10.0.0.1")}, owner}).Members[1]
	if a := m.Registered[0]; a.KeepCritical || a.TimedOut || a.Updating {
		t.Errorf("the critical one: got %+v", a)
	}
	realResult := &service.Results{Checks: []service.Result{{Status: service.Passing}}}
	if b := m.Registered[1]; b.Status != service.Critical || !b.Results.Equal(realResult) {
		t.Errorf("the passing one: got %+v", b)
	}
	if c := m.Registered[2]; c.Status != service.Maintenance {
		t.Errorf("the one in maintenance: got %+v", c)
	}
	if got := m.Exported().Registered; !reflect.DeepEqual(got, published) {
		t.Errorf("other sites get %+v", got)
	}
}
