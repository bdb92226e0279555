package agent

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
)

// withServices runs a test with agents that each offer the service web.
func withServices(t *testing.T, agents int, change func(*Config), test func(*testing.T, *bubble)) {
	simulate(t, func(t *testing.T) {
		b := newBubble(t)
		defer b.End()
		for i := range agents {
			b.StartNth(i, change)
			if err := b.register(i, `{"name": "web", "check": {"ttl": "1000h", "status": "passing"}}`); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Second)
		test(t, b)
	})
}

func (b *bubble) nth(i int) *Agent { return b.Agents[nthName(i)] }

func (b *bubble) register(i int, definition string) error {
	_, err := b.nth(i).ServiceRegister(b.T.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)})
	return err
}

// failCheck makes the service web of an agent critical.
func (b *bubble) failCheck(i int) {
	b.T.Helper()
	if _, err := b.nth(i).CheckUpdate(b.T.Context(), api.CheckUpdateRequest{ID: "service:web", Status: "critical"}); err != nil {
		b.T.Fatal(err)
	}
}

// webStatus returns the status of the service web of a member, or "".
func webStatus(snap *view.Snapshot, member int) string {
	if m, ok := snap.Member(nthName(member)); ok {
		for _, i := range m.Registered {
			if i.ID == "web" {
				return string(i.Status)
			}
		}
	}
	return ""
}

// eachRevision calls check with the views of an agent until it stops.
func eachRevision(a *Agent, check func(*view.Snapshot)) {
	go func() {
		for {
			snap, changed := a.View().Watch()
			check(snap)
			select {
			case <-changed:
			case <-a.Done():
				return
			}
		}
	}()
}

func TestHealthArrivesWithoutUDP(t *testing.T) {
	withServices(t, 3, nil, func(t *testing.T, b *bubble) {
		b.Net.Reject(func(network string, _, to netip.AddrPort) bool { return network == "udp" && to == nthAddr(2) })
		time.Sleep(time.Minute)
		b.failCheck(0)
		time.Sleep(3 * time.Second)
		if got := webStatus(b.nth(2).View().Load(), 0); got != "critical" {
			t.Errorf("the service is %q, want critical", got)
		}
	})
}

// New agents also meet each other, and their empty stores are equal.
func TestNewAgentsDenyNothing(t *testing.T) {
	withServices(t, 2, nil, func(t *testing.T, b *bubble) {
		for i := range 20 {
			b.write(nthName(0), fmt.Sprint("key", i), strings.Repeat("x", 20_000))
		}
		time.Sleep(5 * time.Second)
		watch := func(a *Agent) {
			eachRevision(a, func(snap *view.Snapshot) {
				if _, joined := snap.Member(nthName(0)); !joined {
					return
				}
				if snap.Confidence.Synced && webStatus(snap, 0) != "passing" {
					t.Errorf("%s is ready without the service at revision %d", snap.Local, snap.Rev)
				}
				list, err := a.KVList(t.Context(), api.KVListRequest{Prefix: true, NoData: true})
				if err == nil && len(list.Entries) != 20 {
					t.Errorf("%s lists %d of 20 entries", snap.Local, len(list.Entries))
				}
			})
		}
		for i := 2; i < 8; i++ {
			b.StartNth(i, nil)
			watch(b.nth(i))
		}
		alone := b.Start(nthName(8), nthAddr(8), nil)
		watch(alone)
		if _, err := alone.Join(t.Context(), []string{nthAddr(0).String()}, false); err != nil || !alone.Confidence().Synced {
			t.Errorf("after a join: %v, %+v", err, alone.Confidence())
		}
		time.Sleep(3 * time.Second)
		for name, a := range b.Agents {
			if c := a.View().Load().Confidence; !c.Synced {
				t.Errorf("%s is not ready: %+v", name, c)
			}
		}
	})
}

// Large values need TCP. The members stay alive without it.
func TestFailedComparisonsAreReported(t *testing.T) {
	withServices(t, 3, nil, func(t *testing.T, b *bubble) {
		b.Net.Reject(func(network string, from, _ netip.AddrPort) bool {
			return network == "tcp" && from.Addr() == nthAddr(2).Addr()
		})
		b.write(nthName(0), "large", strings.Repeat("x", 20_000))
		time.Sleep(time.Minute)
		for i := range 3 {
			c := b.nth(i).View().Load().Confidence
			if strings.Contains(c.Distrust(), "cannot compare") != (i == 2) {
				t.Errorf("agent %d reports %q", i, c.Distrust())
			}
		}
		b.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
		time.Sleep(5 * time.Second)
		if c := b.nth(2).View().Load().Confidence; c.Distrust() != "" {
			t.Errorf("after the repair: %s", c.Distrust())
		}
	})
}

// The agent's own probes still succeed by TCP, but no answer to a comparison arrives.
func TestClosedPortEndsReadiness(t *testing.T) {
	withServices(t, 4, nil, func(t *testing.T, b *bubble) {
		for range 3 {
			b.Net.Reject(func(_ string, _, to netip.AddrPort) bool { return to == nthAddr(2) })
			time.Sleep(45 * time.Second)
			if c := b.nth(2).Confidence(); !c.Isolated {
				t.Errorf("with a closed port: %+v", c)
			}
			b.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
			time.Sleep(30 * time.Second)
			if c := b.nth(2).Confidence(); c.Isolated {
				t.Errorf("with an open port: %+v", c)
			}
		}
	})
}
