package state_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// host returns a node. "a@2" has the name of "a" and another address.
func host(text string) state.Node {
	name, subnet, _ := strings.Cut(text, "@")
	return state.Node{Name: name, Addr: netip.AddrFrom4([4]byte{10, 0, byte(len(subnet)), name[0]}), Port: 7946}
}

// The agent "me" knows p, a and b, and contacts the first of the live members of each case.
func TestRecognize(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		alive, failed, absent, disowned   string
		recent, joining, otherStore, want bool
	}{
		"both remember each other":            {alive: "p x y", failed: "me", want: true},
		"the peer remembers a removed member": {alive: "p x y", absent: "me", want: true},
		"a new member":                        {alive: "x a b y", want: true},
		"the member has lost its data":        {alive: "p", want: true},
		"it remembers a common member":        {alive: "p", failed: "a x", want: true},
		"both have new addresses":             {alive: "p@2 me@2", want: true},
		"a live member of a growing cluster":  {alive: "p a x y", recent: true, want: true},
		"another host":                        {alive: "x"},
		"another cluster":                     {alive: "x y"},
		"the member has moved":                {alive: "p x y", recent: true},
		"two members have moved":              {alive: "p a x"},
		"they have another store now":         {alive: "p a x y", recent: true, otherStore: true},
		"most have moved, and say so":         {alive: "p a b x", disowned: "me", recent: true},
		"this host has followed them":         {alive: "p a b", disowned: "me", want: true},
		"it has left, and looks for seeds":    {alive: "p", joining: true},
		"its new cluster is down":             {alive: "p", absent: "x y"},
		"another cluster with the same names": {alive: "p me@2 a@2 b@2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := state.New(state.DefaultConfig(), host("me"))
			for _, known := range []string{"p", "a", "b"} {
				if _, err := s.Step(time.Time{}, state.NodeJoin{Node: host(known)}); err != nil {
					t.Fatal(err)
				}
			}
			pp := &wire.PushPull{StatusLTimes: map[string]lamport.Time{}, Absent: strings.Fields(tt.absent), Disowned: strings.Fields(tt.disowned), Joining: tt.joining}
			if _, err := s.Step(time.Time{}, state.RemoteState{State: &wire.PushPull{}}); err != nil {
				t.Fatal(err)
			}
			c := state.Contact{Expected: "p", Recent: tt.recent, OtherStore: tt.otherStore, State: pp}
			for _, text := range strings.Fields(tt.alive) {
				c.Nodes = append(c.Nodes, host(text))
			}
			for _, text := range strings.Fields(tt.alive + " " + tt.failed) {
				pp.StatusLTimes[host(text).Name] = 1
			}
			c.Addr = netip.AddrPortFrom(c.Nodes[0].Addr, c.Nodes[0].Port)
			if got := s.Recognize(c); got != tt.want {
				t.Errorf("got %v, want %v", got, tt.want)
			}
		})
	}
}

func TestNewestRemovedMembersAreRemembered(t *testing.T) {
	t.Parallel()
	cfg, now := state.DefaultConfig(), time.Unix(1e9, 0)
	s := state.New(cfg, host("me"))
	for i := range 1030 {
		n := host(fmt.Sprintf("n%04d", i))
		for _, in := range []state.Input{state.NodeJoin{Node: n}, state.NodeLeave{Node: n}, state.Tick{}} {
			if _, err := s.Step(now, in); err != nil {
				t.Fatal(err)
			}
			now = now.Add(2 * cfg.ReconnectTimeout)
		}
	}
	if got := s.LocalState().Absent; len(got) != 1024 || got[0] != "n0006" {
		t.Errorf("remembers %d members, from %v", len(got), got[:min(1, len(got))])
	}
}

func TestAbsentNamesExpire(t *testing.T) {
	t.Parallel()
	for _, alone := range []bool{false, true} {
		s, now := state.New(state.DefaultConfig(), host("me")), time.Unix(1e9, 0)
		after := func(days int, inputs ...state.Input) (absent int) {
			now = now.Add(time.Duration(days) * 24 * time.Hour)
			for _, in := range append(inputs, state.Tick{}) {
				if _, err := s.Step(now, in); err != nil {
					t.Fatal(err)
				}
			}
			return len(s.LocalState().Absent)
		}
		if !alone {
			after(0, state.NodeJoin{Node: host("peer")})
		}
		after(0, state.NodeJoin{Node: host("failed")}, state.NodeLeave{Node: host("failed")})
		after(2, state.Recall{Members: map[string]netip.AddrPort{"saved": netip.MustParseAddrPort("192.0.2.1:7946")}})
		if young, old := after(29), after(2); young != 2 || (old == 2) != alone || old == 1 {
			t.Errorf("alone: %t; remembers %d members after 29 days, and %d after 31", alone, young, old)
		}
	}
}
