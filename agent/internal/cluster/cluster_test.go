package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Two clusters in one process share nothing, although their members have the same names.
func TestTwoClusters(t *testing.T) {
	withCluster(t, 3, func(cfg *config.Config) { cfg.Cluster = "east" }, func(t *testing.T, east *bubble) {
		west := bubbleOn(t, east.Net)
		defer west.End()
		for i := range 2 {
			west.Start(nthName(i), nthAddr(10+i), func(cfg *config.Config) { cfg.Cluster, cfg.StartJoin = "west", []string{nthAddr(10).String()} })
		}
		var inEast, inWest userEvents
		inEast.follow(east.Agents[nthName(1)])
		inWest.follow(west.Agents[nthName(1)])
		if _, err := west.Agents[nthName(0)].UserEvent(t.Context(), "deploy", nil, false); err != nil {
			t.Fatal(err)
		}
		east.Stop(nthName(0))
		time.Sleep(30 * time.Second)
		synctest.Wait()
		got := fmt.Sprintln(east.Status(nthName(1), nthName(0)), inEast.names, west.Status(nthName(1), nthName(0)), inWest.names)
		if want := "failed [] alive [deploy]\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// Comparisons spread changes that are never gossiped.
func TestDifferencesAreRepaired(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, b *bubble) {
		b.Stop(nthName(2))
		b.Sees(2, everyone, time.Minute)
		from, to := b.Agents[nthName(0)], b.Agents[nthName(1)]
		var got userEvents
		got.follow(to)
		from.core.Post(state.RemoteState{State: &wire.PushPull{
			LeftMembers: []string{nthName(2)}, StatusLTimes: map[string]lamport.Time{nthName(2): 100},
			Events: []*wire.EventSlot{{LTime: 1, Events: []wire.SlotEvent{{Name: "deploy"}}}},
		}})
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if status := b.Status(nthName(1), nthName(2)); status != "left" {
			t.Errorf("the member is %s, want left", status)
		}
		if !slices.Equal(got.names, []string{"deploy"}) {
			t.Errorf("delivered %q, want deploy once", got.names)
		}
	})
}

// An agent learns a new incarnation number that gossip did not bring, although the tags are the same.
func TestMissedIncarnationIsRepaired(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, b *bubble) {
		from, to := b.Agents[nthName(0)], b.Agents[nthName(1)]
		meta, err := wire.EncodeTags(from.tags.Current(), uint8(from.cfg.Protocol))
		if err != nil {
			t.Fatal(err)
		}
		b.Net.Reject(func(network string, _, _ netip.AddrPort) bool { return network == "udp" })
		if err := from.gossip.UpdateMeta(meta, time.Second); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		b.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
		time.Sleep(30 * time.Second)
		want, _ := from.gossip.Incarnation(nthName(0))
		if got, _ := to.gossip.Incarnation(nthName(0)); got != want || got < 2 {
			t.Errorf("incarnation %d, want %d", got, want)
		}
	})
}
