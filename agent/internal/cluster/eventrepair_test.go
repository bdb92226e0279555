package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/repair"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/wire"
)

// userEvents collects the names of the user events that an agent delivers.
type userEvents struct {
	names []string
	count atomic.Int32 // of names, for reading while events arrive
}

func (u *userEvents) follow(a *member) {
	r := a.events.Subscribe()
	a.life.Go(func() {
		for {
			e, err := r.Next(a.life)
			if err != nil {
				return
			}
			if e, ok := e.(*event.User); ok {
				u.names = append(u.names, e.Name)
				u.count.Add(1)
			}
		}
	})
}

// TestMissedEventsAreFetched: every agent delivers each user event once, although one agent of six is killed while 400 events a
// second are sent, and packets get lost.
func TestMissedEventsAreFetched(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		loss float64
		kill bool
	}{
		{"an agent is killed", 0, true},
		{"a fifth of all packets is lost", 0.2, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { missedEvents(t, tt.loss, tt.kill) })
		})
	}
}

func missedEvents(t *testing.T, loss float64, kill bool) {
	const agents, events = 6, 1200
	b := bubbleOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond}))
	defer b.End()
	got := map[string]*userEvents{}
	for i := range agents {
		name := fmt.Sprintf("n%d", i)
		a := b.Start(name, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7946), func(cfg *config.Config) {
			if i > 0 {
				cfg.StartJoin = []string{"10.0.0.1:7946"}
			}
		})
		got[name] = &userEvents{}
		got[name].follow(a)
	}
	b.Sees(agents, everyone, time.Minute)
	b.Net.Loss(loss)
	var want []string
	for i := range events {
		if kill && i == events/3 {
			b.Net.Partition(func(a netip.AddrPort) int {
				if a.Addr() == netip.AddrFrom4([4]byte{10, 0, 0, 4}) {
					return 1
				}
				return 0
			})
			b.Stop("n3")
			delete(got, "n3")
		}
		name := fmt.Sprintf("e%04d", i)
		want = append(want, name)
		if _, err := b.Agents["n0"].core.UserEvent(t.Context(), state.UserEvent{Name: name}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second / 400)
	}
	b.Net.Loss(0)
	// Repairs ask random members, so only the bound of docs/reference/failures.md is certain.
	until := time.Now().Add(10 * time.Second)
	for _, u := range got {
		for u.count.Load() < events && time.Now().Before(until) {
			time.Sleep(100 * time.Millisecond)
		}
	}
	time.Sleep(time.Second) // an event may still come twice
	synctest.Wait()
	for name, u := range got {
		slices.Sort(u.names)
		if !slices.Equal(u.names, want) {
			t.Errorf("%s delivered %d events, want %d, each once", name, len(u.names), len(want))
		}
	}
}

// TestMissedEventAfterInterruption: an event that is known to be missing is still fetched if no member answers for some seconds.
func TestMissedEventAfterInterruption(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := bubbleOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond}))
		defer b.End()
		// With the profile wan, no member counts as failed within the interruption.
		sender := b.Start("sender", netip.MustParseAddrPort("10.0.0.1:7946"), func(cfg *config.Config) { cfg.Profile = "wan" })
		a := b.Start("a", netip.MustParseAddrPort("10.0.0.2:7946"), func(cfg *config.Config) {
			cfg.Profile, cfg.StartJoin = "wan", []string{"10.0.0.1:7946"}
		})
		b.Sees(2, everyone, time.Minute)
		var got userEvents
		got.follow(a)
		b.Net.Loss(1)
		for _, name := range []string{"first", "second"} {
			if _, err := sender.core.UserEvent(t.Context(), state.UserEvent{Name: name}); err != nil {
				t.Fatal(err)
			}
		}
		second := &wire.UserEvent{LTime: 2, Name: "second"}
		a.core.Post(state.Receive{Msg: second, Raw: wire.Encode(second)})
		time.Sleep(4200 * time.Millisecond)
		b.Net.Loss(0)
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if want := []string{"second", "first"}; !slices.Equal(got.names, want) {
			t.Errorf("delivered %q, want %q", got.names, want)
		}
	})
}

// A fetched event must keep its flag. Otherwise a newer event of its name could not replace it.
func TestFetchedEventKeepsCoalesce(t *testing.T) {
	withCluster(t, 2, nil, func(t *testing.T, b *bubble) {
		sender, a := b.Agents[nthName(0)], b.Agents[nthName(1)]
		events := a.events.Subscribe()
		sender.core.Inspect(func(s *state.State) { // its effects are dropped, so nothing is sent
			_, _ = s.Step(time.Now(), state.UserEvent{Name: "deploy", Coalesce: true})
		})
		if _, err := a.eventRepair.fetchEvents(nthName(0), repair.Range{To: 10}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		e, _ := events.TryNext()
		if u, ok := e.(*event.User); !ok || !u.Coalesce {
			t.Errorf("got %#v, want an event with the flag Coalesce", e)
		}
	})
}
