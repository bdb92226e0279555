package gossip

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

func TestLazyQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var l lazyQueue
		expect := func(limit int, want string) {
			t.Helper()
			if got := bytes.Join(l.fill([][]byte{[]byte("other")}, 3, limit), []byte(" ")); string(got) != want {
				t.Errorf("a packet of %d bytes has %q, want %q", limit, got, want)
			}
		}
		l.add([]byte("event"), time.Second)
		expect(100, "other")
		time.Sleep(time.Second)
		expect(15, "other")
		if l.add(make([]byte, lazyMaxBytes), 0) {
			t.Error("the queue exceeds its limit")
		}
		for range lazyRepeats {
			expect(16, "other event")
		}
		expect(100, "other")
		if !l.add(make([]byte, lazyMaxBytes), 0) {
			t.Error("the empty queue has no room")
		}
	})
}

func TestWhichMessagesAreLazy(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		queue   state.Queue
		by      route
		version uint8 // of the peer
		lazy    bool
	}{
		"event":             {state.QueueEvent, routeDirect, delegateMax, true},
		"with a Serf agent": {state.QueueEvent, routeDirect, 5, false},
		"relayed event":     {state.QueueEvent, routeRelayed, delegateMax, false},
		"own event":         {state.QueueEvent, routeOwn, delegateMax, false},
		"query":             {state.QueueQuery, routeDirect, delegateMax, false},
		"leave":             {state.QueueIntent, routeDirect, delegateMax, false},
	} {
		g, _ := startNode(t, "a", nil)
		g.peerList.put(&memberlist.Node{Name: "b", Addr: []byte{127, 0, 0, 1}, DMax: tt.version})
		g.seen.receive(message(1), tt.by)
		g.Broadcast(tt.queue, message(1), nil)
		if lazy := g.QueueDepth(tt.queue) == 0; lazy != tt.lazy {
			t.Errorf("%s: lazy is %v, want %v", name, lazy, tt.lazy)
		}
	}
}
