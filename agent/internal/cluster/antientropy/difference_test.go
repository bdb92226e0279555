package antientropy

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/view"
)

// pair delivers the requests and answers of two agents.
type pair struct {
	Network
	peers map[string]*peer.Peer
}

func (p pair) Send(_ netip.AddrPort, node string, msg []byte) error {
	p.peers[node].Receive(msg)
	return nil
}

func (p pair) SendReliable(to netip.AddrPort, node string, msg []byte) error {
	return p.Send(to, node, msg)
}

func (pair) Summary() []byte                              { return make([]byte, 4000) }
func (pair) ProbeTimeout() time.Duration                  { return time.Second }
func (pair) MergeDifference(_ string, answer []byte) bool { return len(answer) > 0 }

func TestWhenADifferenceReplacesTheState(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		members, answer int
		fails, want     bool
	}{
		"a large cluster":   {members: 1000, answer: differenceRoom, want: true},
		"a small one":       {members: largeCluster, answer: 1},
		"it does not help":  {members: 1000},
		"the request fails": {members: 1000, answer: 1, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := pair{peers: map[string]*peer.Peer{}}
			for _, self := range []string{"a", "b"} {
				one := peer.New(peer.Config{Self: self, Find: func(string) (peer.Member, bool) { return peer.Member{GossipAgent: true}, true }})
				if p.peers[self] = one; !tt.fails {
					one.Handle(peer.KindMembers, func(string, []byte, int) ([]byte, error) { return make([]byte, tt.answer), nil })
				}
				one.Start(p)
				defer one.Stop()
			}
			c := Comparer{Network: p, Peers: p.peers["a"]}
			if got := c.exchangeDifference(t.Context(), &view.Member{Name: "b"}, tt.members); got != tt.want {
				t.Errorf("%s: got %t", name, got)
			}
		})
	}
}
