package sites

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

func hostAt(name, addr string, tags map[string]string, instances ...service.Instance) *view.Member {
	return &view.Member{Name: name, Addr: netip.MustParseAddr(addr), Status: view.StatusAlive, Tags: tags, Registered: instances}
}

func TestScreenFollowsBothSites(t *testing.T) {
	t.Parallel()
	web := func(id, address string, resolved ...string) service.Instance {
		return service.Instance{ID: id, Name: "web", Address: address, Resolved: resolved}
	}
	tags := map[string]string{"svc:web": "80"}
	nodes := []*view.Member{
		hostAt("a", "10.0.0.5", tags),
		hostAt("b", "10.0.0.6", tags, web("1", "localhost"), web("2", "fe80::1"), web("3", "::"), web("4", "h.example", "127.0.1.1")),
		hostAt("c", "10.0.0.5", nil, web("1", ""), web("2", "192.0.2.1"), web("3", "::ffff:10.0.0.5")),
	}
	var s screen
	expect := func(want string, members ...*view.Member) {
		t.Helper()
		got, local := "", &view.Snapshot{Members: members}
		out := s.apply(nodes, local, true)
		for _, m := range out {
			instances, _ := m.Instances()
			got += fmt.Sprint(m.Name, " ", m.Addr, " ", len(instances), ", ")
		}
		if got += fmt.Sprint(s.refused); got != want || &s.apply(nodes, local, true)[0] != &out[0] {
			t.Errorf("got  %s\nwant %s, and the same list again", got, want)
		}
	}
	const withoutOwner = "a 10.0.0.5 1, c 10.0.0.5 3, [{web 4 b 127.0.0.1 is a loopback address}]"
	expect(withoutOwner)
	owner := hostAt("eu-1", "::ffff:10.0.0.5", nil)
	owner.Status = view.StatusFailed
	expect("c 192.0.2.1 1, [{web 7 a 10.0.0.5 is also the address of the local member eu-1}]", owner)
	left := *owner
	left.Status = view.StatusLeft
	expect(withoutOwner, &left)
	nodes = []*view.Member{nodes[0], hostAt("b", "10.0.0.6", tags)}
	expect("a 10.0.0.5 1, b 10.0.0.6 1, []", &left)
}

func TestScreenKnowsLocalServices(t *testing.T) {
	t.Parallel()
	at := func(name, address string, resolved ...string) *view.Member {
		return hostAt("host", "192.0.2.1", nil, service.Instance{ID: name, Name: name, Address: address, Resolved: resolved})
	}
	external := func(name, addr string) *view.Member {
		m := hostAt("rds", addr, nil, service.Instance{ID: name, Name: name})
		m.External = &view.External{}
		return m
	}
	left := at("web", "172.17.0.2")
	left.Status = view.StatusLeft
	for name, tt := range map[string]struct {
		local, remote *view.Member
		refused       bool
	}{
		"containers of one service":         {at("web", "172.17.0.2"), at("web", "172.17.0.2"), true},
		"containers of two services":        {at("db", "100.64.0.2"), at("web", "100.64.0.2"), true},
		"a remote host":                     {at("db", "10.0.0.9"), hostAt("a", "10.0.0.9", map[string]string{"svc:web": "80"}), true},
		"a local external node":             {external("db", "10.0.0.9"), at("db", "10.0.0.9"), true},
		"two external services":             {external("db", "10.0.0.9"), external("ldap", "10.0.0.9"), true},
		"a local host name":                 {at("db", "db.example", "10.0.0.9"), at("web", "10.0.0.9"), true},
		"one external service":              {external("db", "10.0.0.9"), external("DB", "10.0.0.9"), false},
		"one service by its host name":      {at("db", "db.example", "10.0.0.9"), at("db", "db.example", "10.0.0.9"), false},
		"a public address is one host":      {at("db", "198.51.100.7"), at("web", "198.51.100.7"), false},
		"the service of a member that left": {left, at("web", "172.17.0.2"), false},
	} {
		var s screen
		local, nodes := view.NewStore(""), []*view.Member{new(*tt.remote)}
		if !nodes[0].Addr.IsPrivate() {
			nodes[0].Addr = netip.MustParseAddr("192.0.2.2")
		}
		for _, step := range [][]*view.Member{nil, {tt.local}, nil} {
			out, refused := s.apply(nodes, local.PublishNodes(step), true), tt.refused && step != nil
			if (len(out) == 0) != refused || (len(s.refused) == 1) != refused {
				t.Errorf("%s, with %d local nodes: %d nodes remain, and refused are %v", name, len(step), len(out), s.refused)
			}
		}
	}
}
