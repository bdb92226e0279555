package rpc_test

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/frontend/rpc"
	"github.com/gossip/gossip/agent/internal/view"
)

// These benchmarks measure the server with lists of 10,000 members: from the cache, of a new
// snapshot each time, and with filters.
func BenchmarkMembers(b *testing.B) {
	members := make([]*view.Member, 10_000)
	for i := range members {
		members[i] = newMember(fmt.Sprintf("node-%05d.dc1.example.net", i), "10.0.0.1", "role", "web", "dc", "dc1", "port", "8080")
	}
	for _, bm := range []struct {
		name    string
		command string
		body    any
		renew   bool
	}{
		{"cached", api.CommandMembers, nil, false},
		{"new", api.CommandMembers, nil, true},
		{"filtered", api.CommandMembersFiltered, api.MembersFilteredRequest{Tags: map[string]string{"role": "db"}}, false},
	} {
		b.Run(bm.name, func(b *testing.B) {
			s := serve(b, rpc.Config{}, newBackend(members...))
			raw := rawDial(b, s)
			var buf []byte
			b.ReportAllocs()
			for b.Loop() {
				if bm.renew {
					s.Backend.Store.Publish(members)
				}
				raw.ask(bm.command, bm.body)
				raw.answer()
				var err error
				if buf, err = raw.in.Next(buf, 64<<20); err != nil {
					b.Fatal(err)
				}
			}
			b.SetBytes(int64(len(buf)))
		})
	}
}

// nodes returns n members with typical tags.
func nodes(n int) []*view.Member {
	members := make([]*view.Member, n)
	for i := range members {
		m := newMember(fmt.Sprintf("node-%05d.dc1.example.net", i), "10.0.0.1", "role", "web", "dc", "dc1", "port", "8080")
		m.Addr = netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		members[i] = m
	}
	return members
}

// This measures one list of 10,000 members, including the client.
func BenchmarkClientMembers(b *testing.B) {
	s := serve(b, rpc.Config{}, newBackend(nodes(10_000)...))
	c, err := client.Dial(b.Context(), client.Config{Dialer: s.Dial})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	b.ReportAllocs()
	for b.Loop() {
		if members, err := c.Members(b.Context()); err != nil || len(members) != 10_000 {
			b.Fatalf("%d members, %v", len(members), err)
		}
	}
}

// This measures a short request and its answer.
func BenchmarkClientCall(b *testing.B) {
	s := serve(b, rpc.Config{}, newBackend())
	c, err := client.Dial(b.Context(), client.Config{Dialer: s.Dial})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := c.Coordinate(b.Context(), "alpha"); err != nil {
			b.Fatal(err)
		}
	}
}
