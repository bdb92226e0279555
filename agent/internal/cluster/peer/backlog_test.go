package peer_test

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
)

const fullAnswer = peer.MaxLarge - 100

// hub is an agent that gives each member an answer of the full size. delay is how long a message by
// TCP takes to reach a member.
type hub struct {
	peers map[string]*peer.Peer
	delay func(to string, msg []byte) time.Duration
	ended chan struct{}

	mu         sync.Mutex
	held, most int // bytes on their way
}

func (h *hub) Send(_ netip.AddrPort, node string, msg []byte) error {
	h.peers[node].Receive(msg)
	return nil
}

func (h *hub) SendReliable(to netip.AddrPort, node string, msg []byte) error {
	if node != "hub" {
		h.hold(len(msg))
		defer h.hold(-len(msg))
		select {
		case <-time.After(h.delay(node, msg)):
		case <-h.ended:
		}
	}
	return h.Send(to, node, msg)
}

func (h *hub) hold(bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held += bytes
	h.most = max(h.most, h.held)
}

// startHub also starts the members "0", "1" and so on.
func startHub(t *testing.T, members int, delay func(to string, msg []byte) time.Duration) *hub {
	h := &hub{peers: map[string]*peer.Peer{}, delay: delay, ended: make(chan struct{})}
	find := func(string) (peer.Member, bool) { return peer.Member{GossipAgent: true}, true }
	h.peers["hub"] = peer.New(peer.Config{Self: "hub", Find: find})
	h.peers["hub"].Handle(kindHuge, func(string, []byte, int) ([]byte, error) { return make([]byte, fullAnswer), nil })
	for i := range members {
		h.peers[fmt.Sprint(i)] = peer.New(peer.Config{Self: fmt.Sprint(i), Find: find})
	}
	for _, p := range h.peers {
		p.Start(h)
	}
	t.Cleanup(func() {
		close(h.ended)
		for _, p := range h.peers {
			p.Stop()
		}
	})
	return h
}

// fetch reports whether a member gets its answer.
func (h *hub) fetch(t *testing.T, member int) bool {
	r, err := h.peers[fmt.Sprint(member)].AskLarge(t.Context(), "hub", kindHuge, nil)
	return err == nil && len(r.Body) == fullAnswer
}

func TestStuckMembersDelayNoOther(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		stuck  int // members
		passes int // bytes of the longest message that reaches them
	}{
		"one host with a wrong MTU": {stuck: 1, passes: 1000},
		"four frozen peers":         {stuck: 4, passes: 1000},
		"twenty closed ports":       {stuck: 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const healthy = 0
				h := startHub(t, 1+tt.stuck, func(to string, msg []byte) time.Duration {
					if to != fmt.Sprint(healthy) && len(msg) > tt.passes {
						return time.Minute
					}
					return 0
				})
				for round := range 15 { // the stuck members ask again after each timeout
					var asking sync.WaitGroup
					for i := range tt.stuck {
						asking.Go(func() { h.fetch(t, 1+i) })
					}
					synctest.Wait()
					began := time.Now()
					if ok := h.fetch(t, healthy); !ok || time.Since(began) > 0 {
						t.Errorf("round %d: answered: %t, after %v", round, ok, time.Since(began))
					}
					asking.Wait()
				}
			})
		})
	}
}

// When many members ask at once, their answers take turns, and use little memory.
func TestAnswersWaitForRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const members = 60
		h := startHub(t, members, func(string, []byte) time.Duration { return 20 * time.Millisecond })
		var answered atomic.Int32
		var asking sync.WaitGroup
		for i := range members {
			asking.Go(func() {
				if h.fetch(t, i) {
					answered.Add(1)
				}
			})
		}
		asking.Wait()
		h.mu.Lock()
		defer h.mu.Unlock()
		if answered.Load() != members || h.most > 21*peer.MaxLarge {
			t.Errorf("%d of %d members got an answer; %d MiB were on their way", answered.Load(), members, h.most>>20)
		}
	})
}
